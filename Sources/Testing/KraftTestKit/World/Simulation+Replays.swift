import KraftCalls
import KraftEngine
import RaftCore

/// Planned stops and checked replays: see `Engine+Stop` and `Engine+Replays`.
extension Simulation {
    /// Set this when nodes run programs that may get different results. The oracles then compare no
    /// digests, and it is no violation if the engine finds that a replay or a replica differs.
    package var hasChangedProgram: Bool {
        get { !oracles.applies.comparesDigests }
        set { oracles.applies.comparesDigests = !newValue }
    }

    /// Stops a node as `KraftMultiRaft.shutdown` does. Its process ends within five simulated seconds.
    package func stopAsPlanned(_ id: NodeID) {
        let node: SimulatedNode<Machine> = nodes[position(of: id)]
        handOver(id)
        killWhenStopped(node, bootEpoch: node.bootEpoch, checksLeft: 500)
    }

    private func killWhenStopped(_ node: SimulatedNode<Machine>, bootEpoch: Int, checksLeft: Int) {
        after(.milliseconds(10)) { [unowned self] in
            guard node.bootEpoch == bootEpoch, let box = node.box else { return }
            let isBusy: Bool = box.engine.isSavingStates || box.engine.isHandingOver
            guard isBusy, checksLeft > 1 else { return kill(node.id) }
            killWhenStopped(node, bootEpoch: bootEpoch, checksLeft: checksLeft - 1)
        }
    }

    /// Makes a node claim this version of SQLite for the machines that it opens from now on.
    package func setSQLiteVersion(_ number: UInt32, on id: NodeID) {
        nodes[position(of: id)].sqliteVersion = SQLiteVersion(number: number)
    }

    func traits(of machine: Machine) -> MachineTraits {
        (machine as? AnyMachine)?.box.traits ?? Machine.traits
    }

    func outline(of machine: Machine, at index: LogIndex) -> StateOutline {
        let box: MachineBox? = (machine as? AnyMachine)?.box
        let own: StateOutline? =
            if let box { box.outline(round: index.rawValue) } else {
                machine.outline(round: index.rawValue)
            }
        return own ?? StateOutline(digest: machine.digest(), content: machine.digest())
    }

    func fingerprint(of machine: Machine, comparableTo earlier: ReplayFingerprint?)
        -> ReplayFingerprint?
    {
        // A machine on disk has no folder here, so a fingerprint that counts from its last checkpoint
        // would count from elsewhere after a restart.
        guard let box = (machine as? AnyMachine)?.box else {
            return Machine.isOnDisk
                ? ReplayFingerprint(hash: machine.digest())
                : machine.fingerprint(comparableTo: earlier)
        }
        return box.traits.kind == .onDisk
            ? ReplayFingerprint(hash: box.digest()) : box.fingerprint(comparableTo: earlier)
    }
}
