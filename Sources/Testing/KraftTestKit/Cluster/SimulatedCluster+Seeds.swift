import KraftCalls

/// A seed under which a program has failed, or has broken an invariant of Kraft.
public struct SimulationFailure: Error, CustomStringConvertible {
    /// The seed of the run that failed.
    public let seed: UInt64
    /// What went wrong in the smallest run that was found.
    public let reason: String
    /// The seed, followed by the simplifications of its faults and settings, such as
    /// `7 nodes=3 faults=2,5`. `SimulatedCluster.run(plan:)` replays it.
    public let plan: String

    /// For the program's own checks. The run fills in the seed.
    public init(_ reason: String) { self.init(reason, seed: 0, plan: "") }

    fileprivate init(_ reason: String, seed: UInt64, plan: String) {
        (self.reason, self.seed, self.plan) = (reason, seed, plan)
    }

    public var description: String {
        plan.isEmpty
            ? reason
            : "seed \(seed): \(reason). Replay it with SimulatedCluster.run(plan: \"\(plan)\")"
    }
}

/// The entry points for users' tests: run a test under one seed, shrink a failure to the fewest
/// faults, and replay it.
extension SimulatedCluster {
    /// The body of a test, which is given the cluster to run against.
    public typealias Test = @Sendable (SimulatedCluster) async throws -> Void

    /// How many smaller plans are tried for a seed that has failed.
    private static let minimizationLimit = 100

    /// Runs a test on a cluster with automatic placement. The seed decides the settings, delays,
    /// faults and the order of tasks, so the same seed gives the same run.
    ///
    /// The test may await calls, child tasks and `sleep(for:)`, but nothing real, such as
    /// `Task.sleep` or a thread. It fails by throwing. It is then run again with fewer faults, so
    /// it must not keep state between runs.
    ///
    /// After the test, each keyspace is split, and all nodes take snapshots and restart. The run fails
    /// if a state machine loses something there.
    ///
    /// A cluster has 1 to 128 nodes.
    /// `timeLimit` is in simulated time.
    /// `configure` changes the settings that the seed has drawn.
    /// - Throws: A `SimulationFailure` with the smallest plan that fails in the same way.
    public static func run(
        seed: UInt64, nodes: Int = 3, timeLimit: Duration = .seconds(600),
        configure: (inout SimulationOptions) -> Void = { _ in }, _ test: @escaping Test
    ) throws(SimulationFailure) {
        precondition(SimulationOptions.nodeCounts.contains(nodes), "1 to 128 nodes")
        guard let whole = Plan(text: "\(seed) nodes=\(nodes)"),
            let first = violation(of: test, whole, timeLimit, configure, log: nil)
        else { return }
        var least = (plan: whole, violation: first)
        // Don't shrink a test that hangs: each further run would last until the time limit too.
        if !first.message.hasPrefix(unfinished) {
            withoutActuallyEscaping(configure) { configure in
                var minimizer = Minimizer(runLimit: minimizationLimit) {
                    violation(of: test, $0, timeLimit, configure, log: nil).flatMap {
                        kind(of: $0) == kind(of: first) ? $0 : nil
                    }
                }
                least = minimizer.minimize(whole) ?? least
            }
        }
        throw failure(least.violation, least.plan)
    }

    /// Replays the plan of a `SimulationFailure` once.
    ///
    /// `log` gets a line for each fault, election and step of placement.
    public static func run(
        plan text: String, timeLimit: Duration = .seconds(600),
        configure: (inout SimulationOptions) -> Void = { _ in }, log: ((String) -> Void)? = nil,
        _ test: @escaping Test
    ) throws(SimulationFailure) {
        guard let plan = Plan(text: text) else {
            throw SimulationFailure(
                "\"\(text)\" isn't a seed with cuts, such as \"7 nodes=3 faults=2,5\"")
        }
        if let violation = violation(of: test, plan, timeLimit, configure, log: log) {
            throw failure(violation, plan)
        }
    }

    /// The letters of the error that a test has thrown, or "" for another violation. A smaller plan
    /// must fail with the same kind, though numbers in the message may differ.
    private static func kind(of violation: Violation) -> String {
        [thrown, unfit].contains(where: violation.message.hasPrefix)
            ? violation.message.filter(\.isLetter) : ""
    }

    private static let thrown = "the test has thrown: "
    private static let unfit = "the final check has failed: "
    private static let unfinished = "the test doesn't end: "

    /// Runs the test once on a fresh cluster, and returns how it failed; nil if it passed.
    private static func violation(
        of test: @escaping Test, _ plan: Plan, _ timeLimit: Duration,
        _ configure: (inout SimulationOptions) -> Void, log: ((String) -> Void)?
    ) -> Violation? {
        var plan = plan
        // A user's test is about its own program, so Kraft isn't upgraded meanwhile.
        plan.options.beginsWithOldestFormat = false
        plan.options.fit(nodeCount: plan.nodes)
        configure(&plan.options)
        let cluster = SimulatedCluster(plan, log: log)
        let message: String
        let result: Result<Void, any Error>? = cluster.run(timeLimit: timeLimit) {
            try await test(cluster)
            try await cluster.finalCheck()
        }
        switch result {
        case .success?: return nil
        case .failure(let error)?: message = (cluster.isInFinalCheck ? unfit : thrown) + "\(error)"
        case nil:
            if let violation = cluster.simulation.violations.first { return violation }
            let rule =
                "It must not wait for anything real, such as Task.sleep, a thread or the main actor"
            message =
                unfinished
                + (cluster.hasStrayed
                    ? "it has left the simulator. \(rule)"
                    : "its timeLimit of \(timeLimit) is over. Is a node still down? \(rule). "
                        + "To reach a distant deadline, call fastForward(by:)")
        }
        return Violation(invariant: .liveness, message: message, time: cluster.simulation.time)
    }

    private static func failure(_ violation: Violation, _ plan: Plan) -> SimulationFailure {
        let isOwn = [thrown, unfit, unfinished].contains { violation.message.hasPrefix($0) }
        // Leave out the simplifications that concern only `SwarmRun`'s own clients and groups.
        let cuts = plan.cuts.filter { ![.clients, .sessions, .groups, .load].contains($0.key) }
        return SimulationFailure(
            isOwn ? violation.message : violation.description, seed: plan.seed,
            plan: ([String(plan.seed)] + cuts.map(\.description)).joined(separator: " "))
    }
}
