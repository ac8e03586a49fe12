import ArgumentParser
import Foundation
import KraftBodies
import KraftMultiRaft

/// `kraft-node recover --snapshots`: makes one cluster of running nodes whose volumes were restored
/// or copied. `VolumePlan` decides, and `VolumeService` answers on each node.
struct VolumeRecovery {
    private let options: ClusterOptions
    private let clients: [NodeClient]
    private let lost: [NodeID]
    private let acceptsLoss: Bool

    init(_ options: ClusterOptions, lost: [NodeID], acceptsLoss: Bool) throws {
        (self.options, self.lost, self.acceptsLoss) = (options, lost, acceptsLoss)
        clients = try options.nodes.map {
            NodeClient(
                url: $0.url, timeoutMilliseconds: options.timeout, credentials: $0.credentials)
        }
    }

    func run(isDry: Bool) async throws {
        // A node without a quorum may take several seconds to open its port.
        let startTime: Duration = .milliseconds(min(options.timeout, 30_000))
        var plan: VolumePlan = try decide(await ask(retriesFor: startTime))
        if isDry {
            describe(plan)
            options.tell("dry run: nothing was changed")
        } else {
            do { plan = try await recover(plan) } catch {
                complain("the recovery isn't complete; run this command again")
                throw error
            }
            do { try await waitForReplicas(plan) } catch {
                complain("the cluster is recovered, but replicas are still being copied")
                throw error
            }
        }
        guard options.json else { return }
        let groups: [JSON] = plan.choices.map {
            [
                "name": .string($0.replica.name), "node": .node($0.node),
                "last_term": .unsigned($0.replica.lastTerm),
                "last_index": .unsigned($0.replica.last.rawValue),
            ]
        }
        say(json: [
            "groups": .array(groups), "lost": .array(plan.lost.map { .string($0) }),
            "leaving": .array(plan.leaving.map { .node($0) }), "recovered": .bool(!isDry),
        ])
    }

    /// Logs may grow until all nodes are frozen, so the plan that counts is made after that.
    private func recover(_ draft: VolumePlan) async throws -> VolumePlan {
        var frozen: [VolumeReport] = []
        try await wait {
            frozen = try await ask(("freeze", draft))
            return frozen.first { !$0.isFrozen }.map { "node \($0.node) hasn't frozen" }
        }
        let plan: VolumePlan = try decide(frozen)
        describe(plan)
        _ = try await ask(("apply", plan))
        options.tell("the nodes restart, and the groups get their replicas back")
        try await wait {
            try await ask().first { $0.store != plan[$0.node]?.store }
                .map { "node \($0.node) hasn't applied the plan" }
        }
        try await reassign()
        _ = try await ask(("finish", plan))
        return plan
    }

    private func decide(_ reports: [VolumeReport]) throws -> VolumePlan {
        let plan = try VolumePlan(reports)
        if let node = lost.first(where: { plan[$0] != nil }) {
            throw KraftError(.conflict, "node \(node) is both in --url and in --lost")
        }
        // Restored nodes are connected to nobody, so only the operator knows that the list is whole.
        guard plan.leaving.allSatisfy(lost.contains) else {
            let nodes: String = plan.leaving.map { "\($0)" }.joined(separator: ",")
            throw KraftError(
                .conflict,
                "--url lacks members; list them too, or go on without them by adding --lost \(nodes)"
            )
        }
        guard plan.lost.isEmpty || acceptsLoss else {
            throw KraftError(
                .conflict,
                "no listed node has the data of \(plan.lost.joined(separator: ", ")); "
                    + "list more nodes, or give it up with --accept-loss")
        }
        return plan
    }

    private func describe(_ plan: VolumePlan) {
        var table = TextTable("group", "continues from node", "last term", "last index")
        for choice in plan.choices {
            let replica: VolumeReport.Replica = choice.replica
            table.add(replica.name, "\(choice.node)", "\(replica.lastTerm)", "\(replica.last)")
        }
        var lines: [String] =
            table.lines + [
                "may be lost: what each group acknowledged after the snapshot of that node",
                "a transaction or a move of keys between the first and the last snapshot may be incomplete",
            ]
        lines += plan.unsaved.map { "lost: the writes to \($0) since it was split off" }
        lines += plan.lost.map { "lost: all data of \($0)" }
        lines += plan.leaving.map { "node \($0) isn't listed, and leaves this cluster" }
        lines.forEach(options.tell)
    }

