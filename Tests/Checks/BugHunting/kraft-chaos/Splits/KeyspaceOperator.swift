import Foundation
import KraftHTTPClient
import Synchronization

/// Splits, merges and moves, one order after the other, through changing nodes. An order whose answer or
/// plan is lost with its node is given again.
final class KeyspaceOperator: Sendable {
    private struct State {
        var ended: [KeyChange.Kind: [Duration]] = [:]
        var declined: [String: Int] = [:]
        var repeated = 0
        var isDone = false
        var failure: String?
    }

    /// A change that takes longer is stuck, since a majority of the nodes is always up. Where the cluster
    /// arranges itself, each node that is killed may cost an order, which is repeated after ten seconds.
    private static let timeLimit: Duration = .seconds(180)
    /// There is a move after this many splits, and as many merges.
    private static let splitsPerMove = 5
    /// Of changes at random, none splits a group if so many own keys.
    private static let ownerLimit = 16

    private let cluster: ChaosCluster
    private let changes: Int?
    private let seed: UInt64
    private let state = Mutex(State())

    /// - `changes`: how many splits, and how many merges. Nil: changes at random, with pauses, without end.
    init(cluster: ChaosCluster, changes: Int?, seed: UInt64) {
        (self.cluster, self.changes, self.seed) = (cluster, changes, seed)
    }

    var isDone: Bool { state.withLock { $0.isDone } }
    /// Why the run has failed, whatever the counters say.
    var failure: String? { state.withLock { $0.failure } }
    func count(_ kind: KeyChange.Kind) -> Int { state.withLock { $0.ended[kind]?.count ?? 0 } }

    var summary: String {
        KeyChange.Kind.allCases.map { kind in
            let times = state.withLock { $0.ended[kind] ?? [] }.sorted()
            guard let last = times.last else { return "0 \(kind.rawValue)s" }
            return "\(times.count) \(kind.rawValue)s (median \(words(times[times.count / 2])), "
                + "longest \(words(last)))"
        }.joined(separator: ", ") + state.withLock { "; \($0.repeated) orders repeated" }
    }

    /// How often an order was declined, by reason.
    var declined: [String] {
        state.withLock { $0.declined.sorted { $0.key < $1.key }.map { "\($0.value) × \($0.key)" } }
    }

    private func words(_ time: Duration) -> String {
        String(format: "%.2f s", time / .seconds(1))
    }

    // MARK: Orders

    func run(while isWanted: @Sendable () -> Bool) async {
        defer { state.withLock { $0.isDone = true } }
        var random = SeededGenerator(seed: seed)
        var (node, number) = (0, 0)
        while isWanted(), let kind = nextKind(&random) {
            node = node % cluster.count + 1
            number += 1
            // Both groups of a merge or move must be on the node.
            guard let sharding = await cluster.sharding(seenBy: node)?.held(by: node),
                // Moves may have left all keys in one group. Then only a split is possible.
                let change = choose(
                    sharding.owners.count == 1 ? .split : kind, in: sharding, number, &random)
            else {
                try? await Task.sleep(for: .milliseconds(20))
                continue
            }
            let begin = ContinuousClock.now
            if await perform(change, through: &node) {
                let took = ContinuousClock.now - begin
                state.withLock { $0.ended[change.kind, default: []].append(took) }
            }
            guard failure == nil else { return }
            if changes == nil {
                // Members of groups can change only while their keys don't.
                let pause = Int.random(in: 200...3_000, using: &random)
                try? await Task.sleep(for: .milliseconds(pause))
            }
        }
    }

    private func nextKind(_ random: inout SeededGenerator) -> KeyChange.Kind? {
        guard let changes else { return KeyChange.Kind.allCases.randomElement(using: &random) }
        let (splits, merges, moves) = (count(.split), count(.merge), count(.move))
        if merges >= changes { return nil }
        if moves < merges / KeyspaceOperator.splitsPerMove { return .move }
        return splits > merges ? .merge : .split
    }

