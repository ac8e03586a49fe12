import Kraft

extension Format8 {
    static func write(to folder: String) async throws {
        let nodes = try await Node.start(3, in: folder + "/nodes")
        let node = nodes[0]
        try await node.kraft.keepGroupsInPlace()
        try await eventually { await node.kraft.status().format == .newest }
        try await writeWalks(through: nodes[1])
        try await writePartitions(through: nodes[2])
        for id in ["acme", "globex"] {
            _ = try await node.tenants.create(id).propose(.pair("ada/a", "ada/b"))
        }
        try await node.tenants.delete("globex").wait(timeout: timeout)
        // A split is followed by snapshots. So only a node that has missed it can replay it.
        await nodes[2].kraft.shutdown()
        try await writeLinks(through: node)

        try await node.kraft.backup(of: node.links, to: folder + "/links", timeout: timeout)
        try await node.kraft.backup(of: node.parts, to: folder + "/parts", timeout: timeout)
        try await node.kraft.backup(of: node.credits, to: folder + "/credits", timeout: timeout)
        try await writeWithoutFounder(to: folder + "/late")
    }

    private static func writeLinks(through node: Node) async throws {
        _ = try await node.links.propose(.pair("acme/ada", "acme/sam"))
        _ = try await node.links.propose(.pair("the/one", "the/other"))
        try await expect(.badRequest) { try await node.links.propose(.pair("ada", "zoe")) }
        try await node.kraft.cluster.split("links.1", at: "acme/m", force: true)
            .wait(timeout: timeout)
        try await expect(.badRequest) {
            try await node.links.propose(.pair("acme/ada", "acme/sam"))
        }
        _ = try await node.links.propose(.pair("beta/ada", "beta/sam"))
    }

    /// The border `sam/m` lies within the prefix `sam/`.
    private static func writeWalks(through node: Node) async throws {
        let walks = node.walks
        for key in ["sam/a", "sam/z", "trash/a"] { _ = try await walks.propose(.add(key, 3)) }
        _ = try await walks.propose(.first("sam", prefix: "sam/"))
        try await expect(.badRequest) { try await walks.propose(.sum("sam", prefix: "sam/")) }
        _ = try await walks.propose(.sweep("ada", prefix: "trash/"))
        _ = try await walks.propose(.add("bob/a", 2))
        _ = try await walks.propose(.sum("bob", prefix: "bob/"))
    }

    private static func writePartitions(through node: Node) async throws {
        let (parts, credits) = (node.parts, node.credits)
        _ = try await parts.transaction(partitions.map { .pair($0 + "a", $0 + "b") })
        try await node.kraft.cluster.split(parts.owner(of: "globex/").string, at: "globex/")
            .wait(timeout: timeout)
        for name in partitions { _ = try await parts.propose(.sum(name + "sum", prefix: name)) }
        try await expect(.badRequest) { try await parts.propose(.pair("acme/a", "beta/a")) }
        try await node.kraft.transaction { transaction in
            let sum = try await transaction.read("acme/sum", in: parts)
            try transaction.add(.add("zeta/copy", sum), to: parts)
            try transaction.add(.init(accounts: ["acme/ada", "acme/sam"]), to: credits)
            try transaction.add(.init(accounts: ["zeta/zoe"]), to: credits)
        }
        _ = try await credits.propose(.init(accounts: ["acme/ada", "acme/bob"]))
        try await expect(.badRequest) {
            try await credits.propose(.init(accounts: ["acme/ada", "beta/bob"]))
        }
    }

    private static func writeWithoutFounder(to folder: String) async throws {
        let counters = try await startFounders([1, 2], in: folder)[0].counters
        _ = try await counters.propose(.pair("acme/ada", "acme/sam"))
        _ = try await counters.transaction([.add("ada", 5), .add("zoe", 5)])
        // A cluster in format 3 accepts this command, and leaves a record in the wrong group.
        _ = try? await counters.propose(.pair("bob", "zoe"))
        try writeNotes(Notes(bob: try await counters.read("bob")), in: folder)
    }
}
