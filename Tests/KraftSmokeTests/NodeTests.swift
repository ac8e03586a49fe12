import KraftQueue
import KraftVectors
import Testing

extension ProcessTests {
    /// The main jobs of `kraft-node`, once each. KraftNodeTests has the details.
    @Suite struct NodeTests {
        /// Gives an order, and waits until its plan is done.
        private func execute(_ path: String, _ body: String, on cluster: TestCluster) async throws {
            let node = try #require(cluster.running.first)
            let begun = try await eventually("\(path) to be accepted") {
                let answer = try await cluster.send(
                    .post, path + TestCluster.longQuery, to: node, body: Array(body.utf8))
                // The directory may be electing a leader.
                return answer.status == 503 ? nil : answer
            }
            let plan = try #require(begun["plan"], "\(begun.text)")
            let state = try await eventually("\(path) to end", within: HangLimit.run) {
                let state = try await cluster.send(.get, "/v1/plans/\(plan)", to: node)["state"]
                return state == "running" ? nil : state
            }
            try #require(state == "done", "\(path)")
        }

        /// The groups that own keys.
        private func owners(_ cluster: TestCluster) async throws -> Set<Substring> {
            let node = try #require(cluster.running.first)
            let sharding = try await cluster.send(.get, "/v1/cluster/sharding", to: node)
            // A group that was merged into another one stays in the list for a while.
            let groups = sharding.text.matches(of: /"name":"([^"]+)"[^}]*"owns":"([^"]+)"/)
            return Set(groups.filter { $0.2 != "no keys" }.map(\.1))
        }

        @Test func `three nodes lose no write through a killed leader, a split and a merge`()
            async throws
        {
            let flags = ["--placement", "automatic"] + TestCluster.slowElections
            try await TestCluster.with(groups: 2, flags: flags) { cluster in
                let load = try await Load.with(cluster, writers: 4) { load in
                    try await load.waitForWrites(ofEachKey: 3)
                    let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                    try cluster.kill9(leader)
                    try await load.waitForWrites(ofEachKey: 3)
                    try await cluster.start(leader)
                    try await cluster.waitUntilReady()

                    try await execute("/v1/groups/kv-0/split", #"{"name":"half"}"#, on: cluster)
                    try await waitFor("three groups") {
                        try await owners(cluster) == ["kv-0", "kv-1", "half"]
                    }
                    try await load.waitForWrites(ofEachKey: 3)

                    try await execute("/v1/groups/half/merge", #"{"with":"kv-1"}"#, on: cluster)
                    try await waitFor("two groups") {
                        try await owners(cluster) == ["kv-0", "half"]
                    }
                    try await load.waitForWrites(ofEachKey: 3)
                }
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
            }
        }

        @Test func `each service returns what it was given`() async throws {
            try await TestCluster.with(nodes: 1, flags: ["--redis", "127.0.0.1:0"]) { cluster in
                #expect(try await cluster.put("colour", "green", to: 1).status == 200)
                #expect(try await cluster.get("colour", from: 1).text == "green")

                let port = try await cluster.redisPort(1)
                let replies = await onThread {
                    try? RedisConnection(port: port).ask([["GET", "colour"], ["INCR", "visits"]])
                }
                #expect(replies == [.text("green"), .number(1)])

                let nodes = ["127.0.0.1:\(try cluster.httpPort(1))"]
                let timeout = Duration.milliseconds(TestCluster.longTimeout)
                let queues = try TaskQueues(nodes: nodes, timeout: timeout)
                let id = try await queues.enqueue(JobRequest(7), to: "jobs")
                let jobs = try await queues.lease(from: "jobs")
                #expect(jobs.map(\.id) == [id] && jobs.map(\.payload) == ["7"])

                let vectors = try VectorStore(nodes: nodes, timeout: timeout)
                try await vectors.create("places", size: 2, distance: .euclid)
                try await vectors.upsert(
                    [VectorPoint(PointID(1), [0, 0]), VectorPoint(PointID(2), [5, 5])], in: "places"
                )
                let found = try await vectors.search("places", near: [4, 4], limit: 1)
                #expect(found.map(\.id) == [PointID(2)])
            }
        }
    }
}
