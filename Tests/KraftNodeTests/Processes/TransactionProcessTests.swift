import Foundation
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite struct TransactionProcessTests {
        private func put(_ key: String, _ value: String) -> String {
            #"{"put":{"key":"\#(key)","value":"\#(value)"}}"#
        }

        private func transact(
            _ cluster: TestCluster, _ writes: [String], require conditions: [String] = [],
            to node: Int, query: String = TestCluster.longQuery
        ) async throws -> Answer {
            let body =
                #"{"conditions":[\#(conditions.joined(separator: ","))],"#
                + #""writes":[\#(writes.joined(separator: ","))]}"#
            return try await cluster.post("/v1/txn\(query)", body, to: node)
        }

        @Test func `keys of several groups change together, or none does`() async throws {
            try await TestCluster.with(groups: 8) { cluster in
                let keys = (0..<12).map { "k\($0)" }
                for round in 0..<9 {
                    let answer = try await transact(
                        cluster, keys.map { put($0, "r\(round)") }, to: 1 + round % 3)
                    #expect(answer.status == 200, "\(answer.text)")
                    #expect(answer.text.contains(#""committed":true"#))
                    // Every node knows at once.
                    for (place, key) in keys.enumerated() {
                        let got = try await cluster.get(key, from: 1 + (place + round) % 3)
                        #expect(got.text == "r\(round)")
                    }
                }
                let version = try #require(
                    try await cluster.get("k0", from: 1).headers.first(name: "Kraft-Version"))
                let condition = #"{"key":"k0","version":\#(version)}"#
                let missing = #"{"key":"none","version":0}"#
                let done = try await transact(
                    cluster, keys.map { put($0, "new") }, require: [condition, missing], to: 2)
                #expect(done.status == 200, "\(done.text)")
                let refused = try await transact(
                    cluster, keys.map { put($0, "wrong") }, require: [missing, condition], to: 3)
                #expect(refused.status == 409 && refused["error.code"] == "conflict")
                #expect(refused.text.contains("conditions[1]"), "\(refused.text)")
                let text = try await transact(
                    cluster, keys.map { put($0, "wrong") } + [#"{"increment":{"key":"k3"}}"#],
                    to: 1)
                #expect(text.status == 409 && text.text.contains("writes[12]"), "\(text.text)")
                for key in keys {
                    #expect(try await cluster.get(key, from: 1).text == "new")
                    // Nothing is locked any more.
                    #expect(try await cluster.put(key, "last", to: 2).status == 200)
                }
            }
        }

        @Test func `within a session a transaction takes effect once, and has one answer`()
            async throws
        {
            try await TestCluster.with(groups: 6) { cluster in
                let session = try #require(
                    try await cluster.send(.post, "/v1/sessions", to: 1)["session"])
                /// Only for keys without a value.
                func increment(_ keys: [String], _ sequence: Int, to node: Int) async throws
                    -> Answer
                {
                    let writes = keys.map { #"{"increment":{"key":"\#($0)"}}"# }
                    let body =
                        #"{"conditions":[{"key":"\#(keys[0])","version":0}],"#
                        + #""writes":[\#(writes.joined(separator: ","))]}"#
                    return try await cluster.send(
                        .post, "/v1/txn", to: node, body: Array(body.utf8),
                        headers: [("Kraft-Session", session), ("Kraft-Sequence", "\(sequence)")])
                }
                // In one group, and in several.
                for (place, keys) in [["one"], (0..<12).map { "k\($0)" }].enumerated() {
                    let first = try await increment(keys, 2 * place + 1, to: 1)
                    #expect(first.status == 200, "\(first.text)")
                    for node in 1...3 {
                        let again = try await increment(keys, 2 * place + 1, to: node)
                        #expect(again.status == 200 && again.body == first.body, "\(again.text)")
                    }
                    let refused = try await increment(keys, 2 * place + 2, to: 2)
                    #expect(refused.status == 409, "\(refused.text)")
                    for key in keys {
                        #expect(try await cluster.get(key, from: 3).text == "1")
                        let deleted = try await cluster.send(.delete, "/v1/kv/\(key)", to: 1)
                        #expect(deleted.status == 200)
                    }
                    let again = try await increment(keys, 2 * place + 2, to: 3)
                    #expect(again.status == 409 && again.body == refused.body, "\(again.text)")
                }
            }
        }

        @Test func `a session tells a repeated transaction with a job from another one`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let session = try #require(
                    try await cluster.send(.post, "/v1/sessions", to: 1)["session"])
                for (payload, status) in [
                    (#"{"a":1,"b":2}"#, 200), (#"{"b":2,"a":1}"#, 200), (#"{"a":2,"b":1}"#, 400),
                ] {
                    let body: String =
                        #"{"writes":[{"increment":{"key":"n"}},"#
                        + #"{"enqueue":{"queue":"q","payload":\#(payload)}}]}"#
                    let answer = try await cluster.send(
                        .post, "/v1/txn", to: 1, body: Array(body.utf8),
                        headers: [("Kraft-Session", session), ("Kraft-Sequence", "1")])
                    #expect(answer.status == status, "\(answer.text)")
                }
                #expect(try await cluster.get("n", from: 1).text == "1")
            }
        }

        @Test func `bad transactions are refused by name`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let cases = [
                    (#"{}"#, "writes"), (#"{"writes":[{}]}"#, "writes[0]"),
                    (#"{"writes":[{"put":{"key":"a"}}]}"#, "writes[0].put.value"),
                    (#"{"writes":[{"put":{"key":"","value":"b"}}]}"#, "writes[0].put.key"),
                    (#"{"writes":[{"increment":{"key":"a","by":1.5}}]}"#, "writes[0].increment.by"),
                    (#"{"conditions":[{"key":"a"}]}"#, "conditions[0].version"),
                    (#"{"writes":[{"append":{"key":"a"}}]}"#, "append"),
                ]
                for (body, field) in cases {
                    let answer = try await cluster.post("/v1/txn", body, to: 1)
                    #expect(answer.status == 400 && answer.text.contains(field), "\(answer.text)")
                }
                let body = #"{"writes":[{"put":{"key":"/w==","value":"/w=="}}]}"#
                let binary = try await cluster.post("/v1/txn?encoding=base64", body, to: 1)
                #expect(binary.status == 200, "\(binary.text)")
                #expect(try await cluster.send(.get, "/v1/kv/%FF", to: 1).body == [255])
            }
        }

        @Test func `a group's share has at most 1 MiB, and others may have as much`() async throws {
            try await TestCluster.with(nodes: 1, groups: 2, flags: ["--router", "range"]) {
                cluster in
                let long = String(repeating: "v", count: 600_000)
                // The second group begins at i.
                let both = try await transact(cluster, [put("a", long), put("x", long)], to: 1)
                #expect(both.status == 200, "\(both.text)")
                for keys in [["a", "b"], ["a", "x", "y"]] {
                    let refused = try await transact(cluster, keys.map { put($0, long) }, to: 1)
                    #expect(refused.status == 413 && refused["error.code"] == "too_large")
                }
                #expect(try await cluster.get("b", from: 1).status == 404)
                #expect(try await cluster.put("a", "free", to: 1).status == 200)
            }
        }

        @Test func `a node whose wall clock is a day behind commits at the first attempt`()
            async throws
        {
            try await TestCluster.with(
                nodes: 4, founders: 3, groups: 2,
                flags: ["--router", "range"] + RedisProcessTests.redis
            ) { cluster in
                let faults = try FaultyDisk(for: cluster)
                let environment = faults.environment(4).merging(["FAULT_CLOCK_S": "-86400"]) { $1 }
                // It has no replica that could tell it the time.
                try await cluster.start(4, environment: environment)
                try await cluster.waitUntilReady([4])
                #expect(faults.count("clock", on: 4) == 1)
                func entryCount() async throws -> Int {
                    let group = try await cluster.group("kv-0", on: 1)
                    return try #require(group["applied_index"].flatMap { Int($0) })
                }
                // One entry for each decision, and at most as many that settle them. If the first attempts were
                // too late, there would be two decisions for each, and something to settle.
                let expected = 20...40
                // If a node stalls for half a second, others undo its attempts. So one round of many is enough.
                var counts: [Int] = []
                while counts.count < 20, !counts.contains(where: { expected.contains($0) }) {
                    let before = try await entryCount()
                    try await withThrowingTaskGroup(of: Void.self) { tasks in
                        for number in 0..<20 {
                            tasks.addTask {
                                let writes = [put("a\(number)", "1"), put("x\(number)", "1")]
                                let answer = try await transact(cluster, writes, to: 4)
                                #expect(answer.status == 200, "\(answer.text)")
                            }
                        }
                        try await tasks.waitForAll()
                    }
                    // Node 1 has applied them all when it answers.
                    #expect(try await cluster.get("a0", from: 1).status == 200)
                    counts.append(try await entryCount() - before)
                }
                #expect(
                    counts.contains { expected.contains($0) },
                    "\(counts) entries for 20 transactions each")

                // Redis clients learn the time by which their keys expire, as soon as the node has heard it from
                // the others.
                let socket = try RawSocket(port: try await cluster.redisPort(4))
                _ = try await eventually("the right time") {
                    let answer = RedisProcessTests.ask(socket, RedisProcessTests.command("TIME"))
                    let lines = String(decoding: answer, as: UTF8.self).split(separator: "\r\n")
                    let time = try #require(lines.count == 5 ? Double(lines[2]) : nil)
                    return abs(time - Date().timeIntervalSince1970) < 60 ? true : nil
                }
            }
        }
    }
}
