import Foundation
import KraftClient
import KraftHTTPClient
import KraftTLS
import Synchronization
import Testing

extension TestCluster {
    /// A cluster with automatic placement and ports that stay the same. No node is started.
    fileprivate static func unstarted(_ body: (TestCluster, TestCertificates) async throws -> Void)
        async throws
    {
        let cluster = TestCluster(
            "test", nodes: 3, groups: 2, flags: [], fixesPorts: true, errors: .memory,
            try Remains("kraft-test"))
        defer { cluster.remains.end() }
        try await body(cluster, try TestCertificates(in: cluster.directory + "/certs"))
    }

    fileprivate func ask(_ path: String, _ id: Int, _ credentials: ClientCredentials) async throws
        -> Answer
    {
        try await HTTPClient.shared.send(
            HTTPClientRequest(.get, try url(id) + path, credentials: credentials),
            timeout: HangLimit.step)
    }

    fileprivate func waitFor(
        _ path: String, toSay text: String, on ids: [Int], _ credentials: ClientCredentials
    ) async throws {
        for id in ids {
            try await KraftHarness.waitFor("node \(id) to say \(text)") {
                (try? await ask(path, id, credentials).text.contains(text)) ?? false
            }
        }
    }
}

/// Increments keys, with a client that can be replaced meanwhile.
private final class Counting: Sendable {
    private let client: Mutex<KeyValueClient?>

    init(_ client: KeyValueClient) { self.client = Mutex(client) }

    /// Nil ends the load.
    func use(_ next: KeyValueClient?) { client.withLock { $0 = next } }

    func count(_ key: String) async throws -> Int {
        var count = 0
        while let client = client.withLock({ $0 }) {
            count += 1
            // A lost or repeated increment shows in the next one.
            try #require(try await client.increment(key) == count)
        }
        return count
    }
}

extension ProcessTests {
    @Suite struct Security {
        @Test func `real clients reach three secured nodes, and nobody else does`() async throws {
            try await TestCluster.unstarted { cluster, files in
                for id in 1...3 {
                    try cluster.launch(id, arguments: cluster.arguments(id) + files.flags(id))
                }
                let admin = ClientCredentials(tls: try files.client(), token: try files.adminToken)
                try await cluster.waitFor(
                    "/v1/health", toSay: #""status":"healthy""#, on: [1, 2, 3], admin)
                func node(_ line: String) async throws -> String {
                    let result = try await shell(
                        "KRAFT_TOKEN=\(try files.adminToken) '\(NodeProcess.executable)' \(line) --tls-ca '\(files["ca.pem"])'"
                    )
                    #expect(result.status == 0, "\(result.text)")
                    return result.text.trimmingCharacters(in: .newlines)
                }
                let first = "--url \(try cluster.url(1)) --timeout 30000"
                let token = try await node("token create app --role write --prefix in \(first)")
                let lasting = try await node("token create other --role write \(first)")
                func curl(_ flags: String, _ path: String, on id: Int = 2) async throws -> String {
                    let url = "https://127.0.0.1:\(try cluster.httpPort(id))\(path)"
                    return try await shell(
                        "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' \(flags) '\(url)'"
                    ).text
                }
                let trust = "--cacert '\(files["ca.pem"])'"
                let bearer = "\(trust) -H 'Authorization: Bearer \(token)'"
                #expect(try await curl("\(bearer) -X PUT -d 7", "/v1/kv/in") == "200")
                #expect(
                    try await [
                        curl(bearer, "/v1/kv/out"), curl(trust, "/v1/kv/in"), curl("", "/healthz"),
                    ] == ["403", "401", "000"])
                await #expect(throws: HTTPClientError.self) {
                    try await cluster.send(.get, "/healthz", to: 1)
                }
                let redis = "redis-cli --tls \(trust) -p \(try cluster.port("redis", of: 3))"
                #expect(try await shell("\(redis) get in").text.contains("NOAUTH"))
                #expect(
                    try await shell("\(redis) --no-auth-warning -a \(token) get in").text == "7\n")
                _ = try await node(
                    "backup --node \(try cluster.url(2)) --to '\(cluster.directory)/backup'")
                try await checkPeerPort(cluster, files)

