import Foundation
import KraftMultiRaft
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite struct SplitProcessTests {
        private func waitUntilDone(
            _ plan: String, _ cluster: TestCluster, asking node: Int = 2
        ) async throws {
            _ = try await eventually("\(plan) to be done") {
                try await cluster.send(.get, "/v1/plans/\(plan)", to: node)["state"] == "done"
                    ? true : nil
            }
        }

        /// Puts and gets keys of all groups through all nodes.
        private func check(_ cluster: TestCluster, _ value: String) async throws {
            for number in 0..<90 {
                let put = try await cluster.put("k\(number)", value, to: 1 + number % 3)
                #expect(put.status == 200, "\(put.text)")
                let query = number % 2 == 0 ? "" : "?consistency=lease"
                let got = try await cluster.get(
                    "k\(number)", from: 1 + (number + 1) % 3, query: query)
                #expect(got.text == value, "k\(number): \(got.status)")
            }
        }

        @Test func `groups are split over HTTP and by the command line, and all keys stay`()
            async throws
        {
            try await TestCluster.with(groups: 2) { cluster in
                try await check(cluster, "one")
                let split = try await cluster.post("/v1/groups/kv-0/split", "", to: 1)
                #expect(split.status == 202, "\(split.text)")
                #expect(split["group"] == "kv-0.2")
                try await waitUntilDone(try #require(split["plan"]), cluster)
                try await check(cluster, "two")

                let process = try NodeProcess([
                    "group", "split", "kv-0.2", "--name", "third", "--wait", "--timeout",
                    "\(TestCluster.longTimeout)", "--url",
                    try cluster.url(3),
                ])
                #expect(try await process.waitForExit() == 0)
                try await check(cluster, "three")
                let sharding = try await cluster.send(.get, "/v1/cluster/sharding", to: 3).text
                for name in ["kv-0", "kv-0.2", "third", "kv-1"] {
                    #expect(sharding.contains(#""name":"\#(name)""#), "\(sharding)")
                }

                for id in 1...3 { try cluster.kill9(id) }
                for id in 1...3 { try await cluster.start(id) }
                try await cluster.waitUntilReady()
                for number in 0..<90 {
                    let got = try await cluster.get("k\(number)", from: 1 + number % 3)
                    #expect(got.text == "three", "k\(number): \(got.status)")
                }
                try await check(cluster, "four")
            }
        }

        @Test func `a founder doesn't create a first group anew that was removed`() async throws {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                #expect(try await cluster.terminate(1) == 0)
                var configuration = KraftConfiguration(
                    node: 1, dataDirectory: "\(cluster.directory)/1", listen: "127.0.0.1:0",
                    peers: [:])
                configuration.clusterID = "test"
                let manager = try KraftMultiRaft(configuration)
                try await manager.start()
                await #expect(throws: Never.self) { try await manager.removeGroup("kv-1") }
                await manager.shutdown()
                try await cluster.start(1)
                #expect(try await cluster.group("kv-0", on: 1).status == 200)
                #expect(try await cluster.group("kv-1", on: 1).status != 200)
            }
        }

        @Test func `keys move between groups, and two groups become one`() async throws {
            try await TestCluster.with(groups: 1, flags: ["--router", "range"]) { cluster in
                try await check(cluster, "one")
                let split = try await cluster.post(
                    "/v1/groups/kv-0/split", #"{"at":"k5","name":"upper"}"#, to: 1)
                #expect(split.status == 202, "\(split.text)")
                try await waitUntilDone(try #require(split["plan"]), cluster)

                let move = try await cluster.post(
                    "/v1/groups/kv-0/move", #"{"start":"k1","end":"k3","to":"upper"}"#, to: 1)
                #expect(move.status == 202, "\(move.text)")
                let plan = try #require(move["plan"])
                try await waitUntilDone(plan, cluster, asking: 1)
                let first = try #require(split["plan"])
                for id in 1...3 {
                    // If a node takes longer than a second to say what it knows, others leave that out.
                    _ = try await eventually("node \(id) to list both plans") {
                        let plans = try await cluster.send(.get, "/v1/plans", to: id).text
                        return plans.contains(plan) && plans.contains(first) ? true : nil
                    }
                }
                for number in 0..<90 {
                    let got = try await cluster.get("k\(number)", from: 1 + number % 3)
                    #expect(got.text == "one", "k\(number): \(got.status)")
                }
                try await check(cluster, "two")

                let process = try NodeProcess([
                    "group", "merge", "kv-0", "--with", "upper", "--wait", "--timeout",
                    "\(TestCluster.longTimeout)", "--url",
                    try cluster.url(3),
                ])
                #expect(try await process.waitForExit() == 0)
                try await check(cluster, "three")

                try await cluster.waitForLog("keys begin to move", of: 1)
                try await cluster.waitForLog("the keys have moved", of: 3)
                for line in ["the group was split", "all keys have gone to another group"] {
                    _ = try await eventually("'\(line)' in some log") {
                        try (1...3).contains { try cluster.process($0).errors.contains(line) }
                            ? true : nil
                    }
                }
                let again = try await cluster.post(
                    "/v1/groups/kv-0/merge", #"{"with":"upper"}"#, to: 1)
                #expect(again.status == 409 && again.text.contains("moved already"))

                // The node that carried the plan out forgets it. Its id says enough to answer.
                try cluster.kill9(1)
                let away = try await cluster.send(.get, "/v1/plans/\(plan)", to: 2)
                #expect(away.status == 503, "\(away.text)")
                try await cluster.start(1)
                let ended = try await cluster.planEnd(plan, on: 2)
                #expect(ended["state"] == "failed", "\(ended.text)")
                #expect(ended["error"]?.contains("Order it again") == true)
            }
        }

        @Test func `a restarted node is ready when it knows its data and its keys`() async throws {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                let value = String(repeating: "v", count: 500_000)
                for number in 0..<60 {
                    #expect(try await cluster.put("k\(number % 30)", value, to: 1).status == 200)
                }
                let split = try await cluster.post("/v1/groups/kv-0/split", "", to: 1)
                #expect(split.status == 202, "\(split.text)")
                for number in 0..<30 {
                    #expect(try await cluster.put("k\(number)", "last", to: 1).status == 200)
                }
                try cluster.kill9(1)
                try await cluster.start(1)
                try await cluster.waitUntilReady()
                for number in 0..<30 {
                    let got = try await cluster.get(
                        "k\(number)", from: 1, query: "?consistency=local")
                    #expect(got.text == "last", "k\(number): \(got.status)")
                }
            }
        }

        @Test func `a split that can't be is refused with the reason`() async throws {
            try await TestCluster.with(groups: 1, flags: ["--router", "range"]) { cluster in
                for (body, status, reason) in [
                    ("", 409, "median"), (#"{"at":""}"#, 400, "at:"),
                    (#"{"at":"m","name":"kv-0"}"#, 409, "name"),
                ] {
                    let answer = try await cluster.post("/v1/groups/kv-0/split", body, to: 1)
                    #expect(answer.status == status, "\(answer.text)")
                    #expect(answer["error.message"]?.contains(reason) == true, "\(answer.text)")
                }
                for (order, body, status) in [
                    ("merge", "", 400), ("merge", #"{"with":"kv-0"}"#, 409),
                    ("merge", #"{"with":"nope"}"#, 404), ("move", #"{"start":"a"}"#, 400),
                ] {
                    let answer = try await cluster.post("/v1/groups/kv-0/\(order)", body, to: 1)
                    #expect(answer.status == status, "\(order) \(body): \(answer.text)")
                }
                #expect(try await cluster.post("/v1/groups/nope/split", "", to: 1).status == 404)
                #expect(
                    try await cluster.post("/v1/groups/kv-0/split", #"{"at":"m"}"#, to: 1).status
                        == 202)
                // Until the first split has ended, others are refused for that.
                _ = try await eventually("the key to be the other group's") {
                    let answer = try await cluster.post(
                        "/v1/groups/kv-0/split", #"{"at":"z"}"#, to: 1)
                    return answer.status == 409 && answer.text.contains("belongs to") ? true : nil
                }
            }
        }
    }
}
