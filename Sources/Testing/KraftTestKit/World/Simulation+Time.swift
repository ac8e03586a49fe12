import KraftEngine
import RaftCore

/// The nodes' wall clocks. All show the same time until a test changes one. `changeClock` changes
/// how fast a node's monotonic clock runs.
///
/// Each group has a replicated clock, which its leader derives from the nodes' wall clocks, and by
/// which state expires. `TimeOracle` checks that a minority of wrong wall clocks doesn't affect it.
extension Simulation {
    /// An arbitrary date, in milliseconds since 1970.
    private static var wallClockAtStart: UInt64 { 1_800_000_000_000 }
    private static var reportInterval: Nanoseconds { .seconds(1) }

    /// The true time in the simulation, which a correct wall clock shows.
    public var wallClock: GroupTime {
        GroupTime(
            milliseconds: Simulation.wallClockAtStart + skippedMilliseconds + time / 1_000_000)
    }

    /// Sets the true time and all wall clocks forward, as if all machines had been suspended. No timer
    /// comes closer, and the groups' clocks may be no further off than before.
    func skipWallTime(to end: GroupTime) {
        let milliseconds: UInt64 = end.milliseconds - wallClock.milliseconds
        note("\(milliseconds) ms are skipped")
        trace.mix(milliseconds)
        skippedMilliseconds += milliseconds
        // A single node is slow to follow a jump of its wall clock. It has no peer that would seem
        // silent, so its monotonic clock can jump too.
        if nodeCount == 1 { return nodes[0].clock.skip(Nanoseconds(milliseconds * 1_000_000)) }
        for node in nodes { node.box?.engine.expectSuspension(milliseconds: milliseconds) }
    }

    /// Has each node read its wall clock in its next turn.
    func reportWallClocksSoon() { for node in nodes { reportWallClockSoon(of: node) } }

    private func reportWallClockSoon(of node: SimulatedNode<Machine>) {
        node.nextWallClockReport = .zero
        if node.isUp, !node.isPaused { touch(node) }
    }

    /// Moves the node's wall clock forward by this much, or back if negative. It stays wrong, even
    /// after a restart.
    public func jumpWallClock(of node: NodeID, by span: Duration) {
        let node = nodes[position(of: node)]
        pastCoverage.count(.wallClockJumps)
        note("the wall clock of node \(node.id) jumps by \(span)")
        node.wallClockError += span
        reportWallClockSoon(of: node)
    }

    /// Whether a majority of the wall clocks is right. The groups' clocks must then be right too.
    private var isTimeKnown: Bool { nodes.count { $0.wallClockError != .zero } * 2 < nodes.count }

    /// Reports the wall clock about once a second, as a driver does.
    func reportWallClock(of node: SimulatedNode<Machine>, _ now: Instant) {
        guard now >= node.nextWallClockReport else { return }
        node.nextWallClockReport = now + Simulation.reportInterval
        node.box?.engine.step(.wallClock(wallClock + node.wallClockError), now: now)
    }

    /// Exempts the groups that a node leads from the check against the true time, if the node
    /// reaches too few peers to know whether its wall clock is wrong.
    func excuseGuesses(of node: SimulatedNode<Machine>, _ box: EngineBox) {
        guard box.engine.isTimeGuessed else { return }
        for replica in node.replicas where replica.lastSample?.role == .leader {
            oracles.times.excuse(replica.track)
        }
    }

    /// Checks the group's time at an entry that a replica applies.
    ///
    /// - `command`: the command's hash; nil if the entry only advances the machine's time.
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
