import ArgumentParser
import KraftHTTPClient
import KraftHarness
import Testing

@testable import kraft_node

@Suite(.hangLimit) struct TokenDestinationTests {
    @Test func `beyond loopback a token travels unencrypted only after a scheme says so`() throws {
        let access = try CredentialOptions.parse(["--token", "secret"])
        for url in ["a.example", "127.0.0.1:1,192.0.2.1:1", "127.a.example:1", "a.example/kraft"] {
            #expect(throws: ValidationError.self, "\(url)") {
                try access.nodes(NodeList(argument: url))
            }
        }
        let allowed = "127.0.0.2:1,localhost,[::1]:1,http://a.example:1,https://a.example"
        let nodes = try access.nodes(NodeList(argument: allowed))
        #expect(nodes.map { $0.credentials.token } == Array(repeating: "secret", count: 5))
        #expect(try CredentialOptions.parse([]).nodes(NodeList(argument: "a.example")).count == 1)
    }

    @Test func `an announced address gets the token only if it was given, or with a CA`() throws {
        let remains = try Remains("kraft-destinations")
        defer { remains.end() }
        let files = try TestCertificates(in: remains.folder + "/certs", nodes: "1")
        func node(_ address: String, _ flags: [String]) throws -> NodeClient.Node? {
            let access = try CredentialOptions.parse(flags)
            let given = try access.nodes(NodeList(argument: "127.0.0.1:1,https://a.example"))
            return try access.node(announcedAt: address, inCluster: "kraft", given: given)
        }
        let token = ["--token", "secret"]
        #expect(try node("127.0.0.1:1", token)?.credentials.token == "secret")
        #expect(try node("127.0.0.1:2", token)?.url == nil)
        #expect(try node("127.0.0.1:2", [])?.url == "http://127.0.0.1:2")
        let proven = try node("127.0.0.1:2", token + ["--tls-ca", files["ca.pem"]])?.credentials
        #expect(proven?.token == "secret" && proven?.tls != nil)
    }
}

extension ProcessTests {
    @Suite struct TokenDestinations {
        @Test func `a backup and a restore with a token need only one address`() async throws {
            let remains = try Remains("kraft-destinations")
            defer { remains.end() }
            let files = try TestCertificates(in: remains.folder + "/certs", nodes: "1")
            try await TestCluster.with(
                nodes: 3, groups: 3, flags: ["--admin-token-file", files["admin-token"]]
            ) { cluster in
                let access = "--url \(try cluster.url(1)) --token \(try files.adminToken)"
                let folder = remains.folder + "/backup"
                var text = ""
                for line in [
                    "kv put greeting hello", "backup --to '\(folder)'", "kv delete greeting",
                    "restore --from '\(folder)'", "kv get greeting",
                ] {
                    let result = try await shell(
                        "'\(NodeProcess.executable)' \(line) \(access) --timeout 60s")
                    try #require(result.status == 0, "\(line): \(result.text)")
                    text = result.text
                }
                #expect(text.contains("hello"))
            }
        }
    }
}
