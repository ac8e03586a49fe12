import Foundation
import Testing

@testable import KraftKeyValueService
@testable import KraftServer
@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes: scans and keys that expire")
    struct ScanProcessTests {
        private struct Page {
            var keys: [String]
            var next: String?
        }

        /// A page of a scan, asked for until it is there.
        private static func page(
            _ cluster: TestCluster, from start: String, _ query: String, node: Int
        ) async throws -> Page {
            let start = PercentCoding.encode(start.utf8)
            return try await eventually("a page from '\(start)'") {
                let answer = try await cluster.send(
                    .get, "/v1/kv?start=\(start)&\(query)&timeout_ms=2000", to: node)
                guard answer.status == 200 else { return nil }
                let json = try JSONSerialization.jsonObject(with: Data(answer.body))
                guard let object = json as? [String: Any],
                    let items = object["items"] as? [[String: Any]]
                else { return nil }
                return Page(
                    keys: items.compactMap { $0["key"] as? String }, next: object["next"] as? String
                )
            }
        }

        @Test("a scan goes over all groups while a leader is killed", arguments: ["hash", "range"])
        func leaderKilled(router: String) async throws {
            try await TestCluster.with(
                flags: RedisProcessTests.redis + ["--router", router]
            ) { cluster in
                var expected: [String] = []
                for number in 0..<300 {
                    let key = "\(["a", "m", "z"][number % 3])/\(number)"
                    #expect(
                        try await cluster.put(key, "\(number)", to: number % 3 + 1).status == 200)
                    expected.append(key)
                }
                expected.sort()
                let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                let node = leader % 3 + 1
                let socket = try RawSocket(port: try await cluster.redisPort(node))

                var found: [String] = []
                var next: String? = ""
                var cursor = "0"
                var scanned: Set<String> = []
                var isOver = false
                var rounds = 0
                while next != nil || !isOver {
                    rounds += 1
                    try #require(rounds < 2_000, "neither scan may go on for ever")
                    if let start = next {
                        let page = try await ScanProcessTests.page(
                            cluster, from: start, "limit=25", node: node)
                        #expect(page.keys.count == 25 || page.next == nil)
                        found += page.keys
                        next = page.next
                    }
                    if !isOver {
                        let answer = String(
                            decoding: RedisProcessTests.ask(
                                socket, RedisProcessTests.command("SCAN", cursor, "COUNT", "7")),
                            as: UTF8.self)
                        if answer.hasPrefix("*2") {
                            let lines = answer.components(separatedBy: "\r\n")
                            let strings = lines.indices.dropFirst().filter {
                                lines[$0 - 1].hasPrefix("$")
                            }.map { lines[$0] }
                            cursor = strings.first ?? "0"
                            scanned.formUnion(strings.dropFirst())
                            isOver = cursor == "0"
                        }
                    }
                    if rounds == 5 { try cluster.kill9(leader) }
                }
                #expect(found == expected, "each key once, in order")
                #expect(scanned == Set(expected))
                let some = try await ScanProcessTests.page(
                    cluster, from: "", "prefix=m%2F1&limit=10000", node: node)
                #expect(some.keys == expected.filter { $0.hasPrefix("m/1") })
                #expect(some.next == nil)
            }
        }

        @Test("a node without groups scans those of the others")
        func elsewhere() async throws {
            try await TestCluster.with(nodes: 4, founders: 3, flags: RedisProcessTests.redis) {
                cluster in
                for key in ["b", "a", "c"] { _ = try await cluster.put(key, key, to: 1) }
                try await cluster.start(4)
                _ = try await eventually("node 4 to know the groups") {
                    try await cluster.get("a", from: 4).status == 200 ? true : nil
                }
                let page = try await ScanProcessTests.page(cluster, from: "", "limit=2", node: 4)
                #expect(page.keys == ["a", "b"] && page.next == "c")
                let socket = try RawSocket(port: try await cluster.redisPort(4))
                func ask(_ words: String...) -> String {
                    String(
                        decoding: RedisProcessTests.ask(socket, RedisProcessTests.command(words)),
                        as: UTF8.self)
                }
                // Its HTTP port passes requests on before the node has learned the routing.
                _ = try await eventually("node 4 to know the routing") {
                    ask("DBSIZE") == ":3\r\n" ? true : nil
                }
                #expect(ask("KEYS", "[bc]").hasPrefix("*2\r\n"))
                #expect(ask("SCAN", "0", "COUNT", "100").hasPrefix("*2\r\n$1\r\n0\r\n*3\r\n"))
                #expect(ask("FLUSHDB") == "+OK\r\n")
                #expect(try await cluster.get("a", from: 2).status == 404)
            }
        }

        @Test("a key expires for HTTP and Redis on all nodes, and not too early")
        func expiry() async throws {
            try await TestCluster.with(flags: RedisProcessTests.redis) { cluster in
                let span = Duration.milliseconds(400)
                for (writer, key) in [(1, "http"), (2, "redis")] {
                    let socket = try RawSocket(port: try await cluster.redisPort(writer))
                    let start = ContinuousClock.now
                    if key == "http" {
                        let answer = try await cluster.put(
                            key, "v", to: writer, query: "?ttl_ms=400")
                        #expect(answer.status == 200)
                    } else {
                        let answer = RedisProcessTests.ask(
                            socket, RedisProcessTests.command("SET", key, "v", "PX", "400"))
                        #expect(answer == Array("+OK\r\n".utf8))
                    }
                    // It has about its span left, or is gone. Without an end, the answer would be -1.
                    let rest = RedisProcessTests.ask(socket, RedisProcessTests.command("PTTL", key))
                    let milliseconds = try #require(
                        Int(String(decoding: rest.dropFirst().dropLast(2), as: UTF8.self)))
                    #expect(milliseconds != -1 && milliseconds < 1_000)
                    for node in 1...3 {
                        _ = try await eventually("\(key) to be gone on node \(node)") {
                            let status = try await cluster.get(key, from: node).status
                            // The nodes' clocks agree to a few milliseconds.
                            let isEarly = ContinuousClock.now - start < span - .milliseconds(20)
                            if isEarly, status == 404 {
                                throw NodeProcess.Problem(description: key)
                            }
                            return status == 404 ? true : nil
                        }
                    }
                    let left = RedisProcessTests.ask(
                        socket, RedisProcessTests.command("PTTL", key))
                    #expect(left == Array(":-2\r\n".utf8))
                    #expect(
                        try await cluster.put(key, "v", to: writer, query: "?if_version=0").status
                            == 200)
                }
                // Nobody asks for these, and still they go, on every node at the same index.
                for key in 0..<50 {
                    _ = try await cluster.put("k\(key)", "v", to: 1, query: "?ttl_ms=100")
                }
                _ = try await eventually("the memory to be given back") {
                    let sharding = try await cluster.send(.get, "/v1/cluster/sharding", to: 1)
                    let json = try JSONSerialization.jsonObject(with: Data(sharding.body))
                    let groups = (json as? [String: Any])?["groups"] as? [[String: Any]] ?? []
                    let count = groups.compactMap { $0["keys"] as? Int }.reduce(0, +)
                    return groups.count == cluster.groups && count == 2 ? true : nil
                }
                try await cluster.waitForEqualDigests()
            }
        }
    }
}
