import Foundation
import KraftHarness
import Synchronization

/// Lets nodes join and leave, chosen at random, one after the other. Those that leave may come back later, with
/// an empty folder. There are always as many nodes as began the cluster.
final class RosterOperator: Sendable {
    private struct State {
        var joins: [Duration] = []
        var leaves: [Duration] = []
        var failure: String?
    }

    /// How long a node may take to give its replicas away while others are killed.
    private static let timeLimit: Duration = .seconds(180)

    private let cluster: ChaosCluster
    private let seed: UInt64
    private let state = Mutex(State())

    init(cluster: ChaosCluster, seed: UInt64) { (self.cluster, self.seed) = (cluster, seed) }

    /// Why the run has failed, whatever the counters say.
    var failure: String? { state.withLock { $0.failure } }
    var joinCount: Int { state.withLock { $0.joins.count } }
    var leaveCount: Int { state.withLock { $0.leaves.count } }

    var summary: String {
        state.withLock { state in
            "\(state.joins.count) joins\(longest(state.joins)), "
                + "\(state.leaves.count) leaves\(longest(state.leaves))"
        }
    }

    private func longest(_ times: [Duration]) -> String {
        times.max().map { String(format: " (longest %.1f s)", $0 / .seconds(1)) } ?? ""
    }

    func run(while isWanted: @Sendable () -> Bool) async {
        var random = SeededGenerator(seed: seed &+ 2)
        do {
            // The default spares disks and network, and would make this slow.
            try await ask("the policy", "/v1/cluster/policy", #"{"migrations_at_once":8}"#)
            while isWanted() {
                let pause = Int.random(in: 500...4_000, using: &random)
                try await Task.sleep(for: .milliseconds(pause))
                let members = cluster.members
                let others = (1...cluster.count).filter { !members.contains($0) }
                let mayLeave = members.count > cluster.founders
                let begin = ContinuousClock.now
                if let node = others.randomElement(using: &random),
                    !mayLeave || Bool.random(using: &random)
                {
                    say("  node \(node) joins")
                    try cluster.admit(node)
                    try await cluster.waitUntilReady()
                    state.withLock { $0.joins.append(ContinuousClock.now - begin) }
                } else if mayLeave, let node = members.randomElement(using: &random) {
                    say("  node \(node) leaves")
                    try await ask(
                        "node \(node) to leave", "/v1/cluster/leave?timeout_ms=8000",
                        #"{"node_id":\#(node)}"#, besides: node)
                    cluster.dismiss(node)
                    state.withLock { $0.leaves.append(ContinuousClock.now - begin) }
                }
            }
        } catch {
            state.withLock { $0.failure = "\(error)" }
        }
    }

    /// Sends a request to one node after the other until it has succeeded. Repeating it does no harm.
    private func ask(
        _ what: String, _ path: String, _ body: String, besides absent: Int? = nil
    ) async throws {
        let nodes = cluster.members.filter { $0 != absent }
        var turn = 0
        try await cluster.insist(what, within: RosterOperator.timeLimit) {
            turn += 1
            return try await cluster.ask(.post, path, of: nodes[turn % nodes.count], body: body)
        }
    }
}
