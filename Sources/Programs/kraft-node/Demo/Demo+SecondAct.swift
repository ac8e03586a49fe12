import Foundation
import KraftBodies
import KraftHarness

/// The second part of `kraft-node demo`, after the failover. While clients go on writing, a node
/// joins, a group is split and a node leaves, which shows that the cluster moves replicas by
/// itself.
extension Demo {
    /// A node joins, a group is split, and a node leaves.
    func rearrange(_ cluster: DemoCluster, without leaver: Int) async throws {
        try await join(cluster)
        try await splitLargest(cluster)
        try await leave(leaver, cluster)
        setPhase("writing to all nodes")
    }

    private func join(_ cluster: DemoCluster) async throws {
        let node = cluster.newcomers[0]
        setPhase("node \(node) joins")
        // Speed up the demo: by default a node takes part in only two migrations at once.
        try await cluster.order(
            "/v1/cluster/policy", #"{"migrations_at_once":64}"#, of: cluster.founders)
        update { $0.nodes.append(DemoView.Node(id: node)) }
        let from = ContinuousClock.now
        try await cluster.start([node])
        try await wait("node \(node) to be ready") {
            await cluster.ask(node, .get, "/readyz")?.status == 200
        }
        cluster.sendClients(to: node)
        let replicas = options.groups * options.nodes
        let wanted = Demo.leastShare(ofGroups: options.groups, founders: options.nodes)
        var held = 0
        try await wait("node \(node) to get its share of the replicas") {
            let views = await cluster.survey()
            self.updateLeaders(views)
            held = views[node]?.count ?? 0
            let isMoving = views.values.joined().contains { $0.joint || $0.role == "learner" }
            return held >= wanted && !isMoving
        }
        screen.say(
            "node \(node) joined, and holds \(held) of \(replicas) replicas after "
                + Words.span(.now - from), .good)
    }

    /// The fewest replicas that a joining node must get. Groups differ in size and load, so that
    /// may be one less than the mean.
    static func leastShare(ofGroups groups: Int, founders: Int) -> Int {
        groups > 1 ? max(1, groups * founders / (founders + 1) - 1) : 0
    }

    private func splitLargest(_ cluster: DemoCluster) async throws {
        setPhase("the largest group is split")
        var keys: [String: Int] = [:]
        for node in cluster.running {
            let info = await cluster.read(ShardingInfo.self, "/v1/cluster/sharding", of: node)
            for group in info?.groups ?? [] {
                keys[group.name] = max(keys[group.name] ?? 0, group.keys)
            }
        }
        guard let (name, count) = keys.max(by: { ($0.value, $1.key) < ($1.value, $0.key) }) else {
            throw HarnessError(description: "no node lists the groups")
        }
        let node = cluster.newcomers[0]
        let child = "\(name).2"
        let from = ContinuousClock.now
        func begin() async {
            _ = await cluster.ask(
                node, .post, "/v1/groups/\(name)/split", body: #"{"name":"\#(child)"}"#,
                timeout: .seconds(6))
        }
        await begin()
        try await wait("\(name) to be split", every: .milliseconds(10)) {
            let path = "/v1/plans/split,\(name),\(child)"
            if let plan = await cluster.read(PlanInfo.self, path, of: node) {
                return plan.state == "done"
            }
            // There is no plan, because the group declined while its members were changing. Retry.
            await begin()
            return false
        }
        screen.say(
            "\(name), the largest group with \(Words.count(count)) keys, was split in two within "
                + Words.span(.now - from), .good)
    }

    private func leave(_ leaver: Int, _ cluster: DemoCluster) async throws {
        setPhase("node \(leaver) gives its replicas away")
        cluster.sendClientsAway(from: leaver)
        let from = ContinuousClock.now
        // The answer comes when the node has left.
        try await cluster.order(
            "/v1/cluster/leave?timeout_ms=10000", #"{"node_id":\#(leaver)}"#,
            of: cluster.running.filter { $0 != leaver }, timeout: .seconds(12))
        screen.say(
            "node \(leaver) gave its replicas away, and left after \(Words.span(.now - from))",
            .good)
        await cluster.end(leaver)
        update { $0.nodes[leaver - 1] = DemoView.Node(id: leaver, state: .left) }
    }
}
