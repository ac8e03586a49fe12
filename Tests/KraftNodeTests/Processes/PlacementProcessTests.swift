import Foundation
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes that arrange themselves")
    struct PlacementProcessTests {
        private static let flags = ["--placement", "automatic"]
        /// Below the default delays of placement, so that a policy that is ignored fails its test.
        private static let timeLimit = HangLimit.run / 2

        @Test func `a backup works without the directory, and one command rebuilds it`()
            async throws
        {
            try await TestCluster.with(nodes: 2, groups: 1, flags: Self.flags + ["--copies", "1"]) {
                cluster in
                let survivor: Int = try await eventually("one copy to be left") {
                    var holders: [Int] = []
                    for id in [1, 2]
                    where try await cluster.send(.get, "/v1/groups", to: id).text.contains("kv-0") {
                        holders.append(id)
                    }
                    return holders.count == 1 ? holders[0] : nil
                }
                _ = try await cluster.put("k", "v", to: survivor)
                try cluster.kill9(3 - survivor)
                try await waitFor("the advice") {
                    try await cluster.send(.get, "/v1/cluster/explain", to: survivor).text.contains(
                        "Bring back node \(3 - survivor).")
                }
                for words in [
                    ["backup", "--to", "\(cluster.directory)/backup"], ["recover", "--directory"],
                ] {
                    let ended = try await TestCluster.command(
                        words + ["--url", cluster.url(survivor)], within: HangLimit.run)
                    #expect(ended.status == 0, "\(ended.errors)")
                }
                #expect(
                    try await cluster.send(.get, "/v1/cluster/policy", to: survivor).status == 200)
                #expect(try await cluster.get("k", from: survivor).text == "v")
            }
        }

        @Test(
            "a new node gets its share, one in maintenance leads nothing, one that leaves is emptied"
        )
        func growAndShrink() async throws {
            try await TestCluster.with(nodes: 4, founders: 3, flags: Self.flags) { cluster in
                for number in 0..<50 { _ = try await cluster.put("k\(number)", "v", to: 1) }
                try await cluster.start(4)
                try await wait("node 4 to get replicas", cluster) { $0.replicas(of: 4) > 0 }

                for node in [4, 3] {
                    let begun = try await order("/v1/cluster/rebalance", "{}", cluster, node)
                    #expect(begun.status == 202 && begun["plan"] != nil, "\(begun.text)")
                }

                let body = #"{"node_id":1,"enabled":true}"#
                let end = body.replacingOccurrences(of: "true", with: "false")
                // What was said last counts, however soon.
                for (wish, node) in [(body, 4), (body, 3), (end, 2), (body, 4)] {
                    let answer = try await order("/v1/cluster/maintenance", wish, cluster, node)
                    #expect(answer.status == 200, "\(answer.text)")
                }
                try await wait("node 1 to lead nothing", cluster) {
                    $0.isInMaintenance(1) && $0.leads(1) == 0
                }
                let ended = try await order("/v1/cluster/maintenance", end, cluster, 2)
                #expect(ended.status == 200, "\(ended.text)")

                // The directory's leader may just change.
                let left = try await eventually("the directory to take the plan") {
                    let left = try await cluster.post(
                        "/v1/cluster/leave", #"{"node_id":2}"#, to: 3, query: TestCluster.longQuery)
                    return left.status == 503 ? nil : left
                }
                #expect(left.status == 200 && left["status"] == "left", "\(left.text)")
                _ = try await eventually("node 2 to hear that it has left") {
                    try await cluster.send(.get, "/v1/health", to: 2).text.contains("has left")
                        ? true : nil
                }
                let again = try await cluster.post("/v1/cluster/leave", #"{"node_id":2}"#, to: 2)
                #expect(again.status == 200 && again["status"] == "left", "\(again.text)")
                try await wait("three replicas of each group elsewhere", cluster) { members in
                    [1, 3, 4].allSatisfy { members.replicas(of: $0) == cluster.groups }
                }
                for number in 0..<50 {
                    #expect(try await cluster.get("k\(number)", from: 4).text == "v")
                }
                try await waitForPlans(["leave", "maintenance"], cluster)
            }
        }

        @Test("a node leaves a cluster with the default settings")
        func leave() async throws {
            try await TestCluster.with(groups: 8, flags: Self.flags) { cluster in
                try await waitUntilListed("kv-7", cluster)
                let left = try await cluster.post(
                    "/v1/cluster/leave", #"{"node_id":3}"#, to: 1, query: TestCluster.longQuery)
                #expect(left.status == 200 && left["status"] == "left", "\(left.text)")
            }
        }

        @Test("requests about nodes wait until the directory can answer them")
        func atOnce() async throws {
            try await TestCluster.with(nodes: 4, founders: 3, flags: Self.flags) { cluster in
                func setMaintenance(of node: Int) async throws -> Answer {
                    try await cluster.post(
                        "/v1/cluster/maintenance", #"{"node_id":\#(node),"enabled":true}"#,
                        to: node,
                        query: TestCluster.longQuery)
                }
                let first = try await setMaintenance(of: 2)
                #expect(first.status == 200, "\(first.text)")
                let members = try await cluster.send(.get, "/v1/cluster/members", to: 2)
                #expect(Members(members).isInMaintenance(2), "\(members.text)")
                let migrations = try await cluster.send(
                    .get, "/v1/cluster/migrations\(TestCluster.longQuery)", to: 1)
                #expect(migrations.status == 200, "\(migrations.text)")
                try await cluster.start(4)
                try await cluster.waitUntilReady([4])
                let joined = try await setMaintenance(of: 4)
                #expect(joined.status == 200, "\(joined.text)")
                // Nobody has to wait to hear that there is no such node.
                let unknown = try await cluster.post(
                    "/v1/cluster/maintenance", #"{"node_id":9,"enabled":true}"#, to: 1)
                #expect(unknown.status == 404, "\(unknown.text)")
            }
        }

        /// Waits until the directory knows a group.
        private func waitUntilListed(_ group: String, _ cluster: TestCluster) async throws {
            // Otherwise this is refused because there is no such group.
            let migration = #"{"group":"\#(group)","from":1,"to":1}"#
            _ = try await eventually("the directory to list \(group)") {
                try await cluster.post("/v1/cluster/migrations", migration, to: 1).status == 400
                    ? true : nil
            }
        }

        @Test("a group keeps the number of replicas that somebody gave it by hand")
        func byHand() async throws {
            try await TestCluster.with(nodes: 4, founders: 3, groups: 2, flags: Self.flags) {
                cluster in
                _ = try await eventually("the directory to list the groups") {
                    let sharding = try await cluster.post(
                        "/v1/groups/kv-0/replication", #"{"copies":3}"#, to: 1)
                    return sharding.status == 202 ? true : nil
                }
                // Otherwise node 4 would get replicas anyway.
                let policy = #"{"balancing":false}"#
                _ = try await eventually("the directory to take the policy") {
                    try await cluster.post("/v1/cluster/policy", policy, to: 1).status == 200
                        ? true : nil
                }
                try await cluster.start(4)
                try await cluster.waitUntilReady([4])
                try cluster.kill9(4)
                // Node 4 can't catch up, and somebody thinks better of it.
                let plan = try await eventually("a change of kv-0 to begin") {
                    try await cluster.changeMembers("kv-0", #"{"add":[{"node":4}]}"#, on: 1)["plan"]
                }
                let cancelled = try await eventually("the change to be cancelled") {
                    let answer = try await cluster.send(.delete, "/v1/plans/\(plan)", to: 2)
                    return answer.status == 409 ? nil : answer
                }
                #expect(cancelled.status == 200, "\(cancelled.text)")
                try await cluster.start(4)
                try await cluster.waitUntilReady([4])
                try await cluster.change("kv-1", #"{"remove":[1]}"#, on: 3)
                // A node warns of a group with fewer replicas than the directory wants. If the directory
                // wanted more, the warning would stay until placement has added them.
                try await waitFor("node 3 to know the change") {
                    try await cluster.members(of: "kv-1", seenFrom: 3).count == 2
                }
                for node in [2, 3] {
                    try await waitFor("node \(node) to miss no replica") {
                        try await !cluster.send(.get, "/v1/health", to: node).text.contains(
                            /has \d of \d/)
                    }
                }
                for (group, members) in [("kv-0", [1, 2, 3]), ("kv-1", [2, 3])] {
                    #expect(
                        try await cluster.members(of: group, seenFrom: 3)
                            == members.map { "\($0):voter" })
                }
                try await cluster.change("kv-1", #"{"add":[{"node":1}]}"#, on: 3)
                // Who asks again gets the same plan.
                let again = try await cluster.changeMembers(
                    "kv-1", #"{"add":[{"node":1}]}"#, on: 3)
                #expect(again.status == 202 && again["plan"] != nil, "\(again.text)")
            }
        }

        @Test("a dead node's replicas are replaced after the delay")
        func replaceDead() async throws {
            try await TestCluster.with(nodes: 4, founders: 3, flags: Self.flags) { cluster in
                try await cluster.start(4)
                try await wait("node 4 to get replicas", cluster) { $0.replicas(of: 4) > 0 }
                let policy = #"{"replace_after_ms":1000}"#
                // The directory's leader may just change.
                _ = try await eventually("the directory to take the policy") {
                    try await cluster.post("/v1/cluster/policy", policy, to: 1).status == 200
                        ? true : nil
                }
                try cluster.kill9(2)
                try await wait("node 2's replicas to be replaced", cluster) { members in
                    [1, 3, 4].allSatisfy { members.replicas(of: $0) == cluster.groups }
                }
            }
        }

        @Test("a group that grows is split by itself, and is one again when it has shrunk")
        func divide() async throws {
            let flags = Self.flags + RedisProcessTests.redis
            try await TestCluster.with(groups: 1, flags: flags) { cluster in
                let policy = #"{"split_size_bytes":65536,"merge_after_ms":1000}"#
                _ = try await eventually("the directory to take the policy") {
                    try await cluster.post("/v1/cluster/policy", policy, to: 1).status == 200
                        ? true : nil
                }
                let value = String(repeating: "v", count: 4_000)
                for number in 0..<30 {
                    #expect(try await cluster.put("k\(number)", value, to: 1).status == 200)
                }
                try await wait("two groups", cluster, onAll: { $0.count > 1 })
                for number in 0..<30 {
                    #expect(try await cluster.get("k\(number)", from: 2).text == value)
                    #expect(try await cluster.put("k\(number)", "small", to: 3).status == 200)
                }
                try await wait("one group", cluster, onAll: { $0 == ["kv-0"] })
                for number in 0..<30 {
                    #expect(try await cluster.get("k\(number)", from: 2).text == "small")
                }
                // Nobody looks for keys or sessions in the group that is gone.
                for node in 1...3 {
                    let scan = try await cluster.send(.get, "/v1/kv?limit=1", to: node)
                    #expect(scan.status == 200, "\(scan.text)")
                    let session = try await cluster.send(.post, "/v1/sessions", to: node)
                    #expect(session.status == 201, "\(session.text)")
                    let redis = try RawSocket(port: try await cluster.redisPort(node))
                    let size = RedisProcessTests.ask(redis, RedisProcessTests.command("DBSIZE"))
                    #expect(size == Array(":30\r\n".utf8))
                }
                try await waitForPlans(["split", "merge"], cluster)
            }
        }

        @Test("a merge ends although the asked node dies at once, and others know its plan")
        func mergeWithoutAskedNode() async throws {
            try await TestCluster.with(groups: 2, flags: Self.flags) { cluster in
                for number in 0..<50 {
                    #expect(try await cluster.put("k\(number)", "v", to: 1).status == 200)
                }
                let merge = #"{"with":"kv-1"}"#
                let begun = try await order("/v1/groups/kv-0/merge", merge, cluster, 1)
                #expect(begun.status == 202, "\(begun.text)")
                let plan = try #require(begun["plan"])
                // A list lacks the directory's plans while it changes its leader.
                _ = try await eventually("node 2 to list the plan") {
                    let list = try await cluster.send(.get, "/v1/plans", to: 2)
                    return list.text.contains(#""id":"\#(plan)""#) ? true : nil
                }
                try cluster.kill9(1)
                for node in [2, 3] {
                    let ended = try await eventually("the merge to end", within: Self.timeLimit) {
                        let answer = try await cluster.send(.get, "/v1/plans/\(plan)", to: node)
                        #expect(answer.status != 404, "\(answer.text)")
                        return answer.status == 200 && answer["state"] != "running" ? answer : nil
                    }
                    #expect(ended["state"] == "done" && ended["kind"] == "merge", "\(ended.text)")
                }
                for number in 0..<50 {
                    #expect(try await cluster.get("k\(number)", from: 2).text == "v")
                }
                let again = try await order("/v1/groups/kv-0/merge", merge, cluster, 2)
                #expect(
                    again.status == 409 && again.text.contains("moved already"), "\(again.text)")
                let unknown = try await order(
                    "/v1/groups/kv-0/merge", #"{"with":"nope"}"#, cluster, 2)
                #expect(unknown.status == 404, "\(unknown.text)")
                let end = try await eventually("the directory's leader to answer") {
                    let answer = try await cluster.send(
                        .delete, "/v1/cluster/migrations/kv-0", to: 2)
                    return answer.status == 503 ? nil : answer
                }
                #expect(end.status == 404, "nothing is on its way: \(end.text)")
            }
        }

        @Test("nodes that come back with an empty disk are filled again, wherever they are")
        func emptied() async throws {
            try await TestCluster.with(groups: 2, flags: Self.flags) { cluster in
                for number in 0..<20 {
                    #expect(try await cluster.put("k\(number)", "v", to: 1).status == 200)
                }
                let policy = #"{"replace_after_ms":2000}"#
                _ = try await eventually("the directory to take the policy") {
                    try await cluster.post("/v1/cluster/policy", policy, to: 1).status == 200
                        ? true : nil
                }
                for (node, isMoved) in [(2, false), (3, true), (1, true)] {
                    try cluster.kill9(node)
                    try FileManager.default.removeItem(atPath: "\(cluster.directory)/\(node)")
                    try await cluster.start(
                        node, arguments: isMoved ? cluster.elsewhere(node) : nil)
                    try await waitUntilFull(node, cluster)
                }
            }
        }

        /// Waits until a node has a replica of each group, with all data, and the groups can do without
        /// another node.
        private func waitUntilFull(_ node: Int, _ cluster: TestCluster) async throws {
            let other = node % 3 + 1
            for name in (0..<cluster.groups).map({ "kv-\($0)" }) + ["kraft.directory"] {
                _ = try await eventually("\(name) on node \(node)", within: Self.timeLimit) {
                    let members = try await cluster.members(of: name, seenFrom: other)
                    let own = try await cluster.group(name, on: node)
                    let isHere = own.headers.first(name: "Kraft-Forwarded") == nil
                    return isHere && own["state"] == "running"
                        && members.sorted() == (1...3).map { "\($0):voter" } ? true : nil
                }
            }
            try await cluster.waitForEqualDigests()
            for number in 0..<20 {
                let answer = try await cluster.get(
                    "k\(number)", from: node, query: "?consistency=local")
                #expect(answer.text == "v")
            }
            // The node is listed as a voter from the joint configuration on, which still needs both
            // other nodes. It is ready only when the groups have left that configuration.
            try await cluster.waitUntilReady([node])
        }

        @Test("groups that were recovered from one node get their replicas back")
        func recovered() async throws {
            try await TestCluster.with(groups: 2, flags: Self.flags) { cluster in
                for number in 0..<20 {
                    #expect(try await cluster.put("k\(number)", "v", to: 1).status == 200)
                }
                try await waitUntilListed("kv-1", cluster)
                try await cluster.waitForEqualDigests()
                for id in 1...3 { try cluster.kill9(id) }
                let recovery = try await TestCluster.command(
                    [
                        "recover", "--data-dir", "\(cluster.directory)/1", "--all", "--lost", "2,3",
                    ], within: HangLimit.run)
                #expect(recovery.status == 0, "\(recovery)")
                try await cluster.start(1)
                for id in 2...3 {
                    try FileManager.default.removeItem(atPath: "\(cluster.directory)/\(id)")
                    let join = ["--join", "127.0.0.1:\(cluster.ports[0])"]
                    try await cluster.start(id, arguments: cluster.base(id) + join)
                }
                try await wait("three replicas of each group", cluster) { members in
                    (1...3).allSatisfy { members.replicas(of: $0) == cluster.groups }
                }
                for number in 0..<20 {
                    #expect(try await cluster.get("k\(number)", from: 2).text == "v")
                }
            }
        }

        /// Waits until the groups of each node are as they should be.
        private func wait(
            _ what: String, _ cluster: TestCluster, onAll isDone: ([String]) -> Bool
        ) async throws {
            for node in cluster.running {
                _ = try await eventually("\(what) on node \(node)", within: Self.timeLimit) {
                    let answer = try await cluster.send(.get, "/v1/groups", to: node)
                    let groups = try JSONSerialization.jsonObject(with: Data(answer.body))
                    let names = (groups as? [[String: Any]])?.compactMap { $0["name"] as? String }
                    return isDone((names ?? []).filter { $0.hasPrefix("kv-") }) ? true : nil
                }
            }
        }

        @Test("without a directory, requests about placement aren't built")
        func manual() async throws {
            try await TestCluster.with(nodes: 1) { cluster in
                let answer = try await cluster.post("/v1/cluster/rebalance", "{}", to: 1)
                #expect(answer.status == 501 && answer["error.code"] == "not_implemented")
                let migration = try await cluster.send(
                    .delete, "/v1/cluster/migrations/kv-0", to: 1)
                #expect(migration.status == 501, "\(migration.text)")
            }
        }

        @Test("a group gets as many replicas as it should have")
        func replication() async throws {
            try await TestCluster.with(groups: 2, flags: Self.flags) { cluster in
                let plan = try await eventually("the plan to begin") {
                    try await cluster.post(
                        "/v1/groups/kv-1/replication", #"{"copies":1}"#, to: 2)["plan"]
                }
                _ = try await cluster.planEnd(plan, on: 1)
                // If node 1 has lost its replica, it hears of that a moment later.
                _ = try await eventually("kv-1 to have one replica") {
                    try await cluster.members(of: "kv-1", seenFrom: 1).count == 1 ? true : nil
                }
                #expect(try await cluster.members(of: "kv-0", seenFrom: 1).count == 3)
                for node in 1...3 {
                    _ = try await eventually("node \(node) to know all leaders") {
                        let sharding = try await cluster.send(
                            .get, "/v1/cluster/sharding", to: node)
                        return sharding.text.contains(#""leader":null"#) ? nil : true
                    }
                }
                #expect(try await cluster.put("k", "v", to: 3).status == 200)
            }
        }

        @Test("a tenant gets a group of its own, and its name is free again when it is deleted")
        func tenant() async throws {
            let flags = Self.flags + ["--router", "range"]
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags) { cluster in
                func create() async throws -> Answer {
                    try await cluster.post(
                        "/v1/groups", #"{"name":"tenant","prefix":"t"}"#, to: 1,
                        query: TestCluster.longQuery)
                }
                func command(_ arguments: String...) async throws -> Int32 {
                    try await NodeProcess(
                        ["group"] + arguments + [
                            "--url", try cluster.url(1), "--timeout", "\(TestCluster.longTimeout)",
                        ]
                    ).waitForExit()
                }
                for key in ["t1", "u1"] { _ = try await cluster.put(key, "v", to: 1) }
                let created = try await create()
                #expect(created.status == 201, "\(created.text)")
                #expect(
                    try await cluster.get("t1", from: 1).headers.first(name: "Kraft-Group")
                        == "tenant")
                #expect(try await create().status == 409)
                #expect(try await command("home", "tenant", "eu") == 0)
                #expect(try await cluster.group("tenant", on: 1)["home"] == "eu")

                let refused = try await cluster.send(.delete, "/v1/groups/tenant", to: 1)
                #expect(
                    refused.status == 409 && refused.text.contains("holds 1 key:"),
                    "\(refused.text)")
                #expect(try await command("delete", "tenant", "--discard") == 0)
                #expect(try await cluster.group("tenant", on: 1).status == 404)
                #expect(try await cluster.get("t1", from: 1).status == 404)
                // The last group keeps its data.
                #expect(try await command("delete", "kv-0", "--discard") == 70)

                #expect(
                    try await command("create", "tenant", "--start", "u", "--replicas", "1") == 0)
                let moved = try await cluster.get("u1", from: 1)
                #expect(moved.text == "v" && moved.headers.first(name: "Kraft-Group") == "tenant")
            }
        }

        /// Waits until plans of these kinds are listed. Only the directory's leader knows them, and a new
        /// one not at once.
        private func waitForPlans(_ kinds: [String], _ cluster: TestCluster) async throws {
            _ = try await eventually("plans of the kinds \(kinds)") {
                let plans = try await cluster.send(.get, "/v1/plans", to: 1).text
                return kinds.allSatisfy { plans.contains(#""kind":"\#($0)""#) } ? true : nil
            }
        }

        /// Posts to a node. The directory's leader may just change, then it repeats that.
        private func order(
            _ path: String, _ body: String, _ cluster: TestCluster, _ node: Int
        ) async throws -> Answer {
            try await eventually("the directory to take an order") {
                let answer = try await cluster.post(path, body, to: node)
                return answer.status == 503 ? nil : answer
            }
        }

        private func wait(
            _ what: String, _ cluster: TestCluster, _ isDone: (Members) -> Bool
        ) async throws {
            _ = try await eventually(what, within: Self.timeLimit) {
                let answer = try await cluster.send(.get, "/v1/cluster/members", to: 3)
                return isDone(Members(answer)) ? true : nil
            }
        }
    }
}

/// The cluster's nodes, as one of them sees them.
private struct Members {
    private let nodes: [[String: Any]]

    init(_ answer: Answer) {
        nodes =
            (try? JSONSerialization.jsonObject(with: Data(answer.body)) as? [[String: Any]]) ?? []
    }

    private func field(_ name: String, of node: Int) -> Any? {
        nodes.first { $0["id"] as? Int == node }?[name]
    }

    func replicas(of node: Int) -> Int { field("replicas", of: node) as? Int ?? 0 }
    func leads(_ node: Int) -> Int { field("leads", of: node) as? Int ?? 0 }
    func isInMaintenance(_ node: Int) -> Bool { field("maintenance", of: node) as? Bool ?? false }
}
