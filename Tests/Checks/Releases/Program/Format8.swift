import Kraft

/// Reads what the rules for keys have left in logs of format 8. The writer asks for no snapshot, so
/// nodes 1 and 2 replay the calls, and must judge them as they did. Node 3 has missed all of
/// `links`, and gets those entries from the others.
///
///     links     linked keys, a forced split, keys that were linked after it, and a backup
///     walks     a range across a border that was walked in part, one that was refused, and a
///               cleanup
///     parts     a partition key under a hash router, a split, a closure, and a backup
///     credits   SQL with a partition key, and a backup
///     tenant-   a family with a living and a deleted keyspace
///     late      another cluster, whose third founder never ran. With 0.8.0 it stayed in format 3
///
/// The writer declared no partition key for `links`, `walks` and `late`. The check declares them in
/// place.
enum Format8 {
    /// What 0.8.0 computes from these folders for the groups with links.
    private static let digests: [String: UInt64] = [
        "links.1": 0xDCF7_3451_B9CB_DF72, "links.1.2": 0x6D43_EE23_A79C_2651,
        "links.2": 0x102B_18D1_E4C1_19B8, "walks.1": 0x975E_26FF_421A_B29C,
        "walks.2": 0x6FAD_423F_7D6E_56CD,
    ]
    private static let partitions = ["acme/", "beta/", "globex/", "initech/", "zeta/"]

    private struct Notes: Decodable {
        /// What the cluster without its third founder answered for this key.
        var bob: Int
    }

    static func check(_ folder: String) async throws {
        async let folders: Void = checkFolders(folder + "/nodes")
        async let backups: Void = checkBackups(folder)
        async let late: Void = checkLateFounder(folder + "/late")
        _ = try await (folders, backups, late)
    }

    private static func checkFolders(_ folder: String) async throws {
        try await checkUndeclaredProgram(folder)
        // The second start reads what the first one has left.
        for round in 0..<2 {
            let nodes = try await Node.start(3, in: folder)
            try await checkKeyspaces(nodes[0], .linearizable)
            for node in nodes {
                try await eventually {
                    try await checkKeyspaces(node, .local)
                    try await node.walks.has(["sam": 3, "ada": 1, "trash/a": 3, "bob": 2], .local)
                    return true
                }
                try await checkDigests(node)
                try expect(try await node.tenants.list().names, is: ["acme"])
                try expect(try await node.tenants.open("acme").read("ada/b"), is: 1 + round)
                let groups = await node.kraft.status().groups
                try expect(groups.allSatisfy { $0.halt == nil && $0.divergence == nil })
            }
            _ = try await nodes[2].tenants.open("acme").propose(.pair("ada/a", "ada/b"))
            if round == 1 { try await checkDeclarations(nodes[0]) }
            try await nodes.each { await $0.kraft.shutdown() }
        }
    }

    /// Node 1 runs the writer's program, and the others have taken the upgrade step. So only node 1
    /// keeps the cluster in format 8, and its folder can go back.
    private static func checkUndeclaredProgram(_ folder: String) async throws {
        let nodes = try await startNodes(3, in: folder, ports: 7400)
        async let declared = Array(nodes[1...]).each { try await Node($0) }
        let error = try await thrown {
            try await nodes[0].keyspace("links", .range(borders: ["m"])) { UndeclaredCounters() }
        }
        try expect(error.code, is: .configuration)
        try expect(error.message.contains("static let partitionKey"))
        _ = try await declared
        try await eventually { await nodes[1].status().lagging == [1] }
        // Any node waits 10 seconds for groups that its program hasn't opened.
        try await Task.sleep(for: .seconds(12))
        for node in nodes { try expect(await node.status().lagging, is: [1]) }
        try await nodes.each { await $0.shutdown() }
    }

    private static func checkDigests(_ node: Node) async throws {
        for (group, digest) in digests {
            try await eventually {
                try expect(
                    [group: try await node.kraft.digest(of: group).digest], is: [group: digest])
                return true
            }
        }
    }

