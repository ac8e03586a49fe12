import Foundation
import Testing

extension ProcessTests {
    @Suite("Real nodes under fire")
    struct ChaosTests {
        @Test("lose nothing and never read the past while nodes are killed, paused and restarted")
        func chaos() async throws {
            try await TestCluster.with(groups: 6) { cluster in
                let load = try await Load.with(cluster, writers: 8, readInterval: 2) { _ in
                    try await harass(cluster, for: .seconds(15))
                }
                try await cluster.waitUntilReady()
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
                #expect(load.acknowledged > 100)
            }
        }

        /// One fault at a time, so that a quorum is always there.
        private func harass(_ cluster: TestCluster, for time: Duration) async throws {
            let end = ContinuousClock.now + time
            var round = 0
            while ContinuousClock.now < end {
                let victim = Int.random(in: 1...3)
                switch round % 3 {
                case 0:
                    try cluster.kill9(victim)
                    try await Task.sleep(for: .milliseconds(Int.random(in: 0...1_500)))
                    try await cluster.start(victim)
                case 1:
                    let process = try cluster.process(victim)
                    process.send(signal: SIGSTOP)
                    try await Task.sleep(for: .milliseconds(Int.random(in: 200...2_500)))
                    process.send(signal: SIGCONT)
                default:
                    let status = try await cluster.terminate(victim)
                    #expect(status == 0, "node \(victim) on SIGTERM")
                    try await cluster.start(victim)
                }
                round += 1
                try await Task.sleep(for: .milliseconds(Int.random(in: 0...800)))
            }
        }
    }
}
