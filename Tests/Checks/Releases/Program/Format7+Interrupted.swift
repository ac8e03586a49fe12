import Kraft

extension Format7 {
    /// Reads the folders of a cluster that was killed in the middle of two pieces of work.
    ///
    /// - Both groups of `shop` have logged the `prepare` of a closure, but no decision follows. The
    ///   closure has read `ada` and the range `stock/`, and would move 7 from `ada` to `zoe`.
    /// - The keyspace `doomed` is sealed, and the plan that deletes it waits for node 3.
    static func checkInterrupted(_ folder: String) async throws {
        // The second start reads what the first one has left.
        for round in 0..<2 {
            let nodes = try await startNodes(3, in: folder, ports: 7300)
            let shops = try await nodes.each {
                try await $0.keyspace("shop", .range(borders: ["m"])) { Shop() }
            }
            // The closure is undone as a whole, and its keys and its range are free.
            let keys = ["ada", "stock/a", "stock/new", "zoe"]
            let counts = try await shops[0].transaction(keys.map { .add($0, 0) })
            try expect(counts, is: [10, 7, 0, 0])

            for node in nodes where round == 0 {
                try await eventually {
                    await !node.status().groups.contains { $0.name.string.hasPrefix("doomed.") }
                }
            }
            let reborn = try await nodes.each { try await $0.smallShop("doomed") }[2]
            try await reborn.has(["old": 0, "new": round])
            _ = try await reborn.propose(.add("new", 1))
            try await nodes.each { await $0.shutdown() }
        }
    }
}
