import KraftTestKit

/// This file imports only the test kit, which has the operators of times and log indexes too.
func useOperators() throws {
    let time = GroupTime(milliseconds: 1_000)
    try expect((time + .seconds(2)) - time, is: .seconds(2))
    try expect((LogIndex(3) + 4) - LogIndex(5), is: 2)
}

func useSimulator(seed: UInt64) throws {
    try SimulatedCluster.run(seed: seed, configure: { $0.datacenters = ["a", "b", "c"] }) {
        cluster in
        let shop = try await cluster.keyspace("shop", .range(borders: ["m"])) { Shop() }
        let client = shop.onClient
        _ = try await client.propose(.add("acme/seats", 5))
        _ = try await client.propose(.hold("acme/ada", milliseconds: 3_600, .refund))
        try await client.transaction(timeout: timeout) { transaction in
            let left = try await transaction.read(.count("acme/seats"), in: client)
            try transaction.add(.add("zoe", left), to: client)
        }
        await cluster.sleep(for: .seconds(4))
        try await client.has(["acme/seats": 5, "acme/ada": 0, "zoe": 4])
        try expect(try await shop.on(2).report(.total, timeout: timeout).sorted(), is: [4, 5])
    }
}
