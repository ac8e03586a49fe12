import KraftTestKit

func useSimulatedCluster() throws {
    try SimulatedCluster.run(seed: 1) { cluster in
        let bank = try await cluster.keyspace("bank", .range(borders: ["m"])) { Balances() }
        let transfer = [deposit(-5, to: "ada"), deposit(5, to: "zoe")]
        try expect(try await bank.on(1).transaction(transfer, timeout: timeout), is: [-5, 5])
        try await cluster.merge(try await cluster.split("bank.2", at: "t"), into: "bank.2")
        cluster.crash(2)
        try expect(!cluster.isReady(2))
        cluster.restart(2)
        cluster.partition([cluster.anyNode])
        await cluster.sleep(for: .milliseconds(cluster.number(in: 1...100)))
        cluster.heal()
        await cluster.withFaults { _ = try? await bank.onAnyNode.transaction(transfer) }
        let balance = try await bank.onClient.read("zoe", timeout: timeout)
        try expect(balance == 5 || balance == 10)
    }
    do {
        try SimulatedCluster.run(plan: "7 nodes=3") { _ in throw SimulationFailure("planted") }
    } catch {
        return try expect(error.seed == 7 && error.reason.contains("planted"))
    }
    try expect(false)
}
