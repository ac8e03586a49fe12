import Foundation
import KraftHTTPClient
import Testing

extension ProcessTests {
    @Suite struct Refusals {
        private static let points: String = "/collections/c/points"
        private static let creation: [UInt8] = Array(
            #"{"vectors":{"size":2,"distance":"Dot"},"sparse_vectors":{"s":{}}}"#.utf8)

        private static func withCollection(
            flags: [String] = [], _ body: (TestCluster) async throws -> Void
        ) async throws {
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags) { cluster in
                let answer = try await cluster.send(
                    .put, "/collections/c?timeout=60", to: 1, body: creation)
                try #require(answer.status == 200, "\(answer.text)")
                try await body(cluster)
            }
        }

        @Test func `large bodies that are refused leave a node within its memory limit`()
            async throws
        {
            func body(_ start: String, _ part: String, _ count: Int, _ end: String) -> [UInt8] {
                Array((start + String(repeating: part, count: count) + end).utf8)
            }
            let point: String = #"{"points":[{"id":1,"vector":[1,2],"payload":{"a":"#
            let nest: String = #"{"":{"":{"":{"":{"":{"":{"":0}}}}}}},"#
            let escaped: String = "\"\(String(repeating: "\u{7F}", count: 1 << 20))\","
            let path: String = #""a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a","#
            let requests: [(HTTPMethod, String, [UInt8])] = [
                (.put, "", body("", "\n", 6 << 20, "x")),
                (.put, "", body(point + "[", escaped, 12, "0]}}]}")),
                (.put, "", body("{\"a", "\u{301}", 6 << 20, "\":1}")),
                (.post, "/query", body(#"{"query":[1,2],"using":"a"#, "\u{301}", 6 << 20, "\"}")),
                (.put, "", body(point + "[", nest, 240_000, "0]}}]}")),
                (.post, "/scroll", body(#"{"with_payload":["#, path, 250_000, "]}")),
                (.post, "/payload/delete", body(#"{"points":[1],"keys":["#, path, 250_000, "]}")),
            ]
            try await Self.withCollection(flags: ["--max-memory", "\(MemoryLimits.limit)"]) {
                cluster in
                for (index, (method, path, body)) in requests.enumerated() {
                    let answer = try await cluster.send(
                        method, Self.points + path, to: 1, body: body)
                    #expect([400, 413].contains(answer.status), "\(index): \(answer.text)")
                    try MemoryLimits.checkPeaks(cluster, "after request \(index)")
                }
            }
        }

        @Test func `what the vector service lacks is refused by name`() async throws {
            func filter(_ condition: String) -> String { #"{"filter":{"must":{\#(condition)}}}"# }
            let sparse: String = #"{"nearest":{"indices":[1],"values":[1]},"mmr":{}}"#
            let queries: [String: String] = [
                "values_count": filter(#""key":"a","values_count":{"gt":1}"#),
                "text_any": filter(#""key":"a","match":{"text_any":"b"}"#),
                "phrase": filter(#""key":"a","match":{"phrase":"b"}"#),
                "has_vector": filter(#""has_vector":"s""#),
                "lookup_from": #"{"query":1,"lookup_from":{"collection":"c"}}"#,
                "formula": #"{"query":{"formula":1}}"#, "sample": #"{"query":{"sample":"random"}}"#,
                "mmr": #"{"using":"s","query":\#(sparse)}"#,
            ]
            let half: String = #"{"vectors":{"size":2,"distance":"Dot","datatype":"float16"}}"#
            let points: String = Self.points
            let requests: [(String, HTTPMethod, String, String)] =
                queries.map { ($0.key, .post, points + "/query", $0.value) } + [
                    ("update_filter", .put, points, #"{"points":[],"update_filter":{"must":[]}}"#),
                    ("update_mode", .put, points, #"{"points":[],"update_mode":"insert_only"}"#),
                    ("datatype", .put, "/collections/d", half),
                ]
            try await Self.withCollection { cluster in
                for (name, method, path, body) in requests {
                    let answer = try await cluster.send(method, path, to: 1, body: Array(body.utf8))
                    #expect(answer.status == 501 && answer.text.contains(name), "\(answer.text)")
                }
                let posted = try await cluster.send(
                    .post, points, to: 1, body: Array(#"{"points":[]}"#.utf8))
                #expect(posted.status == 400 && posted.text.contains("use PUT"))
            }
        }

        @Test func `a collection has the replication factor of the placement policy`() async throws
        {
            try await Self.withCollection(flags: ["--placement", "automatic", "--copies", "5"]) {
                cluster in
                try await waitFor("the policy's factor") {
                    try await cluster.send(.get, "/collections/c", to: 1).text
                        .contains(#""replication_factor":5"#)
                }
                for (factor, status) in [(5, 200), (3, 501)] {
                    let answer = try await cluster.send(
                        .patch, "/collections/c", to: 1,
                        body: Array(#"{"params":{"replication_factor":\#(factor)}}"#.utf8))
                    #expect(answer.status == status, "\(answer.text)")
                }
            }
        }

        @Test(arguments: [
            ["queue", "lease", "q", "--wait-ms", "100"],
            ["lock", "l", "--wait-ms", "0", "--", "true"],
            ["lock", "l", "--wait-ms", "200", "--", "true"],
        ])
        func `a repeated request without an answer has an unknown outcome`(words: [String])
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let balancer = try LoadBalancer(to: [cluster.httpPort(1)], refusing: "POST")
                defer { balancer.stop() }
                var words: [String] = words
                words.insert(contentsOf: ["--url", balancer.url, "--detailed-exit-codes"], at: 2)
                let (status, _, errors) = try await TestCluster.command(words)
                #expect(status == 75 && errors.contains("may or may not"), "\(errors)")
            }
        }

        @Test(arguments: [
            ["status", "--\u{1B}[2J"], ["status", "\u{1B}[2J"],
            ["status", "--timeout", "\u{1B}[2J"],
        ])
        func `a wrong argument can't control the terminal`(words: [String]) async throws {
            let (status, _, errors) = try await TestCluster.command(words)
            #expect(status == 64 && errors.contains("[2J") && !errors.contains("\u{1B}"))
        }
    }
}
