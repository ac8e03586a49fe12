import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftKeyValueService
@testable import KraftServer

private func found(_ line: String) throws(HTTPFault) -> (route: HTTPRoute, request: ServerRequest) {
    let parts = line.split(separator: " ")
    return try TestRoutes.request(String(parts[0]), parts[1])
}

private func work(_ line: String) throws(HTTPFault) -> KeyRequest? {
    try TestRoutes.call(try found(line))?.work
}

/// 200 if the request gets as far as the node.
private func status(_ line: String) async -> Int {
    do {
        let (route, request) = try found(line)
        if route === KeyAction.strayRoute { return try await route.answer(request).status }
        if request.path.hasPrefix("/v1/groups/") { _ = try request.group() }
        _ = try work(line)
        return 200
    } catch {
        return (error as? HTTPFault)?.status ?? 0
    }
}

@Suite("Paths and methods")
struct EndpointTests {
    @Test("keys are percent-encoded bytes of one segment")
    func keys() throws {
        func key(_ bytes: some Sequence<UInt8>) throws -> KeyValueStore.Key {
            try #require(KeyValueStore.Key(Array(bytes)))
        }
        #expect(try work("GET /v1/kv/a") == .read(key("a".utf8), .linearizable))
        #expect(try work("PUT /v1/kv/a%2Fb") == .write(.put(key("a/b".utf8), value: [])))
        #expect(try work("DELETE /v1/kv/%00%ff") == .write(.delete(key([0, 255]))))
        #expect(
            try work("POST /v1/kv/append/append") == .write(.append(key("append".utf8), value: [])))
        #expect(try work("POST /v1/kv/n/increment") == .write(.increment(key("n".utf8), by: 1)))
        #expect(try work("GET /v1/kv/a+b") == .read(key("a+b".utf8), .linearizable))
    }

    @Test(
        "bad keys are bad requests",
        arguments: [
            "GET /v1/kv/", "GET /v1/kv/a/b", "PUT /v1/kv/a/", "GET /v1/kv/%2", "GET /v1/kv/%zz",
            "GET /v1/kv/sch\u{F6}n",
        ])
    func badKeys(request: String) async {
        #expect(await status(request) == 400)
    }

    @Test("a key may have 4,096 bytes and no more")
    func keyLength() async {
        let key = String(repeating: "%61", count: 4_096)
        #expect(await status("GET /v1/kv/\(key)") == 200)
        #expect(await status("GET /v1/kv/\(key)a") == 400)
    }

    @Test("the documented paths are known")
    func built() async throws {
        let lines = [
            "GET /v1/cluster/info", "GET /v1/cluster/members", "GET /v1/cluster/sharding",
            "GET /v1/groups", "GET /v1/groups/kv-0", "POST /v1/groups/kv-0/transfer",
            "GET /v1/health", "POST /v1/groups/kv-0/members", "POST /v1/groups/kv-0/step-down",
            "POST /v1/groups/kv-0/elect", "POST /v1/groups/kv-0/snapshot",
            "POST /v1/groups/kv-0/split", "POST /v1/groups/kv-0/merge", "POST /v1/groups/kv-0/move",
            "GET /v1/plans", "GET /v1/plans/kv-0@1.2", "GET /v1/plans/kv-0%401.2",
            "GET /v1/plans/7", "DELETE /v1/plans/7", "POST /v1/cluster/join",
            "POST /v1/cluster/leave", "POST /v1/cluster/maintenance", "POST /v1/cluster/rebalance",
            "POST /v1/groups/kv-0/replication", "DELETE /v1/groups/kv-0/replication",
            "GET /v1/cluster/migrations", "POST /v1/cluster/migrations",
            "DELETE /v1/cluster/migrations/3", "GET /v1/cluster/policy", "POST /v1/cluster/policy",
            "GET /healthz", "GET /readyz", "GET /metrics",
        ]
        for line in lines { #expect(await status(line) == 200, "\(line)") }
        #expect(try found("GET /v1/plans/kv-0%401.2").request.text(at: 0) == "kv-0@1.2")
        #expect(try found("POST /v1/groups/kv-0/split").request.group() == GroupName("kv-0"))
    }

    @Test(
        "unknown paths are not found",
        arguments: [
            "GET /v1", "GET /v2/kv/a", "GET /favicon.ico", "GET /v1/cluster", "GET /v1/cluster/x",
            "GET /v1/groups/a/b", "GET /healthz/x", "GET //v1/kv/a", "POST /v1/sessions/7",
        ])
    func unknown(request: String) async {
        #expect(await status(request) == 404)
    }

    @Test(
        "a method that the path doesn't have is a bad request",
        arguments: [
            "POST /v1/kv/a", "PATCH /v1/kv/a", "GET /v1/kv/a/append",
            "PUT /v1/groups",
            "POST /healthz", "GET /v1/groups/a/transfer", "POST /v1/cluster/info",
            "GET /v1/groups/a/snapshot",
        ])
    func wrongMethod(request: String) async {
        #expect(await status(request) == 400)
    }

    @Test(
        "hostile group names are bad requests",
        arguments: [
            "..", ".", "a%2Fb", "a%00", "%20", "a%0Ab", "%F0%9F%92%A9", "%ff", "a%22b",
            String(repeating: "a", count: 129), "",
        ])
    func hostileNames(name: String) async {
        #expect(await status("GET /v1/groups/\(name)") == 400)
        #expect(await status("POST /v1/groups/\(name)/transfer") == 400)
    }
}

@Suite("Query parameters")
struct QueryParametersTests {
    private func parameters(_ query: Substring) throws -> QueryParameters {
        try QueryParameters(query, known: ["by", "if_version"])
    }

    @Test("are read by name")
    func read() throws {
        let found = try parameters("by=%2D5&if_version=0&timeout_ms=250")
        #expect(try found.signed("by") == -5)
        #expect(try found.unsigned("if_version") == 0)
        #expect(try found.timeout() == .milliseconds(250))
        #expect(try parameters("").timeout() == .seconds(5))
        #expect(try parameters("").signed("by") == nil)
        #expect(try parameters("by=+5").signed("by") == 5)
    }

    @Test(
        "are refused when misspelt, doubled or broken",
        arguments: ["ifversion=0", "by=1&by=2", "by=%", "by=%ff", "=1"])
    func refused(query: String) {
        #expect(throws: HTTPFault.self) { try parameters(query[...]) }
    }

    @Test(
        "have bounds",
        arguments: ["0", "-1", "600001", "", "1s", "99999999999999999999"])
    func timeouts(text: String) throws {
        let found = try parameters("timeout_ms=\(text)")
        #expect(throws: HTTPFault.self) { try found.timeout() }
    }

    @Test("numbers name their field when they are none")
    func numbers() throws {
        let found = try parameters("by=9223372036854775808&if_version=-1")
        #expect(throws: HTTPFault.badRequest("by: must be a signed 64-bit decimal number")) {
            try found.signed("by")
        }
        #expect(throws: HTTPFault.badRequest("if_version: must be a whole number from 0 on")) {
            try found.unsigned("if_version")
        }
    }
}
