import Foundation
import KraftHTTPClient
import KraftHarness
import KraftMultiRaft
import KraftServer
import Testing

/// What other users of the machine, pages of other sites and other tokens' holders get to see or change.
@Suite(.hangLimit) struct DisclosureTests {
    @Test func `only their owner can read a node's files and backups`() async throws {
        try await SecuredNode.with { node in
            let (writer, admin) = (try await node.token(.write), try node.files.adminToken)
            #expect(
                try await node.send("PUT /v1/kv/a?timeout_ms=30000 1", as: writer).status == 200)
            #expect(
                try await node.send("POST /v1/groups/kv-0/snapshot?timeout_ms=30000", as: admin)
                    .status == 200)
            let (files, data) = (FileManager.default, node.kraft.configuration.dataDirectory)
            try files.createDirectory(
                atPath: data + "/empty", withIntermediateDirectories: false,
                attributes: [.posixPermissions: 0o755])
            for name in ["empty", "new"] {
                let backup = BackupFolder("\(data)/\(name)")
                _ = try UnfinishedBackup("\(data)/\(name)")
                try backup.begin("whole.snap").finish()
                _ = try backup.begin("unfinished.snap")
            }
            let paths = try files.subpathsOfDirectory(atPath: data)
            #expect(paths.contains("new/whole.snap") && paths.contains { $0.hasPrefix("wal/") })
            for path in paths {
                // The node may have renamed a file meanwhile.
                guard let attributes = try? files.attributesOfItem(atPath: "\(data)/\(path)")
                else { continue }
                let mode = try #require(attributes[.posixPermissions] as? Int)
                #expect(mode & 0o077 == 0, "\(path)")
            }
        }
    }

    @Test func `the group of the tokens is neither backed up nor restored`() async throws {
        try await SecuredNode.with { node in
            let admin = try await node.token(.admin)
            for line in [
                "GET /v1/groups/kraft.1/backup", "GET /v1/groups/kraft%2E1/backup",
                "POST /v1/groups/kraft.1/restore x", "POST /v1/cluster/backup?keyspace=kraft x",
            ] {
                let answer = try await node.send(line, as: admin)
                #expect(answer.status == 400 && answer.text.contains("own groups"), "\(line)")
            }
            #expect(
                try await node.send("GET /v1/groups/kv-0/backup?timeout_ms=30000", as: admin).status
                    == 200)
        }
    }

    @Test(.needsLua)
    func `a token with prefixes can't flush the scripts of others`() async throws {
        try await SecuredNode.with { node in
            let (writer, limited) = (
                try await node.token(.write), try await node.token(.write, ["in"])
            )
            let refused = await node.redis(["SCRIPT LOAD return(1)", "SCRIPT FLUSH"], as: limited)
            #expect(refused.map { $0.contains("NOPERM") } == [false, true])
            #expect(await node.redis(["SCRIPT FLUSH"], as: writer) == [#"text("OK")"#])
        }
    }

    @Test func `each answer tells browsers to keep it from pages that don't ask by CORS`()
        async throws
    {
        let page = "https://app.example"
        let browsers = BrowserPolicy(origins: [page])
        try await SecuredNode.with(isOptional: true, browsers: browsers) { node in
            for line in ["PUT /v1/kv/a a=1", "GET /v1/kv/a", "GET /v1/kv/none", "GET /metrics"] {
                let headers = try await node.send(line, as: nil).headers
                #expect(headers.first(name: "Cross-Origin-Resource-Policy") == "same-origin")
                #expect(headers.first(name: "X-Content-Type-Options") == "nosniff")
            }
            let tag = [
                (name: "Sec-Fetch-Site", value: "cross-site"),
                (name: "Sec-Fetch-Dest", value: "script"),
            ]
            #expect(try await node.send("GET /v1/kv/a", as: nil, tag).status == 403)
            let allowed = try await node.send(
                "GET /v1/kv/a", as: nil, tag + [(name: "Origin", value: page)])
            #expect(allowed.text == "a=1")
            #expect(allowed.headers.first(name: "Access-Control-Allow-Origin") == page)
        }
    }
}
