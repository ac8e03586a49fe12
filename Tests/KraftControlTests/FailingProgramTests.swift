import KraftTestKit
import Testing

/// `Balances` with a bug: its snapshots and splits don't know what it keeps beside its records.
private struct Forgetful: RecordStateMachine {
    var records = Records<Int>()
    var pending: [String: Int] = [:]

    static func key(of deposit: Balances.Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Balances.Deposit, at context: ApplyContext) -> Int {
        if deposit.amount < 0 {
            pending[deposit.account, default: 0] += deposit.amount
        } else {
            records[deposit.account, default: 0] += deposit.amount
        }
        return 0
    }
    func answer(_ account: String) -> Int {
        records[account, default: 0] + pending[account, default: 0]
    }
}

@Suite struct FailingProgramTests {
    @Test func `a bug in a state machine is reported with its seed and a plan that replays it`()
        throws
    {
        let test: SimulatedCluster.Test = { cluster in
            let bank = try await cluster.keyspace("bank", .range(borders: ["h"])) { Forgetful() }
            await cluster.withFaults {
                for _ in 0..<5 {
                    _ = try? await bank.onAnyNode.transaction([
                        .init(account: "ada", amount: -5), .init(account: "sam", amount: 5),
                    ])
                }
            }
            let total = try await bank.onClient.read("ada") + bank.onClient.read("sam")
            if total != 0 { throw SimulationFailure("the total is \(total)") }
        }
        let failure = try #require(throws: SimulationFailure.self) {
            try SimulatedCluster.run(seed: 1, test)
        }
        print("summary: \(failure)")
        #expect("\(failure)".hasPrefix("seed 1: the test has thrown: the total is "))
        #expect(failure.plan.hasPrefix("1 faults=none nodes=3"))
        let again = try #require(throws: SimulationFailure.self) {
            try SimulatedCluster.run(plan: failure.plan, test)
        }
        #expect(again.reason == failure.reason)
    }

    @Test func `a failure that needs a fault keeps one`() throws {
        let failure = try #require(throws: SimulationFailure.self) {
            try SimulatedCluster.run(seed: 2) { cluster in
                let bank = try await cluster.keyspace("bank", .hash(groups: 1)) { Balances() }
                try await cluster.withFaults {
                    let start = cluster.now
                    while cluster.now < start + .seconds(3) {
                        _ = try await bank.on(1).read("ada", timeout: .seconds(1))
                        await cluster.sleep(for: .milliseconds(100))
                    }
                }
            }
        }
        let faults = try #require(Plan(text: failure.plan)).faults.count
        #expect((1...2).contains(faults) && Plan.drawn(from: 2).faults.count > 10, "\(failure)")
    }

    @Test func `a smaller plan must fail for the same reason`() throws {
        let failure = try #require(throws: SimulationFailure.self) {
            try SimulatedCluster.run(seed: 2) { cluster in
                await cluster.withFaults { await cluster.sleep(for: .seconds(3)) }
                let isCalm = cluster.coverage[.restarts] == 0
                throw SimulationFailure(isCalm ? "nothing has happened" : "a node has restarted")
            }
        }
        #expect(failure.reason.hasSuffix("a node has restarted"))
    }

    @Test func `a test that waits for real time fails instead of hanging`() throws {
        let failure = try #require(throws: SimulationFailure.self) {
            try SimulatedCluster.run(seed: 1, timeLimit: .seconds(2)) { _ in
                try await Task.sleep(for: .seconds(3_600))
            }
        }
        #expect(failure.reason.contains("must not wait for anything real"))
    }

    @Test func `mistakes are named`() throws {
        #expect(throws: SimulationFailure.self) { try SimulatedCluster.run(plan: "seven") { _ in } }
        try SimulatedCluster.run(seed: 1) { cluster in
            _ = try await cluster.keyspace("bank", .hash(groups: 1)) { Balances() }
            let twice = await #expect(throws: KraftError.self) {
                _ = try await cluster.keyspace("bank", .hash(groups: 1)) { Balances() }
            }
            let missing = await #expect(throws: KraftError.self) {
                try await cluster.split("bank.9")
            }
            var policy = PlacementPolicy()
            policy.splitSizeBytes = 100
            let small = await #expect(throws: KraftError.self) {
                try await cluster.setPolicy(policy)
            }
            #expect(small?.code == .badRequest)
            #expect(twice?.code == .conflict && missing?.code == .notFound)
        }
    }

    @Test func `a node without a quorum isn't ready`() throws {
        try SimulatedCluster.run(seed: 1) { cluster in
            _ = try await cluster.keyspace("bank", .hash(groups: 1)) { Balances() }
            await cluster.sleep(for: .seconds(1))
            #expect(cluster.nodes.map(cluster.isReady) == [true, true, true])
            cluster.partition([3])
            await cluster.sleep(for: .seconds(5))
            #expect(cluster.nodes.map(cluster.isReady) == [true, true, false])
        }
    }
}