                // The connection stays open, and asks five times a second.
                let open = try NodeProcess(
                    ["-c", "exec \(redis) --no-auth-warning -a \(token) -r 3000 -i 0.2 get in"],
                    of: "/bin/sh")
                defer { open.destroy() }
                _ = try await open.line(startingWith: "7")
                _ = try await node("token revoke \(token) \(first)")
                _ = try await open.line(startingWith: "NOAUTH")
                #expect(try await curl(bearer, "/v1/kv/in", on: 3) == "401")

                // Alone, and after a restart, a node waits for the tokens, and then serves reads with those it knew.
                for id in [1, 2] { try cluster.kill9(id) }
                #expect(try await cluster.terminate(3) == 0)
                try await cluster.start(3, arguments: cluster.arguments(3) + files.flags(3))
                #expect(
                    try await curl("\(trust) -H 'api-key: \(lasting)'", "/v1/health", on: 3)
                        == "503")
                let known = ClientCredentials(tls: admin.tls, token: lasting)
                try await cluster.waitFor("/v1/health", toSay: "takes no writes", on: [3], known)
                #expect(try await curl(bearer, "/v1/health", on: 3) == "503")
                #expect(
                    try await shell("\(redis) --no-auth-warning -a \(lasting) set in 8").text
                        .contains("LOADING"))
            }
        }

        @Test func `a node that has lost its tokens serves nothing, unless that is meant`()
            async throws
        {
            try await TestCluster.unstarted { cluster, files in
                let file = ["--admin-token-file", files["admin-token"]]
                let admin = ClientCredentials(tls: nil, token: try files.adminToken)
                for id in 1...3 { try cluster.launch(id, arguments: cluster.arguments(id) + file) }
                try await cluster.waitFor("/readyz", toSay: #""ready""#, on: [1, 2, 3], admin)
                #expect(try await cluster.terminate(3) == 0)
                let folder = try #require(
                    cluster.arguments(3).drop { $0 != "--data-dir" }.dropFirst().first)
                for witness in ["this node has required tokens", "requires tokens"] {
                    let ended = try await TestCluster.command(cluster.arguments(3))
                    #expect(ended.status == 64 && ended.errors.contains(witness), "\(ended)")
                    try? FileManager.default.removeItem(atPath: "\(folder)/tokens-required")
                }
                try await cluster.start(3, arguments: cluster.arguments(3) + ["--auth-off"])
                try await cluster.waitFor(
                    "/v1/health", toSay: "node 3 serves all data without tokens", on: [1, 2], admin)
                try await cluster.waitFor("/v1/health", toSay: "requires tokens", on: [3], admin)
            }
        }

        private func checkPeerPort(_ cluster: TestCluster, _ files: TestCertificates) async throws {
            let other = try TestCertificates(in: cluster.directory + "/other")
            try await files.issue("client", "extendedKeyUsage=clientAuth\n")
            try await files.issue("old", days: -1, "subjectAltName=URI:kraft://node\n")
            // In TLS 1.2 a client learns within the handshake whether it is accepted.
            func connects(as name: String?, _ version: String = "-tls1_2") async throws -> Bool {
                let own = name.map { "-cert '\($0).pem' -key '\($0)-key.pem'" } ?? ""
                return try await shell(
                    "openssl s_client -connect \(cluster.peerAddress(1)) \(own) \(version)"
                ).status == 0
            }
            #expect(try await connects(as: files["node-2"]))
            for (name, version, reason) in [
                (nil, "-tls1_2", "did not return a certificate"),
                (other["node-2"], "-tls1_2", "local issuer"),
                (files["old"], "-tls1_2", "has expired"),
                (files["client"], "-tls1_2", "isn't that of a node"),
                (files["node-2"], "-tls1_1 -cipher DEFAULT@SECLEVEL=0", "unsupported protocol"),
            ] {
                // The log takes five reasons in ten seconds, and the nodes' own start may have used one.
                try await waitFor("a log line with '\(reason)'") {
                    #expect(try await !connects(as: name, version), "\(reason)")
                    return try cluster.process(1).errors.contains(reason)
                }
            }
        }

        @Test
        func `a cluster under load is secured and gets another CA, and no client sees an error`()
            async throws
        {
            try await TestCluster.unstarted { cluster, files in
                let next = try TestCertificates(in: cluster.directory + "/next")
                let both = try files.text("ca.pem") + next.text("ca.pem")
                try next.write(both, to: "both.pem")
                let admin = ClientCredentials(
                    tls: try .client(authorities: next["both.pem"]), token: try files.adminToken)
                try await cluster.start(all: [1, 2, 3])
                try await cluster.waitUntilReady()
                let hosts = try (1...3).map { "127.0.0.1:\(try cluster.httpPort($0))" }
                let load = Counting(
                    try KeyValueClient(nodes: hosts, requestTimeout: HangLimit.step))
                let writers = ["a", "b", "c", "d"].map { key in Task { try await load.count(key) } }
                defer { load.use(nil) }
                func restart(_ id: Int, _ flags: [String], isLast: Bool) async throws {
                    #expect(try await cluster.terminate(id) == 0)
                    try await cluster.start(
                        id, arguments: cluster.arguments(id) + files.flags(id) + flags)
                    try await cluster.waitFor("/readyz", toSay: #""ready""#, on: [id], admin)
                    // Until the last node of a round has restarted, the others have other settings.
                    let text = isLast ? #""status":"healthy""# : "and this node"
                    try await cluster.waitFor("/v1/health", toSay: text, on: [id], admin)
                }
                for id in [2, 1, 3] {
                    try await restart(
                        id, ["--tls-optional", "peer,http,redis", "--auth-optional"],
                        isLast: id == 3)
                }
                let made = try await HTTPClient.shared.send(
                    HTTPClientRequest(
                        .post, try cluster.url(1) + "/v1/tokens\(TestCluster.longQuery)",
                        body: .bytes(Array(#"{"name":"load","role":"write"}"#.utf8)),
                        credentials: admin),
                    timeout: HangLimit.step)
                let secured = try KeyValueClient(
                    nodes: hosts, tls: admin.tls, token: made["token"],
                    requestTimeout: HangLimit.step
                )
                load.use(secured)
                for id in 1...3 { try await restart(id, [], isLast: id == 3) }

                func change(_ body: () throws -> Void) async throws {
                    func reloads() throws -> [Int] {
                        try (1...3).map {
                            try cluster.process($0).errors.ranges(of: "were reloaded").count
                        }
                    }
                    let before = try reloads()
                    try body()
                    try await waitFor("a reload") {
                        try zip(reloads(), before).allSatisfy { $0 > $1 }
                    }
                }
                try await change { try files.write(both, to: "ca.pem") }
                try await change {
                    for name in (1...3).flatMap({ ["node-\($0).pem", "node-\($0)-key.pem"] }) {
                        try files.write(next.text(name), to: name)
                    }
                }
                try await change { try files.write(next.text("ca.pem"), to: "ca.pem") }
                try await waitFor("a link to repeat its handshake") {
                    try (1...3).contains {
                        try cluster.process($0).errors.contains("current certificate")
                    }
                }
                // The others haven't been restarted, and must accept it with what they have reloaded.
                try await restart(1, [], isLast: true)
                try await cluster.waitFor(
                    "/readyz", toSay: "ready", on: [2, 3], ClientCredentials(tls: try next.client())
                )
                load.use(nil)
                var (total, stored) = (0, 0)
                for writer in writers { total += try await writer.value }
                for key in ["a", "b", "c", "d"] {
                    stored += Int(try await secured.get(key)?.text ?? "0") ?? 0
                }
                #expect(total > 0 && stored == total)
                print(
                    "summary: secured under load, with another CA: \(total) writes, no error, none lost"
                )
            }
        }
    }
}
