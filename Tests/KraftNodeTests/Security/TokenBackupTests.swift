import Foundation
import KraftHTTPClient
import KraftHarness
import KraftMultiRaft
import KraftTokens
import Testing

@Suite(.hangLimit) struct TokenBackupTests {
    @Test func `only valid tokens are restored, and none is overwritten`() async throws {
        try await SecuredNode.with { node in
            let admin = try node.files.adminToken
            let issued = try await node.tokens.create(
                "shop", role: .write, prefixes: ["in"], lifetime: .seconds(3_600),
                timeout: .seconds(30))
            let saved = try await node.send("GET /v1/tokens/backup", as: admin).text
            #expect(saved.contains(issued.id) && !saved.contains(issued.secret))
            func restore(_ body: String) async throws -> Answer {
                try await node.send("POST /v1/tokens/restore \(body)", as: admin)
            }
            func changed(_ old: String, _ new: String) -> String {
                saved.replacingOccurrences(of: old, with: new)
            }
            #expect(try await restore(changed("write", "admin"))["added"] == "0")
            try await node.tokens.revoke(issued.id, timeout: .seconds(30))

            let faults: [(field: String, body: String)] = [
                ("id", changed(issued.id, "7")), ("name", changed("shop", "")),
                ("role", changed("write", "root")), ("prefixes", changed(#"["in"]"#, "[]")),
                ("hash", changed(#""hash":""#, #""hash":"AAAA"#)),
            ]
            for (field, body) in faults {
                let answer = try await restore(body)
                #expect(answer.status == 400 && answer.text.contains("\(field):"), "\(field)")
            }
            let expired: String = saved.replacing(
                /"expires_unix_ms":\d+/, with: #""expires_unix_ms":1"#)
            #expect(try await restore(expired)["added"] == "0")
            #expect(try await node.tokens.list().isEmpty)

            let other: String = changed(issued.id, String(repeating: "a", count: 20))
            #expect(try await restore(other)["added"] == "1")
            let again = try await node.send("GET /v1/tokens/backup", as: admin).text
            #expect(again.hasPrefix(other.prefix { $0 != "}" } + "}"))
            for what in ["GET /v1/tokens/backup", "POST /v1/tokens/restore"] {
                try await waitFor("an audit line of \(what)") {
                    node.log.all(with: what).contains { $0.contains("audit") }
                }
            }
        }
    }

    @Test func `a revoked token stays revoked, also in a cluster restored from a later backup`()
        async throws
    {
        func backup(_ node: SecuredNode) async throws -> String {
            try await node.send("GET /v1/tokens/backup", as: node.files.adminToken).text
        }
        func added(_ body: String, _ node: SecuredNode) async throws -> String? {
            let line = "POST /v1/tokens/restore?timeout_ms=30000 \(body)"
            return try await node.send(line, as: node.files.adminToken)["added"]
        }
        var (before, after) = ("", "")
        try await SecuredNode.with { node in
            _ = try await node.tokens.create("kept", role: .read, timeout: HangLimit.step)
            let leaked = try await node.tokens.create("lost", role: .read, timeout: HangLimit.step)
            before = try await backup(node)
            try await node.tokens.revoke(leaked.id, timeout: HangLimit.step)
            let again = try await node.send(
                "DELETE /v1/tokens/\(leaked.id)", as: node.files.adminToken)
            #expect(again.status == 404)
            #expect(try await added(before, node) == "0")
            #expect(try await node.tokens.list().map(\.name) == ["kept"])
            after = try await backup(node)
        }
        try await SecuredNode.with { node in
            _ = try await node.tokens.create("own", role: .read, timeout: HangLimit.step)
            #expect(try await added(after, node) == "1")
            #expect(try await added(before, node) == "0")
            #expect(try await node.tokens.list().map(\.name) == ["kept", "own"])
        }
    }
}

extension ProcessTests {
    @Suite struct TokenBackups {
        @Test func `tokens go to a restored cluster only if both commands ask for it`() async throws
        {
            let remains = try Remains("kraft-tokens")
            defer { remains.end() }
            let old = try TestCertificates(in: remains.folder + "/old", nodes: "1")
            let new = try TestCertificates(in: remains.folder + "/new", nodes: "1")
            let (with, without) = (remains.folder + "/with", remains.folder + "/without")
            func command(_ line: String, exit: Int32 = 0) async throws -> String {
                let result = try await shell("'\(NodeProcess.executable)' \(line)")
                #expect(result.status == exit, "\(line): \(result.text)")
                return result.text.trimmingCharacters(in: .newlines)
            }
            var token = ""
            try await TestCluster.with(
                nodes: 1, groups: 1, flags: ["--admin-token-file", old["admin-token"]]
            ) { cluster in
                let admin = "--url \(try cluster.url(1)) --token \(try old.adminToken)"
                token = try await command("token create app --role write --timeout 30000 \(admin)")
                _ = try await command("kv put greeting hello \(admin)")
                let hint = try await command("backup --to '\(without)' \(admin)")
                #expect(hint.contains("--tokens"))
                _ = try await command("backup --tokens --to '\(with)' \(admin)")
            }
            let file = with + "/tokens.json"
            #expect(try await shell("find '\(file)' -perm 600").text == file + "\n")
            #expect(!FileManager.default.fileExists(atPath: without + "/tokens.json"))
            try await TestCluster.with(
                nodes: 1, groups: 1, flags: ["--admin-token-file", new["admin-token"]]
            ) { cluster in
                let url = "--url \(try cluster.url(1))"
                let admin = "\(url) --token \(try new.adminToken)"
                _ = try await command("restore --tokens --from '\(without)' \(admin)", exit: 64)
                _ = try await command("restore --tokens --dry-run --from '\(with)' \(admin)")
                let hint = try await command("restore --from '\(with)' \(admin)")
                #expect(hint.contains("--tokens"))
                let listed = try await command("token list \(admin)")
                #expect(!listed.contains("app"))
                for count in [1, 0] {
                    let text = try await command("restore --tokens --from '\(with)' \(admin)")
                    #expect(text.contains("\(count) of 1 tokens") && text.contains("revoked"))
                }
                let read = "'\(NodeProcess.executable)' kv get greeting \(url) --token \(token)"
                try await waitFor("the token to work") {
                    try await shell(read).text.contains("hello")
                }
            }
            _ = try await command("restore --verify --from '\(with)'")
            _ = try await shell("echo >> '\(file)'")
            let damage = try await command("restore --verify --from '\(with)'", exit: 74)
            #expect(damage.contains("tokens.json"))
        }
    }
}
