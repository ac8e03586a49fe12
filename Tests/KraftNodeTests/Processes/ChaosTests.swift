import Foundation
import KraftSeeds
import Testing

extension ProcessTests {
    @Suite("Real nodes under fire")
    struct ChaosTests {
        @Test(
            "lose nothing and never read the past while nodes are killed, paused and restarted",
            arguments: Array(FuzzRounds(1, environment: ProcessInfo.processInfo.environment).seeds))
        func chaos(seed: UInt64) async throws {
            try await TestCluster.with(groups: 6) { cluster in
                let load = try await Load.with(cluster, writers: 8, readInterval: 2) { load in
                    try await harass(cluster, under: load, seed: seed)
                }
                try await cluster.waitUntilReady()
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [], "\(FuzzRounds.reproduction(seed))")
                #expect(load.acknowledged > 100)
            }
        }

        /// One fault at a time, so that a quorum is always there.
        private func harass(_ cluster: TestCluster, under load: Load, seed: UInt64) async throws {
            var random = SeededRandom(seed: seed)
            for round in 0..<9 {
                let victim = random.number(in: 1...3)
                switch round % 3 {
                case 0:
                    try cluster.kill9(victim)
                    try await Task.sleep(for: .milliseconds(random.number(in: 0...1_500)))
                    try await cluster.start(victim)
                case 1:
                    let process = try cluster.process(victim)
                    process.send(signal: SIGSTOP)
                    try await Task.sleep(for: .milliseconds(random.number(in: 200...2_500)))
                    process.send(signal: SIGCONT)
                default:
                    let status = try await cluster.terminate(victim)
                    #expect(status == 0, "node \(victim) on SIGTERM")
                    try await cluster.start(victim)
                }
                // Every other fault meets a cluster that is still recovering.
                guard round % 2 == 0 else { continue }
                try await load.waitForWrites(ofEachKey: random.number(in: 1...5))
            }
        }
    }
}
