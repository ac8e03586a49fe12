import KraftControl

/// Lets weeks pass without simulating their heartbeats. The wall clocks jump from one deadline of a state
/// machine to the next, and the nodes follow them with the production code. Only the moments around each
/// deadline are simulated.
extension SimulatedCluster {
    /// Nodes accept wall clocks up to the year 2248.
    private static let skipLimit: Duration = .seconds(100 * 365 * 86_400)
    /// A node follows its wall clock at once only if it is behind by more than a second.
    private static let leastJump: Duration = .seconds(2)
    /// How long before a deadline a jump ends.
    private static let margin: Duration = .milliseconds(500)
    /// How far a correct node's clock may be behind the true time.
    private static let lag: Duration = .milliseconds(1_500)
    /// How long nodes may take to become ready, and a group to run a deadline. Time then passes without
    /// them, because they may lack a majority.
    private static let groupTimeout: Duration = .seconds(30)
    /// How long the nodes may take to follow a jump. A node that is cut off can't follow.
    private static let followTimeout: Duration = .seconds(5)

    /// Advances the clocks of all groups by `span` and a few seconds, at almost no cost. The deadlines of
    /// state machines run on the way, each at its time. Returns early if the task is cancelled.
    ///
    /// Between deadlines, it is as if all machines were suspended. Skipped time counts neither for `now` and
    /// the test's time limit, nor for timeouts and `sleep(for:)`. So sessions and named locks aren't renewed
    /// meanwhile, and calls that other tasks have in flight may fail.
    ///
    /// - Parameter span: All calls of a test together may skip up to 100 years.
    public func fastForward(by span: Duration) async {
        guard span >= .zero, span <= Self.skipLimit - .milliseconds(simulation.skippedMilliseconds)
        else {
            return simulation.report(
                (.interface, "fastForward(by: \(span)): a test can skip from 0 to 100 years"))
        }
        // A node that has just started doesn't know its deadlines yet.
        await poll(atMost: Self.groupTimeout) {
            injector == nil && nodes.allSatisfy { !simulation.isRunning($0) || isReady($0) }
        }
        let end: GroupTime = latestTime + span + Self.lag
        while simulation.wallClock < end, !Task.isCancelled {
            let target: GroupTime = min(end, nextDeadline).advanced(by: .zero - Self.margin)
            guard target - simulation.wallClock > Self.leastJump else {
                await sleep(for: .milliseconds(100))
                continue
            }
            simulation.skipWallTime(to: target)
            await poll(atMost: Self.followTimeout) {
                simulation.reportWallClocksSoon()
                return simulation.nodes.allSatisfy { node in
                    node.box.map { $0.engine.clusterTime(now: simulation.instant(node)) } ?? .never
                        >= target.advanced(by: .zero - Self.margin)
                }
            }
        }
        await poll(atMost: Self.groupTimeout) { nextDeadline > end.advanced(by: .zero - Self.lag) }
    }

    private func poll(atMost limit: Duration, until isDone: () -> Bool) async {
        await Backoff(from: .milliseconds(20), upTo: .milliseconds(100))
            .poll(until: Environment.now + limit) { isDone() }
    }

    /// The true time, or that of a group whose clock runs ahead.
    private var latestTime: GroupTime {
        var latest: GroupTime = simulation.wallClock
        for node in simulation.nodes {
            guard let box = node.box else { continue }
            for replica in node.replicas where replica.isOpen && !replica.isRemoved {
                latest = max(
                    latest, box.engine.time(of: replica.slot, now: simulation.instant(node)))
            }
        }
        return latest
    }

    /// The earliest deadline of any replica, except those that have been overdue for `groupTimeout`.
    private var nextDeadline: GroupTime {
        let oldest: GroupTime = simulation.wallClock.advanced(by: .zero - Self.groupTimeout)
        return simulation.nodes.flatMap(\.replicas).filter { !$0.isRemoved }
            .compactMap(\.machine.nextDeadline).filter { $0 > oldest }.min() ?? .never
    }
}
