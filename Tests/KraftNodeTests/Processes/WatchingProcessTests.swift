import Foundation
import KraftBodies
import Testing

extension ProcessTests {
    @Suite("Watching a cluster")
    struct WatchingProcessTests {
        @Test func `plans, and the sizes of groups, are still shown without a quorum`() async throws
        {
            try await TestCluster.with(groups: 2, flags: ["--placement", "automatic"]) { cluster in
                func text(_ path: String, _ node: Int) async throws -> String {
                    try await cluster.send(.get, path, to: node).text
                }
                _ = try await cluster.put("k", "v", to: 1)
                try await waitFor("a plan") {
                    try await cluster.send(
                        .post, "/v1/cluster/rebalance", to: 1, body: Array("{}".utf8)
                    ).status == 202
                }
                try await waitFor("its end") {
                    try await text("/v1/plans", 1).contains(#""state":"done""#)
                }
                try cluster.kill9(2)
                try cluster.kill9(3)
                try await waitFor("the lost quorum") {
                    try await text("/v1/overview", 1).contains("2 groups have no quorum")
                }
                #expect(try await text("/v1/overview/groups", 1).contains(#""keys":1,"#))
                #expect(try await text("/v1/plans", 1).contains(#""kind":"rebalance""#))
            }
        }

        @Test func `explanations, metrics and the log tell of a lost node and a lost quorum`()
            async throws
        {
            let flags = ["--log-format", "json", "--redis", "127.0.0.1:0"]
            try await TestCluster.with(groups: 12, flags: flags) { cluster in
                func explain(_ words: String...) async throws -> String {
                    try await TestCluster.command(["explain", "--url", cluster.url(1)] + words)
                        .output
                }
                try await waitFor("health") {
                    try await explain().hasPrefix(
                        "The cluster is healthy: 3 nodes serve 12 groups.")
                }
                let group = try #require(try await cluster.put("k", "v", to: 1)["group"])
                #expect(try await cluster.get("none", from: 1).status == 404)
                let redis = try RawSocket(port: await cluster.redisPort(1))
                redis.write("GET k\r\n")
                _ = redis.read()
                try await waitFor("the counts") {
                    let text = try await cluster.send(.get, "/metrics/summary", to: 1).text
                    return [("kv", "ok"), ("kv", "client_error"), ("redis", "ok")].allSatisfy {
                        text.contains(
                            "kraft_requests_total{service=\"\($0)\",outcome=\"\($1)\"} 1\n")
                    } && !text.contains("kraft_group_")
                }
                #expect(
                    try await cluster.send(.get, "/v1/groups/none/explain", to: 1).status == 404)
                _ = try await cluster.send(
                    .post, "/v1/groups/\(group)/transfer", to: 1, body: Array(#"{"to":3}"#.utf8))
                try cluster.kill9(3)
                try await waitFor("the node") {
                    try await explain("--key", "k").hasPrefix(
                        "Group \(group) is degraded: node 3 is down")
                }
                #expect(try await explain("--node", "3").contains("connection refused"))
                try await waitFor("the cause") {
                    try cluster.process(1).errors.contains(#""cause":"node 3 was lost""#)
                }
                try cluster.kill9(2)
                try await waitFor("the quorum") {
                    try await explain().contains("12 groups have no quorum without nodes 2 and 3")
                }
                try await waitFor("the log") {
                    try cluster.process(1).errors.contains("groups have lost their quorum")
                }
                try await cluster.start(2)
                try await waitFor("the log") {
                    try cluster.process(1).errors.contains("all groups have a quorum again")
                }
                for line in try cluster.process(1).errors.split(separator: "\n").dropLast() {
                    #expect((try? JSON(parsing: Array(line.utf8)))?["level"] != nil, "\(line)")
                }
            }
        }
    }
}
