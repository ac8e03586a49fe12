import Foundation
import Testing

extension ProcessTests {
    @Suite("Real nodes whose folders are empty, or lack a part")
    struct FolderProcessTests {
        @Test("a node without a part of its folder ends, and has everything when it is back")
        func missingParts() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let files = FileManager.default
                let (folder, away) = ("\(cluster.directory)/1", "\(cluster.directory)/away")
                #expect(try await cluster.put("a", "1", to: 1).status == 200)
                #expect(try await cluster.post("/v1/groups/kv-0/snapshot", "", to: 1).status == 200)
                #expect(try await cluster.put("b", "2", to: 1).status == 200)
                #expect(try await cluster.terminate(1) == 0)
                // Releases without the marks have written such folders.
                for isMarked in [true, false] {
                    for part in ["wal", "snapshots", "routing"] {
                        for mark in isMarked ? [] : ["id", "snapshots/.id"] {
                            try? files.removeItem(atPath: "\(folder)/\(mark)")
                        }
                        try files.moveItem(atPath: "\(folder)/\(part)", toPath: away)
                        let before = try files.subpathsOfDirectory(atPath: folder).sorted()
                        let ended = try await TestCluster.command(cluster.arguments(1))
                        #expect(ended.status == 74 && ended.errors.contains(part), "\(ended)")
                        #expect(try files.subpathsOfDirectory(atPath: folder).sorted() == before)
                        try files.moveItem(atPath: away, toPath: "\(folder)/\(part)")
                    }
                }
                try await cluster.start(1)
                try await cluster.waitUntilReady()
                #expect(try await cluster.get("a", from: 1).text == "1")
                #expect(try await cluster.get("b", from: 1).text == "2")
            }
        }

        @Test("a node whose files are deleted under it fences itself", arguments: ["wal", "id"])
        func deletedWhileRunning(part: String) async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                // A node that is still preparing a segment would report that failure instead.
                let log = "\(cluster.directory)/1/wal"
                _ = try await eventually("the log's second segment") { () async -> Bool? in
                    FileManager.default.fileExists(atPath: "\(log)/0000000000000002.seg")
                        ? true : nil
                }
                // Marks count once a check has seen them, and checks are two seconds apart.
                for _ in 0..<(part == "id" ? 35 : 1) {
                    #expect(try await cluster.put("a", "1", to: 1).status == 200)
                    try await Task.sleep(for: .milliseconds(100))
                }
                let (process, path) = (try cluster.process(1), "\(cluster.directory)/1/\(part)")
                try FileManager.default.removeItem(atPath: path)
                _ = try await eventually("a write that isn't acknowledged") {
                    (try? await cluster.put("b", "2", to: 1).status) == 200 ? nil : true
                }
                #expect(try await process.waitForExit() == 74)
                #expect(process.errors.contains(path), "\(process.errors.suffix(500))")
                #expect(process.errors.contains("was deleted or replaced"))
            }
        }

        @Test("a snapshot that is deleted under a node is written again")
        func deletedSnapshot() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let folder = "\(cluster.directory)/1/snapshots"
                #expect(try await cluster.put("a", "1", to: 1).status == 200)
                #expect(try await cluster.post("/v1/groups/kv-0/snapshot", "", to: 1).status == 200)
                for name in try FileManager.default.contentsOfDirectory(atPath: folder)
                where name.hasSuffix(".snap") {
                    try FileManager.default.removeItem(atPath: "\(folder)/\(name)")
                }
                _ = try await eventually("another snapshot") { () async -> Bool? in
                    // An idle node doesn't check.
                    _ = try? await cluster.get("a", from: 1)
                    let names = try? FileManager.default.contentsOfDirectory(atPath: folder)
                    return names?.contains { $0.hasSuffix(".snap") } == true ? true : nil
                }
                #expect(try await cluster.terminate(1) == 0)
                try await cluster.start(1)
                try await cluster.waitUntilReady()
                #expect(try await cluster.get("a", from: 1).text == "1")
            }
        }

        @Test("nodes wait for init, and an emptied one never begins another cluster")
        func onInit() async throws {
            let flags = ["--founding", "on-init"]
            try await TestCluster.with(groups: 2, flags: flags, started: []) { cluster in
                func initialize(_ id: Int) async throws -> (status: Int32, said: String) {
                    let ended = try await TestCluster.command(["init", "--url", cluster.url(id)])
                    return (ended.status, ended.output + ended.errors)
                }
                let soon = "?timeout_ms=700"
                for id in 1...3 { try await cluster.start(id) }
                #expect(try await cluster.put("a", "0", to: 1, query: soon).status == 503)
                let early = try await TestCluster.command([
                    "kv", "get", "a", "--url", cluster.url(1), "--timeout", "0.7s",
                ])
                #expect(early.status == 69 && early.errors.contains("kraft-node init"), "\(early)")
                let waiting = try await cluster.send(.get, "/readyz", to: 3)
                #expect(waiting.status == 503 && waiting.text.contains("kraft-node init"))
                #expect(waiting.text.contains("\"unfounded\""))

                #expect(try await initialize(2).said.hasPrefix("the cluster is founded"))
                try await cluster.waitUntilReady()
                #expect(try await cluster.put("a", "1", to: 1).status == 200)
                #expect(try await initialize(3).said.contains("already"))
                try await cluster.waitForEqualDigests()

                for id in 1...3 { try cluster.kill9(id) }
                for id in 1...2 {
                    try FileManager.default.removeItem(atPath: "\(cluster.directory)/\(id)")
                    try await cluster.start(id)
                }
                #expect(try await cluster.get("a", from: 1, query: soon).status == 503)
                try await cluster.start(3)
                try await cluster.waitForLog("had another data folder", of: 1)
                let refused = try await initialize(1)
                #expect(refused.status == 70 && refused.said.contains("exists"), "\(refused)")
            }
        }
    }
}