    /// The commands that linked keys work again, once the partitions that a border divides are joined.
    private static func checkDeclarations(_ node: Node) async throws {
        let (cluster, links, walks) = (node.kraft.cluster, node.links, node.walks)
        try await eventually { await node.kraft.status().format == .newest }
        try expect(try await links.propose(.pair("beta/ada", "beta/sam")), is: 2)
        try await expect(.badRequest) { try await links.propose(.pair("ada", "bob")) }
        for key in ["beta/m", "the/ot"] {
            try await expect(.conflict) {
                try await cluster.split(links.owner(of: key).string, at: key).wait(timeout: timeout)
            }
        }

        let divided = try await thrown { try await links.propose(.pair("acme/ada", "acme/sam")) }
        try expect(divided.message.contains("cluster.isolate"))
        try await cluster.isolate(prefix: "acme/", in: "links", timeout: timeout)
        try expect(try await links.propose(.sum("acme/sum", prefix: "acme/")), is: 2)

        let apart = try await thrown { try await walks.propose(.first("sam", prefix: "sam/")) }
        try expect(apart.message.contains("cluster.merge"))
        try await cluster.merge("walks.2", into: "walks.1").wait(timeout: timeout)
        try expect(try await walks.propose(.sum("sam", prefix: "sam/")), is: 9)
        try await expect(.conflict) {
            try await cluster.split("walks.1", at: "m").wait(timeout: timeout)
        }
    }

    private static func checkBackups(_ folder: String) async throws {
        let node = try await Node.start(1, in: folder + "/restored", ports: 7600)[0]
        _ = try await node.kraft.restore(node.links, from: folder + "/links", timeout: timeout)
        _ = try await node.kraft.restore(node.parts, from: folder + "/parts", timeout: timeout)
        _ = try await node.kraft.restore(node.credits, from: folder + "/credits", timeout: timeout)
        try await checkKeyspaces(node, .linearizable)
        try await expect(.conflict) {
            try await node.kraft.cluster.split("links.2", at: "the/ot").wait(timeout: timeout)
        }
        try await expect(.badRequest) { try await node.parts.propose(.pair("acme/a", "beta/a")) }
        try expect(try await node.parts.propose(.sum("acme/sum", prefix: "acme/")), is: 6)
        await node.kraft.shutdown()
    }

    private static func checkKeyspaces(_ node: Node, _ consistency: ReadConsistency) async throws {
        let linked = ["acme/ada", "acme/sam", "beta/ada", "beta/sam", "the/one", "the/other"]
        for key in linked { try await node.links.has([key: 1], consistency) }
        try await node.links.has(["ada": 0, "zoe": 0], consistency)
        for name in partitions {
            try await node.parts.has([name + "a": 1, name + "b": 1, name + "sum": 2], consistency)
        }
        try await node.parts.has(["zeta/copy": 2], consistency)
        let accounts = ["acme/ada", "acme/bob", "acme/sam", "beta/bob", "zeta/zoe"]
        let cents = await node.credits.read(accounts, consistency)
        try expect(try cents.map { try $0.get().get() }, is: [2, 1, 1, 0, 1])
    }

    /// The two nodes serve by themselves, and then the third founder starts with an empty folder.
    private static func checkLateFounder(_ folder: String) async throws {
        let notes: Notes = try readNotes(in: folder)
        for (round, founders) in [[1, 2], [1, 2, 3] as [NodeID]].enumerated() {
            let nodes = try await startFounders(founders, in: folder)
            for (_, counters) in nodes {
                try await counters.has(
                    ["acme/sam": 1, "ada": 5 + round, "zoe": 5 + round, "bob": notes.bob],
                    .linearizable)
            }
            let counters = nodes[round].counters
            _ = try await counters.transaction([.add("ada", 1), .add("zoe", 1)])
            try await expect(.badRequest) { try await counters.propose(.pair("bob", "zoe")) }
            try await nodes.each { await $0.kraft.shutdown() }
        }
    }
}

extension Keyspace where Schema.Query == String, Schema.Answer == Int {
    /// Compares some counters with what they should be.
    fileprivate func has(
        _ counts: [String: Int], _ consistency: ReadConsistency, line: Int = #line
    ) async throws {
        for (key, count) in counts {
            try expect([key: try await read(key, consistency)], is: [key: count], line: line)
        }
    }
}
