import Foundation
import KraftHTTPClient
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes")
    struct ClusterProcessTests {
        @Test("do everything with keys, whichever node is asked")
        func keys() async throws {
            try await TestCluster.with { cluster in
                let put = try await cluster.put("a/b", "one", to: 1)
                #expect(put.status == 200, "\(put.text)")
                #expect(put.headers.first(name: "Kraft-Node") == "1")
                #expect(put["index"] == put["version"])
                for id in 1...3 {
                    let got = try await cluster.get("a/b", from: id)
                    #expect(got.status == 200)
                    #expect(got.text == "one")
                    #expect(got.headers.first(name: "Kraft-Group") == put["group"])
                    #expect(got.headers.first(name: "Kraft-Version") == put["version"])
                    #expect(got.headers.first(name: "Kraft-Node") == "\(id)")
                }
                #expect(
                    try await cluster.put("a/b", "x", to: 2, query: "?if_version=0").status == 409)
                let version = put["version"] ?? ""
                let again = try await cluster.put(
                    "a/b", "two", to: 2, query: "?if_version=\(version)")
                #expect(again.status == 200)

                let appended = try await cluster.send(
                    .post, "/v1/kv/a%2Fb/append", to: 3, body: Array("+3".utf8))
                #expect(appended["length"] == "5")
                #expect(try await cluster.get("a/b", from: 1).text == "two+3")

                for id in 1...3 {
                    let sum = try await cluster.send(.post, "/v1/kv/n/increment?by=10", to: id)
                    #expect(sum["value"] == "\(id * 10)")
                }
                #expect(
                    try await cluster.send(.post, "/v1/kv/a%2Fb/increment", to: 1).status == 409)

                let deleted = try await cluster.send(.delete, "/v1/kv/a%2Fb", to: 2)
                #expect(deleted["existed"] == "1" || deleted["existed"] == "true")
                let missing = try await cluster.get("a/b", from: 3)
                #expect(missing.status == 404)
                #expect(missing["error.code"] == "not_found")

            }
        }

        @Test("refuse one that was started with another number of groups, until it joins")
        func oddNode() async throws {
            try await TestCluster.with(started: [1, 2]) { cluster in
                var arguments = cluster.arguments(3)
                let place = try #require(arguments.firstIndex(of: "--groups"))
                arguments[place + 1] = "9"
                try await cluster.start(3, arguments: arguments)
                let refused = try await eventually("a conflict") {
                    let answer = try await cluster.put("k", "v", to: 3, query: "?timeout_ms=500")
                    return answer.status == 409 ? answer : nil
                }
                #expect(refused["error.code"] == "conflict", "\(refused.text)")
                #expect(refused["error.reason"] == "divided")
                #expect(try await cluster.send(.get, "/readyz", to: 3).status != 200)
                for id in 1...3 {
                    _ = try await eventually("node \(id) to name both") {
                        let health = try await cluster.send(.get, "/v1/health", to: id).text
                        return health.contains("4 groups") && health.contains("9 groups")
                            ? true : nil
                    }
                }
                for id in 1...2 { #expect(try await cluster.put("k", "v", to: id).status == 200) }

                #expect(try await cluster.terminate(3) == 0)
                try FileManager.default.removeItem(atPath: "\(cluster.directory)/3")
                let seeds = cluster.ports.prefix(2).map { "127.0.0.1:\($0)" }
                try await cluster.start(
                    3, arguments: cluster.base(3) + ["--join", seeds.joined(separator: ",")])
                try await cluster.waitUntilReady([3])
                #expect(try await cluster.get("k", from: 3).text == "v")
            }
        }

        @Test("take any bytes as key and as value")
        func anyBytes() async throws {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                let value: [UInt8] = (0...255).map { $0 }
                #expect(
                    try await cluster.send(.put, "/v1/kv/%00", to: 1, body: value).status == 200)
                #expect(try await cluster.send(.get, "/v1/kv/%00", to: 1).body == value)
                // The client library can't write a path that isn't UTF-8.
                for (request, end) in [
                    ("PUT /v1/kv/%00%FF HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nhi", ""),
                    ("GET /v1/kv/%00%ff HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", "hi"),
                ] {
                    let socket = try RawSocket(port: try cluster.httpPort(1))
                    socket.write(request)
                    let answer = end.isEmpty ? socket.readToEnd(limit: 12) : socket.readToEnd()
                    let text = String(decoding: answer.bytes, as: UTF8.self)
                    #expect(text.hasPrefix("HTTP/1.1 200") && text.hasSuffix(end), "\(text)")
                }
            }
        }

        @Test("tell of the cluster, the groups, their health and metrics")
        func views() async throws {
            try await TestCluster.with { cluster in
                for number in 0..<20 { _ = try await cluster.put("k\(number)", "v", to: 1) }
                let info = try await cluster.send(.get, "/v1/cluster/info", to: 2)
                #expect(info["cluster_id"] == "test")
                #expect(info["local_id"] == "2")
                #expect(info["member_count"] == "3")
                // Who has just started may not be connected to all others yet.
                _ = try await eventually("three living members") {
                    let members = try await cluster.send(.get, "/v1/cluster/members", to: 1).text
                    return members.components(separatedBy: #""status":"alive""#).count == 4
                        ? true : nil
                }
                let sharding = try await cluster.send(.get, "/v1/cluster/sharding", to: 3)
                #expect(sharding["router"] == "hash")
                _ = try await eventually("the rate of writes") {

                    _ = try await cluster.put("k0", "v", to: 1)
                    let text = try await cluster.send(.get, "/v1/cluster/sharding", to: 2).text
                    let rates = text.components(separatedBy: #""writes_per_s":"#).dropFirst()
                    return rates.contains { !$0.hasPrefix("0.0,") } ? true : nil
                }
                try await cluster.waitUntilHealthy()
                let metrics = try await cluster.send(.get, "/metrics", to: 1).text
                #expect(metrics.contains("kraft_group_commands_total{group=\"kv-0\"}"))
                try await cluster.waitForEqualDigests()
                #expect(try await cluster.group("kv-9", on: 1).status == 404)
                #expect(
                    try await cluster.send(.get, "/v1/queues/q/stats", to: 1)["error.code"]
                        == "not_found")
            }
        }

        @Test("say where they can be reached, although they listen everywhere")
        func reachableAddress() async throws {
            try await TestCluster.with(nodes: 1, groups: 1, started: []) { cluster in
                let arguments = cluster.arguments(1).map {
                    $0 == "127.0.0.1:0" ? "0.0.0.0:0" : $0
                }
                try await cluster.start(
                    1, arguments: arguments, environment: ["KRAFT_INSECURE": "1"])
                let port = try cluster.httpPort(1)
                let address = #""http":"127.0.0.1:\#(port)""#
                _ = try await eventually("the address \(address)") {
                    let members = try await cluster.send(.get, "/v1/cluster/members", to: 1)
                    return members.text.contains(address) ? true : nil
                }
            }
        }

        @Test("hand leadership over when asked")
        func transfer() async throws {
            try await TestCluster.with { cluster in
                for target in [1, 2, 3] {
                    let answer = try await cluster.send(
                        .post, "/v1/groups/kv-1/transfer", to: 1,
                        body: Array(#"{"to":\#(target)}"#.utf8))
                    #expect(answer.status == 200, "\(answer.text)")
                    #expect(try await cluster.leader(of: "kv-1", seenFrom: 1) == target)
                }
                let wrong = try await cluster.send(
                    .post, "/v1/groups/kv-1/transfer", to: 1, body: Array(#"{"to":9}"#.utf8))
                #expect(wrong.status == 404 && wrong["error.code"] == "not_found", "\(wrong.text)")
                #expect(try await cluster.put("after", "1", to: 2).status == 200)
            }
        }

        @Test("end with 0 on SIGTERM and keep everything for the next start")
        func restart() async throws {
            try await TestCluster.with { cluster in
                for number in 0..<50 {
                    #expect(
                        try await cluster.put("k\(number)", "v\(number)", to: number % 3 + 1).status
                            == 200)
                }
                for id in 1...3 {
                    // A node that needs ten seconds ends itself with 70.
                    #expect(try await cluster.terminate(id) == 0)
                }
                for id in 1...3 { try await cluster.start(id) }
                try await cluster.waitUntilReady()
                for number in 0..<50 {
                    #expect(
                        try await cluster.get("k\(number)", from: number % 3 + 1).text
                            == "v\(number)")
                }
                try await cluster.waitForEqualDigests()
            }
        }

        @Test("a client of a surviving node gets its answer when the leader dies, and counts once")
        func forwardedWrites() async throws {
            try await waitFor("an election within the timeout of the Redis port") {
                try await writeWhileLeaderDies()
            }
        }

        /// Returns false if the port has used up its two seconds, after which it must answer with an error.
        private func writeWhileLeaderDies() async throws -> Bool {
            var isInTime = true
            try await TestCluster.with(groups: 1, flags: RedisProcessTests.redis) { cluster in
                #expect(try await cluster.put("k", "v", to: 1).status == 200)
                let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                let survivor = leader % 3 + 1
                try await cluster.waitUntilHealthy()
                let socket = try RawSocket(port: try await cluster.redisPort(survivor))
                let increment = RedisProcessTests.command("INCR", "n")
                #expect(RedisProcessTests.ask(socket, increment) == Array(":1\r\n".utf8))
                // The writes reach the leader's socket, and are never answered.
                try cluster.process(leader).send(signal: SIGSTOP)
                let sent = ContinuousClock.now
                socket.write(increment)
                async let other = cluster.post(
                    "/v1/kv/m/increment", "", to: survivor, query: TestCluster.longQuery)
                try await Task.sleep(for: .milliseconds(200))
                try cluster.kill9(leader)
                #expect(try await other["value"] == "1")
                let answer = String(decoding: RedisProcessTests.ask(socket, []), as: UTF8.self)
                isInTime = !answer.hasPrefix("-") || sent.duration(to: .now) < .milliseconds(1_800)
                if isInTime { #expect(answer == ":2\r\n") }
            }
            return isInTime
        }

        @Test(
            "without a quorum writes end in 503 or 504 by their deadline, and none is acknowledged")
        func noQuorum() async throws {
            try await TestCluster.with(started: [1]) { cluster in
                // If all writes had the same deadline, this one would fail before the others.
                async let waiting = cluster.put("late", "v", to: 1, query: "?timeout_ms=600000")
                try await waitFor("a write that ends before the default timeout") {
                    let sent = ContinuousClock.now
                    let put = try await cluster.put("k", "v", to: 1, query: "?timeout_ms=700")
                    #expect([503, 504].contains(put.status), "\(put.status) \(put.text)")
                    return sent.duration(to: .now) < .seconds(3)
                }
                let read = try await cluster.get("k", from: 1, query: "?timeout_ms=500")
                #expect(read.status == 503)
                #expect(read["error.code"] == "unavailable")
                #expect(
                    try await cluster.get("k", from: 1, query: "?consistency=local").status == 404)
                #expect(try await cluster.send(.get, "/healthz", to: 1).status == 200)
                #expect(try await cluster.send(.get, "/readyz", to: 1).status == 503)
                #expect(try await cluster.send(.get, "/v1/health", to: 1)["status"] == "critical")
                try await cluster.start(all: [2, 3])
                #expect(try await waiting.status == 200)
            }
        }
    }
}