    // MARK: After the restart

    private func reassign() async throws {
        var done: Set<String> = []
        try await wait {
            do {
                for keyspace in try await quiet(clients[0]).sharding().keyspaces ?? []
                where !done.contains(keyspace) {
                    _ = try await ReassignCommand.reassign(keyspace, options, dryRun: false)
                    done.insert(keyspace)
                }
                return nil
            } catch {
                return "keys can't be reassigned: \((error as? KraftError)?.message ?? "no answer")"
            }
        }
    }

    private func waitForReplicas(_ plan: VolumePlan) async throws {
        try await wait { try await refill(plan) }
        try await wait {
            for client in clients where (try? await quiet(client).send(.get, "/readyz")) == nil {
                return "\(client.url) isn't ready"
            }
            return nil
        }
        options.tell("recovered: all nodes serve, as a cluster of their own")
    }

    /// Returns what is still missing. Without a directory, it also adds the groups' members.
    private func refill(_ plan: VolumePlan) async throws -> String? {
        let reports: [VolumeReport] = try await ask()
        var leaders: [String: (client: NodeClient, members: [VolumeReport.Member])] = [:]
        for (client, report) in zip(clients, reports) {
            for replica in report.replicas where replica.isSettledLeader {
                leaders[replica.name] = (quiet(client), replica.members)
            }
        }
        let former: [String: [VolumeReport.Member]] = Dictionary(
            uniqueKeysWithValues: plan.choices.map { ($0.replica.name, $0.replica.members) })
        var missing: [String] = []
        if former[GroupName.directory.string] != nil {
            guard var copies = reports.map(\.copies).first(where: { !$0.isEmpty }) else {
                return "the directory lists no groups"
            }
            copies[GroupName.directory.string] = copies[GroupName.directory.string] ?? 3
            for (name, count) in copies where !plan.lost.contains(name) {
                let voters: Int = leaders[name]?.members.count { $0.kind != "learner" } ?? 0
                if voters < min(count, clients.count) { missing.append(name) }
            }
        } else {
            for name in Set(reports.flatMap(\.replicas).map(\.name)) {
                let members: [VolumeReport.Member] = leaders[name]?.members ?? []
                let added: [AddedMember] = plan.members(replacing: former[name] ?? members)
                    .filter { !members.map(\.node).contains($0.node) }
                    .map { AddedMember(node: $0.node.rawValue, kind: $0.kind) }
                guard !added.isEmpty else { continue }
                missing.append(name)
                guard let client = leaders[name]?.client else { continue }
                _ = try? await MemberChange(add: added).begin(in: name, client)
            }
        }
        return missing.min().map { "\($0) lacks a leader or replicas" }
    }

    // MARK: Asking

    /// Collects the reports of all nodes, in the order of `clients`, each after the step if any.
    private func ask(
        _ step: (name: String, plan: VolumePlan)? = nil, retriesFor limit: Duration? = nil
    ) async throws -> [VolumeReport] {
        let body: [UInt8]? = try step.map { Array(try JSONEncoder().encode($0.plan)) }
        let path: String = VolumeService.path + (step.map { "/\($0.name)" } ?? "")
        var reports: [VolumeReport] = []
        for client in clients {
            let answer: NodeClient.Answer = try await client.repeating(
                for: limit ?? .milliseconds(options.timeout)
            ) { try await $0.send(step == nil ? .get : .post, path, body: body) }
            guard let report = try? JSONDecoder().decode(VolumeReport.self, from: Data(answer.body))
            else { throw KraftError(.conflict, "\(client.url) isn't a node of this version") }
            reports.append(report)
        }
        return reports
    }

    private func quiet(_ client: NodeClient) -> NodeClient {
        var client: NodeClient = client
        client.isQuiet = true
        return client
    }

    /// Repeats `step` until it returns no reason to wait. Throws `unavailable` after `--timeout`.
    private func wait(_ step: () async throws -> String?) async throws {
        let deadline: ContinuousClock.Instant = .now + .milliseconds(options.timeout)
        while let reason = try await step() {
            guard .now < deadline else { throw KraftError(.unavailable, reason) }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
