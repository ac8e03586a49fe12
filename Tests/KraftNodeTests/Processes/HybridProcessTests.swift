import Foundation
import KraftHTTPClient
import KraftVectors
import Testing

extension ProcessTests {
    @Suite struct HybridSearch {
        @Test
        func
            `hybrid search, aliases and settings outlive a node, and a backup can do without a lost collection`()
            async throws
        {
            try await TestCluster.with(groups: 1, flags: TestCluster.slowElections) { cluster in
                let store = try cluster.vectors(1, 2, 3)
                func send(_ method: HTTPMethod, _ path: String, _ body: String, to id: Int = 1)
                    async throws -> Int
                {
                    try await cluster.send(
                        method, "/collections/\(path)\(TestCluster.longQuery)", to: id,
                        body: Array(body.utf8)
                    ).status
                }
                try await store.create(
                    "c", size: 2, distance: .dot, sharding: .byID(shards: 2), copies: 2,
                    sparse: .idf)
                try await store.create("lost", size: 1, copies: 1)
                // Word 7 is in all points, and so counts less than the last word.
                let filler = JSON.string(String(repeating: "x", count: 500_000))
                let points = (0..<32).map { (id: UInt64) in
                    VectorPoint(
                        PointID(id), [Float(id), 0], sparse: id == 3 ? [7: 1, .max: 1] : [7: 2],
                        payload: ["text": filler])
                }
                try await store.upsert(points, in: "c")
                let alias =
                    #"{"actions":[{"create_alias":{"alias_name":"live","collection_name":"c"}}]}"#
                #expect(try await send(.post, "aliases", alias) == 200)
                #expect(
                    try await send(
                        .patch, "live", #"{"hnsw_config":{"m":8},"metadata":{"a":1}}"#, to: 2)
                        == 200)

                var holder = 1
                while try await cluster.shards(on: holder).allSatisfy({ $0 != "kraft-vectors-2.1" })
                { holder += 1 }
                let (other, folder) = (holder % 3 + 1, "\(cluster.directory)/backup")
                try cluster.kill9(holder)
                func check(_ store: VectorStore) async throws {
                    let words: SparseVector = [7: 1, .max: 1]
                    #expect(
                        try await store.search("live", matching: words, limit: 2).map(\.id) == [
                            3, 0,
                        ])
                    let both = try await store.search(
                        "live", matching: [.max: 1], near: [1, 0], limit: 3)
                    #expect(both.map(\.id) == [3, 31, 30] && both[0].payload == points[3].payload)
                    // The points that it skips wouldn't fit into the shards' answers.
                    let late = try await store.search(
                        "live", near: [1, 0], limit: 1, offset: 28, withVectors: true)
                    #expect(late.map(\.sparse) == [words] && late[0].vector == [3, 0])
                }
                try await check(store)

                let backup = ["backup", "--node", try cluster.url(other), "--to"]
                // On a slow machine, the time may be up at a collection that is there.
                try await withGrowingLifetime(from: 1_500, "the backup names the lost collection") {
                    timeout in
                    let failed = try await TestCluster.command(
                        backup + ["\(folder)-\(timeout)", "--timeout", "\(timeout)"])
                    #expect(failed.status != 0)
                    return failed.errors.contains("--without kraft-vectors-2")
                }
                try await waitFor("the backup") {
                    try? FileManager.default.removeItem(atPath: folder)
                    return try await TestCluster.command(
                        backup + [folder, "--without", "kraft-vectors-2"]
                    ).status == 0
                }
                try await TestCluster.with(
                    nodes: 1, groups: 1, flags: ["--placement", "automatic"]
                ) { target in
                    let restore = try await TestCluster.command([
                        "restore", "--node", target.url(1), "--from", folder,
                    ])
                    #expect(
                        restore.status == 0 && restore.errors.contains("lost isn't restored"),
                        "\(restore.errors)")
                    try await check(target.vectors(1))
                    try await checkTenants(target)
                    let info = try await target.send(.get, "/collections/c", to: 1)
                    #expect(
                        info["result.config.hnsw_config.m"] == "8"
                            && info["result.config.metadata.a"] == "1")
                    let switched = alias.replacing(#""c""#, with: #""t""#)
                    _ = try await target.send(
                        .post, "/collections/aliases", to: 1, body: Array(switched.utf8))
                    _ = try await target.send(.delete, "/collections/c", to: 1)
                    let second = try await TestCluster.command([
                        "restore", "--node", target.url(1), "--from", folder,
                    ])
                    #expect(
                        second.errors.contains("live is an alias of c in the backup"),
                        "\(second.errors)")
                }
            }
        }

        @Test func `odd requests do what they say, or are refused`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                func expect(_ status: Int, _ method: HTTPMethod, _ path: String, _ body: String)
                    async throws
                {
                    let answer = try await cluster.send(
                        method, "/collections/\(path)\(TestCluster.longQuery)", to: 1,
                        body: Array(body.utf8))
                    #expect(answer.status == status, "\(path): \(answer.text.prefix(300))")
                }
                try await cluster.vectors(1).create("c", size: 1)
                // In the order of `n`, this point is listed 1,000 times, which would be 500 MB.
                let filler = JSON.string(String(repeating: "x", count: 500_000))
                let payload: JSON = ["n": .array((0..<1_000).map(JSON.integer)), "text": filler]
                try await cluster.vectors(1).upsert(
                    [VectorPoint(1, [1], payload: payload)], in: "c")
                try await expect(413, .post, "c/points/scroll", #"{"order_by":"n","limit":1000}"#)
                try await expect(
                    413, .post, "c/points/query",
                    #"{"query":{"order_by":"n"},"limit":1000,"with_payload":true}"#)
                try await expect(
                    400, .post, "c/points/query", #"{"query":{"order_by":"n"},"score_threshold":1}"#
                )

                // Any error but 504 promises that nothing took effect.
                let missing = #"{"clear_payload":{"points":[9]}}"#
                try await expect(404, .post, "c/points/batch", #"{"operations":[\#(missing)]}"#)
                try await expect(
                    504, .post, "c/points/batch",
                    #"{"operations":[{"delete":{"points":[1]}},\#(missing)]}"#)

                try await expect(400, .patch, "c", #"{"metadata":5}"#)
                let deep = (0..<30).reduce("1") { inner, _ in #"{"a":\#(inner)}"# }
                try await expect(
                    400, .put, "d",
                    #"{"vectors":{"size":1,"distance":"Dot","quantization_config":\#(deep)}}"#)

                // These names of vectors have a meaning elsewhere in a request.
                let vector = #"{"size":1,"distance":"Dot","hnsw_config":{"ef_construct":50}}"#
                try await expect(
                    200, .put, "d", #"{"vectors":{"model":\#(vector),"metadata":\#(vector)}}"#)
                try await expect(
                    200, .put, "d/points", #"{"points":[{"id":1,"vector":{"model":[1]}}]}"#)
                try await expect(
                    200, .patch, "d", #"{"vectors":{"metadata":{"hnsw_config":{"m":8}}}}"#)
                let info = try await cluster.send(.get, "/collections/d", to: 1)
                #expect(
                    info["result.config.params.vectors.metadata.hnsw_config.ef_construct"] == "50")
            }
        }

        /// Two tenants have the same id.
        private func checkTenants(_ cluster: TestCluster) async throws {
            let store = try cluster.vectors(1)
            try await store.create(
                "t", size: 1, distance: .dot, sharding: .byHash(of: "of", shards: 2))
            try await store.upsert(
                ["a", "b"].map { VectorPoint(1, [1], payload: ["of": .string($0)]) }, in: "t")
            let filter = #"{"must":{"key":"of","match":{"value":"a"}}}"#
            for (more, status) in [("", 400), (#","update_filter":\#(filter)"#, 200)] {
                let body = #"{"points":[{"id":1,"vector":[5]}]\#(more)}"#
                #expect(
                    try await cluster.send(
                        .put, "/collections/t/points/vectors", to: 1, body: Array(body.utf8)
                    ).status == status)
            }
            #expect(try await store.search("t", near: [1]).map(\.score) == [5, 1])
            #expect(
                try await store.search("t", near: [1], offset: 1).map(\.payload) == [["of": "b"]])
            let query = #"{"prefetch":{"query":[1],"filter":\#(filter)},"query":[-1]}"#
            let answer = try await cluster.send(
                .post, "/collections/t/points/query", to: 1, body: Array(query.utf8))
            let text = String(decoding: answer.body, as: UTF8.self)
            #expect(text.ranges(of: "score").count == 1 && text.contains("-5"), "\(text)")
        }
    }
}
