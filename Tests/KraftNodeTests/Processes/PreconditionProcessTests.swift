import KraftEngineTypes
import KraftHTTPClient
import Testing

extension Answer {
    fileprivate var tag: String? { headers.first(name: "ETag") }
}

extension ProcessTests {
    @Suite("Preconditions on real nodes")
    struct PreconditionProcessTests {
        @Test("they hold on the node with the key, through another one, and in sessions")
        func everyPath() async throws {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1) { cluster in
                try await cluster.start(2)
                try await cluster.waitUntilReady()
                for id in 1...2 {
                    try await check(cluster, through: id)
                }
            }
        }

        private func check(_ cluster: TestCluster, through id: Int) async throws {
            func send(
                _ method: HTTPMethod, _ action: String = "", _ headers: (String, String)...
            ) async throws -> Answer {
                try await cluster.send(
                    method, "/v1/kv/k\(id)\(action)", to: id, body: method == .put ? [0x31] : nil,
                    headers: headers)
            }
            #expect(try await send(.put, "", ("If-Match", "*")).status == 412)
            let first = try await send(.put, "", ("If-None-Match", "*"))
            let tag = try #require(first.tag)
            #expect(tag == "\"\(first["version"] ?? "")\"")
            #expect((first.headers.first(name: "Kraft-Forwarded") != nil) == (id == 2))
            let second = try await send(.put, "", ("If-None-Match", "*"))
            #expect(second.status == 412 && second["error.code"] == "conflict")
            #expect(second["error.version"] == first["version"] && second["error.group"] == "kv-0")

            #expect(try await send(.get).tag == tag)
            let cached = try await send(.get, "", ("If-None-Match", tag))
            #expect(cached.status == 304 && cached.tag == tag)
            #expect(cached.headers.first(name: "Content-Length") == nil)

            // A retry gets the first answer, although the condition no longer holds.
            let session = try #require(
                try await cluster.send(.post, "/v1/sessions", to: id)["session"])
            for (sequence, status) in [("1", 200), ("1", 200), ("2", 412), ("2", 412)] {
                let answer = try await send(
                    .post, "/increment", ("If-Match", tag), ("Kraft-Session", session),
                    ("Kraft-Sequence", sequence))
                #expect(answer.status == status, "\(answer.text)")
            }
            #expect(try await send(.delete, "", ("If-Match", tag)).status == 412)
            #expect(try await send(.get).text == "2")
            #expect(try await send(.delete, "", ("If-Match", "*"))["existed"] != nil)
            #expect(try await send(.get).status == 404)
        }

        @Test("they all work while a founder has never started")
        func lagging() async throws {
            try await TestCluster.with(groups: 1, started: [1, 2]) { cluster in
                func put(_ header: String) async throws -> Answer {
                    try await cluster.send(
                        .put, "/v1/kv/k", to: 1, body: [1], headers: [(header, "*")])
                }
                #expect(try await put("If-None-Match").status == 200)
                #expect(try await put("If-None-Match").status == 412)
                let replaced = try await put("If-Match")
                #expect(replaced.status == 200, "\(replaced.text)")
            }
        }
    }
}
