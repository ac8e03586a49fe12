import KraftEngine
import RaftCore

/// The version of the program on a simulated node. The versions differ in how they handle new
/// commands: see `Simulation.isNewCommand`.
public enum ProgramVersion: Sendable {
    /// Can't decode new commands, so its replicas halt at the first one.
    case old
    /// Decodes and applies all commands.
    case current
    /// Its state machines trap at new commands, which crashes the process.
    case flawed
}

/// The command at which a state machine has trapped.
struct SimulatedTrap: Hashable {
    var group: Int
    /// The invariant checkers' number for the incarnation of the group.
    var track: Int
    var index: LogIndex
}

/// Simulates upgrades and downgrades of the user's program. A replica that can't apply a command
/// must halt there, and must not crash its node at the same command again after a restart.
extension Simulation {
    /// Ends a node's process and installs another version of the program.
    public func install(_ program: ProgramVersion, on node: NodeID) {
        let node = nodes[position(of: node)]
        guard node.program != program else { return }
        kill(node.id)
        note("node \(node.id) gets the \(program) program")
        switch program {
        case .old: pastCoverage.count(.oldPrograms)
        case .flawed: pastCoverage.count(.flawedPrograms)
        case .current: break
        }
        node.program = program
    }

    /// The version of the program that is installed on a node.
    public func program(on node: NodeID) -> ProgramVersion { nodes[position(of: node)].program }

    /// How the program on a node checks commands before they go into the log.
    func commandCheck(on node: SimulatedNode<Machine>) -> CommandCheck {
        guard node.program == .old else { return CommandCheck(Machine.self) }
        return CommandCheck(Machine.self) { [unowned self] command in
            Machine.canDecode(command) && !isNew(command)
        }
    }

    /// How many of these commands the program on a node can apply. At the next one, it halts or
    /// traps.
    func countKnown(_ batch: CommittedBatch, on node: SimulatedNode<Machine>) -> Int {
        guard node.program != .current else { return batch.count }
        for (position, (_, command)) in batch.enumerated() where isNew(command) { return position }
        return batch.count
    }

    /// Makes the node's replicas report wrong state digests, as if they had diverged. An `error` of
    /// 0 makes the digests correct again.
    public func spoilDigests(of node: NodeID, by error: UInt64) {
        nodes[position(of: node)].digestError = error
    }

    // MARK: Traps

    /// A state machine has trapped in this turn, so the process has ended, and the turn's effects
    /// are lost.
    func endTrapped(_ node: SimulatedNode<Machine>, _ trap: SimulatedTrap) {
        node.trap = nil
        pastCoverage.count(.machinesTrapped)
        note("node \(node.id) traps at entry \(trap.index) of \(groupNames[trap.group])")
        if node.traps.contains(trap) {
            report((.liveness, "node \(node.id) traps again at the same command"))
        }
        node.traps.append(trap)
        kill(node.id)
    }

    /// Whether a node has trapped at a command of a group that hasn't been started since.
    public var hasTrapped: Bool { nodes.contains { !$0.traps.isEmpty } }

    private func isNew(_ command: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(command)
        return (try? Machine.Command(from: &reader)).map(isNewCommand) ?? false
    }
}