    private func choose(
        _ kind: KeyChange.Kind, in sharding: Sharding, _ number: Int,
        _ random: inout SeededGenerator
    ) -> KeyChange? {
        let owners = sharding.owners.shuffled(using: &random)
        if kind == .split {
            if changes == nil, owners.count >= KeyspaceOperator.ownerLimit { return nil }
            // A group with few keys has no median.
            let full = sharding.groups.filter { $0.keys > 100 }.randomElement(using: &random)
            return full.map { .split($0.name, into: "part-\(number)") }
        }
        guard owners.count > 1 else { return nil }
        if kind == .merge { return .merge(owners[0], into: owners[1]) }
        guard let share = sharding.groups.randomElement(using: &random),
            let receiver = owners.first(where: { $0 != share.name })
        else { return nil }
        // The part of a range behind a random key, or all of it.
        let middle = SpreadKey.start(Int.random(in: 0..<46_656, using: &random))
        let end = share.end ?? "zzzz"
        let start = share.start < middle && middle < end ? middle : share.start
        // An earlier move up to "zzzz" leaves a range that begins there.
        guard start < end else { return nil }
        return .move(share.name, from: start, to: end, into: receiver)
    }

    /// Returns false if the order was declined.
    func perform(_ change: KeyChange, through node: inout Int) async -> Bool {
        let deadline = ContinuousClock.now + KeyspaceOperator.timeLimit
        var (wasOrdered, last) = (false, "no answer")
        while ContinuousClock.now < deadline {
            let (path, body) = change.request
            let answer = try? await cluster.ask(.post, path, of: node, body: body)
            last = answer.map { "\($0.status) \($0.body)" } ?? "no answer"
            switch answer?.status {
            case 202:
                wasOrdered = true
                let plan = change.plan ?? Answer(answer?.body ?? "").plan ?? ""
                switch await follow(plan, change, of: node, until: deadline) {
                case .done: return true
                case .failed(let reason): return decline(change, reason)
                case .lost: break
                }
            // A node may still show a group that was merged away.
            case 400, 404, 409:
                let reason = Answer(answer?.body ?? "").error?.message ?? last
                guard wasOrdered else { return decline(change, reason) }
                // It may be declined because an earlier order was carried out.
                if let plan = change.plan {
                    if case .done = await follow(plan, change, of: node, until: deadline) {
                        return true
                    }
                } else if reason.contains("owns none of these keys")
                    || reason.contains("doesn't own all of these keys")
                {
                    return true
                }
            case nil: wasOrdered = true
            default: wasOrdered = wasOrdered || answer?.status == 504
            }
            state.withLock { $0.repeated += 1 }
            node = node % cluster.count + 1
            try? await Task.sleep(for: .milliseconds(20))
        }
        state.withLock { $0.failure = "\(change) doesn't end: \(last)" }
        return false
    }

    private func decline(_ change: KeyChange, _ reason: String) -> Bool {
        state.withLock { $0.declined["\(change.kind.rawValue): \(reason)", default: 0] += 1 }
        return false
    }

    // MARK: Plans

    private enum Outcome {
        case done
        case failed(String)
        /// The node that knew the plan has restarted or left, or the order was never carried out.
        case lost
    }

    private struct Answer: Decodable {
        var plan: String?
        var state: String?
        var error: Fault?

        /// An error's message, in an answer or in a plan.
        struct Fault: Decodable {
            var message: String
            private enum CodingKeys: CodingKey { case message }
            init(from decoder: any Decoder) throws {
                if let text = try? decoder.singleValueContainer().decode(String.self) {
                    message = text
                } else {
                    message = try decoder.container(keyedBy: CodingKeys.self)
                        .decode(String.self, forKey: .message)
                }
            }
        }

        init(_ body: String) {
            let answer = try? JSONDecoder().decode(Answer.self, from: Data(body.utf8))
            (plan, state, error) = (answer?.plan, answer?.state, answer?.error)
        }
    }

    private func follow(
        _ id: String, _ change: KeyChange, of node: Int, until deadline: ContinuousClock.Instant
    ) async -> Outcome {
        var node = node
        while ContinuousClock.now < deadline {
            let answer = try? await cluster.ask(.get, "/v1/plans/\(id)", of: node)
            if answer?.status == 404 { return .lost }
            if let answer, answer.status == 200 {
                let plan = Answer(answer.body)
                if plan.state == "done" { return .done }
                if plan.state == "failed" {
                    let reason = plan.error?.message ?? ""
                    return reason.contains("Order it again") ? .lost : .failed(reason)
                }
            } else if change.kind == .split || UInt64(id) != nil {
                // Every node can tell how far a split or a plan of the directory is.
                node = node % cluster.count + 1
            } else if !cluster.isMember(node) {
                return .lost
            }
            try? await Task.sleep(for: .milliseconds(10))
        }
        return .lost
    }
}
