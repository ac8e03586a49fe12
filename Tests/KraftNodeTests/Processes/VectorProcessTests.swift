import Foundation
import KraftHTTPClient
import KraftVectors
import Testing

extension TestCluster {
    func vectors(_ ids: Int...) throws -> VectorStore {
        try VectorStore(
            nodes: ids.map { "127.0.0.1:\(try httpPort($0))" },
            timeout: .milliseconds(TestCluster.longTimeout))
    }

    func shards(on id: Int) async throws -> [String] {
        try await send(.get, "/v1/groups", to: id).text.matches(
            of: /"name":"(kraft-vectors-[0-9.]+)"/
        ).map { String($0.1) }
    }
}

/// Its vector is near those of its neighbours, and no other's.
private func point(_ number: Int, tenant: String = "t") -> VectorPoint {
    VectorPoint(PointID(UInt64(number)), [Float(number), 1], payload: ["tenant": .string(tenant)])
}

extension ProcessTests {
    @Suite struct Vectors {
        @Test
        func `each acknowledged point is found once, while nodes are killed and a shard splits`()
            async throws
        {
            try await TestCluster.with(
                groups: 1, flags: ["--placement", "automatic"] + TestCluster.slowElections
            ) { cluster in
                try await cluster.vectors(1).create(
                    "c", size: 2, distance: .euclid, sharding: .byID(shards: 2))
                try await cluster.vectors(2).upsert((0..<2_400).map { point($0) }, in: "c")
                var count = 2_400
                for victim in 1...2 {
                    let (other, shard) = (victim + 1, "kraft-vectors-1.\(victim)")
                    let (writer, reader) = (
                        try cluster.vectors(other), try cluster.vectors(other % 3 + 1)
                    )
                    for step in 0..<100_000 {
                        if step == 5 {
                            #expect(
                                try await cluster.send(
                                    .post, "/v1/groups/\(shard)/split", to: other
                                ).status == 202)
                        }
                        if step == 8 { try cluster.kill9(victim) }
                        try await waitFor("the write") {
                            (try? await writer.upsert([point(count)], in: "c")) != nil
                        }
                        let found = try await reader.search(
                            "c", near: point(count).vector, limit: 30)
                        #expect(found.map(\.id) == (0..<30).map { point(count - $0).id })
                        count += 1
                        #expect(try await reader.count(in: "c") == count)
                        if step >= 40, try await cluster.shards(on: other).count == 2 + victim {
                            break
                        }
                    }
                    try await cluster.start(all: [victim])
                }
                // Without a quorum no shard can be asked, and no answer is better than a part.
                for id in 2...3 { try cluster.kill9(id) }
                var lonely = try cluster.vectors(1)
                lonely.timeout = .milliseconds(500)
                await #expect(throws: KraftError.self) {
                    try await lonely.search("c", near: [0, 1])
                }
            }
        }

        @Test func `a filter spares shards, and a search fails if one that it needs is gone`()
            async throws
        {
            try await TestCluster.with(groups: 1) { cluster in
                var store = try cluster.vectors(1)
                let shardings: [Sharding] = [
                    .byHash(of: "tenant", shards: 4), .byRange(of: "tenant", borders: ["b", "c"]),
                ]
                for (name, sharding) in zip(["hash", "range"], shardings) {
                    try await store.create(name, size: 2, distance: .euclid, sharding: sharding)
                    try await store.upsert(
                        (0..<30).map { point($0 / 3, tenant: ["a", "b", "c}"][$0 % 3]) }, in: name)
                    for tenant in ["a", "b", "c}"] {
                        let found = try await store.search(
                            name, near: [0, 1], limit: 20,
                            filter: .key("tenant", is: .string(tenant)))
                        #expect(found.map(\.id) == (0..<10).map { point($0).id })
                    }
                    let metrics = try await cluster.send(.get, "/metrics", to: 1).text
                    #expect(
                        metrics.contains(
                            #"kraft_vector_shard_queries_total{collection="\#(name)"} 3"#))
                    let summary = try await cluster.send(.get, "/metrics/summary", to: 1).text
                    #expect(
                        metrics.contains("kraft_vector_points{group=")
                            && !summary.contains("group="))
                    #expect(
                        summary.contains(#"kraft_vector_collection_points{collection="\#(name)"} "#)
                    )
                    let page = try await store.points(in: name, from: 2, limit: 4)
                    #expect(page.points.map(\.id) == [2, 2, 2] && page.next == 3)
                    await #expect(throws: KraftError.self) {
                        try await store.setPayload(["tenant": "z"], of: .ids([1]), in: name)
                    }
                    try await store.delete(.any(.ids([1]), .key("tenant", is: "a")), in: name)
                    #expect(try await store.count(in: name) == 18)
                    #expect(try await cluster.vectors(2).drop(name))
                }
                try await waitFor("the shards to go") { try await cluster.shards(on: 3).isEmpty }
                try await store.create("single", size: 2, copies: 1)
                try await store.upsert([point(1)], in: "single")
                var holder = 1
                while try await cluster.shards(on: holder).isEmpty { holder += 1 }
                try cluster.kill9(holder)
                store = try cluster.vectors(holder % 3 + 1)
                #expect(try await store.names() == ["single"])
                store.timeout = .milliseconds(500)
                await #expect(throws: KraftError.self) {
                    try await store.search("single", near: [1, 1])
                }
                let backup = [
                    "backup", "--node", try cluster.url(holder % 3 + 1), "--to",
                    "\(cluster.directory)/backup", "--timeout", "2000",
                ]
                #expect(
                    try await TestCluster.command(backup).errors.contains(
                        "no backup could be taken"))
            }
        }

        @Test func `a node that has joined serves its shards without a directory too`() async throws
        {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1) { cluster in
                try await cluster.start(2, arguments: cluster.base(2) + cluster.joining(2))
                try await waitFor("node 2") {
                    try await cluster.send(.get, "/readyz", to: 2).status == 200
                }
                let store = try cluster.vectors(1)
                try await store.create("c", size: 2, copies: 2)
                try await store.upsert([point(1)], in: "c")
                #expect(try await cluster.shards(on: 2) == ["kraft-vectors-1.1"])
            }
        }

        @Test func `a deletion takes only its range of large integers, and fails for an alias`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let store = try cluster.vectors(1)
                try await store.create("c", size: 1)
                let points = (0..<Int64(5)).map { id in
                    let time = JSON.integer(1_700_000_000_000_000_000 + id)
                    return VectorPoint(PointID(UInt64(id)), [1], payload: ["time": time])
                }
                try await store.upsert(points, in: "c")
                try await store.delete(.key("time", in: 0...1_700_000_000_000_000_001), in: "c")
                let alias =
                    #"{"actions":[{"create_alias":{"collection_name":"c","alias_name":"a"}}]}"#
                _ = try await cluster.send(
                    .post, "/collections/aliases", to: 1, body: Array(alias.utf8))
                let delete = [
                    "vector", "delete", "a", "--url", try cluster.url(1), "--timeout",
                    "\(TestCluster.longTimeout)",
                ]
                let refused = try await TestCluster.command(delete)
                #expect(refused.status == 64 && refused.errors.contains("a is an alias"))
                #expect(try await store.points(in: "a").points.map(\.id) == [2, 3, 4])
                try await store.drop("c")
                #expect(try await TestCluster.command(delete).status == 0)
            }
        }

        @Test func `bad input is refused by name and stores nothing, and a backup has the rest`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                let (store, url) = (try cluster.vectors(1), try cluster.url(1))
                #expect(
                    try await TestCluster.command([
                        "vector", "create", "c", "--size", "2", "--shards", "2", "--url", url,
                        "--timeout", "\(TestCluster.longTimeout)",
                    ]).status == 0)
                let good = #"{"id":1,"vector":[1,2]}"#
                let deep = (0..<9).reduce("{}") { inner, _ in #"{"must":\#(inner)}"# }
                for (line, body, status, words) in [
                    (
                        "PUT c/points", #"{"points":[\#(good),{"id":2,"vector":[1]}]}"#, 400,
                        "point 2: Vector dimension error"
                    ),
                    (
                        "PUT c/points", #"{"batch":{"ids":[1,2],"vectors":[[1,2],[NaN,2]]}}"#, 400,
                        "point 2: number 0"
                    ),
                    (
                        "PUT c/points", #"{"points":[\#(good),{"id":-1,"vector":[1,2]}]}"#, 400,
                        "points[1].id"
                    ),
                    (
                        "PUT c/points",
                        #"{"points":[{"id":1,"vector":{"s":{"indices":[1],"values":[1]}}}]}"#, 400,
                        "no vector is called"
                    ),
                    ("POST c/points/query", #"{"query":[1,2],"limit":1000000000}"#, 400, "limit"),
                    ("POST c/points/query", #"{"filter":\#(deep)}"#, 400, "nested more than"),
                    (
                        "POST c/points/query",
                        #"{"filter":{"must":{"key":"a","geo_radius":{"radius":1}}}}"#, 501,
                        "geo_radius"
                    ),
                    ("POST c/points/query", #"{"query":{"recommend":{}}}"#, 501, "recommend"),
                    ("POST c/points/query?limit=1", "{}", 400, "limit"),
                    (
                        "POST c/points/payload", #"{"points":[9],"payload":{}}"#, 404,
                        "No point with id 9"
                    ),
                    ("POST c/facet", "{}", 501, "facet"),
                    ("POST c/points/search", "{}", 400, "vector: missing"),
                    ("POST c/points/recommend", "{}", 501, "recommend"),
                    ("PUT c/snapshots/recover?priority=snapshot", "{}", 501, "recover"),
                    (
                        "POST c/points/query", #"{"query":{"fusion":"rrf"}}"#, 400,
                        "needs a prefetch"
                    ),
                    (
                        "POST c/points/payload/delete", #"{"filter":{},"keys":["a[0]"]}"#, 400,
                        "by its index"
                    ),
                    (
                        "POST c/points/batch",
                        #"{"operations":[{"upsert":{"points":[\#(good)]}},{"delete":{}}]}"#, 400,
                        "operations[1]"
                    ),
                    ("POST d/points/count", "{}", 404, "doesn't exist"),
                    ("PUT c", #"{"vectors":{"size":2,"distance":"Dot"}}"#, 409, "already exists"),
                ] {
                    let parts = line.split(separator: " ")
                    let answer = try await cluster.send(
                        parts[0] == "PUT" ? .put : .post, "/collections/\(parts[1])", to: 1,
                        body: Array(body.utf8))
                    #expect(
                        answer.status == status && answer["status.error"]?.contains(words) == true,
                        "\(line): \(answer.text)")
                }
                #expect(try await store.count(in: "c") == 0)

                // An edit divides a long list of ids, and must reach all of them.
                let ids = Array(0...1_000)
                for (path, body) in [
                    ("", #"{"batch":{"ids":\#(ids),"vectors":\#(ids.map { [$0, 1] })}}"#),
                    ("/payload", #"{"points":\#(ids),"payload":{"n":1}}"#),
                ] {
                    _ = try await cluster.send(
                        .put, "/collections/c/points\(path)", to: 1, body: Array(body.utf8))
                }
                #expect(try await store.count(in: "c", .key("n", is: 1)) == ids.count)
                try await store.delete(.key("n", is: 1), in: "c")

                let (file, folder) = ("\(cluster.directory)/points", "\(cluster.directory)/backup")
                try (0..<50).map { #"{"id":\#($0),"vector":[3,4],"payload":{"n":0}}"# }.joined(
                    separator: "\r\n"
                ).write(toFile: file, atomically: false, encoding: .utf8)
                #expect(
                    try await TestCluster.command(["vector", "import", "c", file, "--url", url])
                        .output == "50 points are in c\n")
                try await store.index("n", in: "c")
                // Each reads the payloads before it changes them, and none may undo another.
                try await withThrowingTaskGroup { tasks in
                    for name in ["a", "b", "c", "d"] {
                        tasks.addTask {
                            try await store.setPayload(
                                .object([.init(name: name, value: 1)]), of: .key("n", is: 0),
                                in: "c")
                        }
                    }
                    try await tasks.waitForAll()
                }
                #expect(
                    try await store.count(
                        in: "c",
                        .all(.key("a", is: 1), .key("b", is: 1), .key("c", is: 1), .key("d", is: 1))
                    ) == 50)
                #expect(
                    try await TestCluster.command(["backup", "--node", url, "--to", folder]).status
                        == 0)
                try await TestCluster.with(
                    nodes: 1, groups: 2, flags: ["--placement", "automatic"]
                ) { other in
                    try await other.vectors(1).create("unrelated", size: 1)
                    for _ in 0..<2 {
                        let restore = try await TestCluster.command([
                            "restore", "--node", other.url(1), "--from", folder,
                        ])
                        #expect(restore.status == 0, "\(restore.errors)")
                    }
                    let restored = try await other.vectors(1).points(in: "c", withVectors: true)
                        .points
                    #expect(
                        try await restored == store.points(in: "c", withVectors: true).points
                            && restored[7].vector == [0.6, 0.8])
                    #expect(
                        try await other.send(.get, "/collections/c", to: 1)[
                            "result.payload_schema.n.points"] == "50")
                }
            }
        }
    }
}
