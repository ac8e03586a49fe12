import KraftEngine
import RaftCore

/// The nodes' wall clocks. All show the same time until a test changes one. `changeClock` changes
/// how fast a node's monotonic clock runs.
extension Simulation {
    private static var wallClockAtStart: UInt64 { 1_800_000_000_000 }
    private static var reportInterval: Nanoseconds { .seconds(1) }

    /// The real time.
    public var wallClock: GroupTime {
        GroupTime(milliseconds: Simulation.wallClockAtStart + time / 1_000_000)
    }

    /// Moves the node's wall clock forward by this much, or back if negative. It stays wrong, even
    /// after a restart.
    public func jumpWallClock(of node: NodeID, by span: Duration) {
        let node = nodes[position(of: node)]
        pastCoverage.count(.wallClockJumps)
        note("the wall clock of node \(node.id) jumps by \(span)")
        node.wallClockError += span
        node.nextWallClockReport = .zero
        // Makes sure that the engine is told soon.
        if node.isUp, !node.isPaused { touch(node) }
    }

    /// Whether enough wall clocks are right that the groups' clocks must be.
    private var isTimeKnown: Bool { nodes.count { $0.wallClockError != .zero } * 2 < nodes.count }

    /// Reports the wall clock about once a second, as a driver does.
    func reportWallClock(of node: SimulatedNode<Machine>, _ now: Instant) {
        guard now >= node.nextWallClockReport else { return }
        node.nextWallClockReport = now + Simulation.reportInterval
        node.box?.engine.step(.wallClock(wallClock + node.wallClockError), now: now)
    }

    /// A node that reaches too few others can't know that its wall clock is wrong. Neither can the
    /// groups that it leads.
    func excuseGuesses(of node: SimulatedNode<Machine>, _ box: EngineBox) {
        guard box.engine.isTimeGuessed else { return }
        for replica in node.replicas where replica.lastSample?.role == .leader {
            oracles.times.excuse(replica.track)
        }
    }

    /// - `command`: nil if the machine is only advanced.
    func checkTime(
        _ context: ApplyContext, command: UInt64?, _ replica: Replica<Machine>,
        _ node: SimulatedNode<Machine>
    ) {
        report(
            oracles.times.see(
                replica.track, node: node.id, context, command: command, previous: replica.time,
                now: isTimeKnown ? wallClock : nil, elapsed: now))
        replica.time = context.time
    }
}
