import Synchronization

/// Kills the node that leads a random group, and starts it again. Where nodes join and leave, it kills others,
/// too.
final class LeaderNemesis: Nemesis {
    private let cluster: ChaosCluster
    private let seed: UInt64
    private let kills = Mutex(0)

    init(cluster: ChaosCluster, seed: UInt64) { (self.cluster, self.seed) = (cluster, seed) }

    var failure: String? { nil }
    var total: Int { kills.withLock { $0 } }
    var summary: String { "\(total) nodes killed" }

    func run(
        until end: ContinuousClock.Instant, whileTrue isWanted: @Sendable () -> Bool
    ) async {
        var random = SeededGenerator(seed: seed &+ 1)
        while ContinuousClock.now < end, isWanted() {
            await pause(Int.random(in: 1_500...4_000, using: &random))
            guard let witness = cluster.members.randomElement(using: &random),
                let sharding = await cluster.sharding(seenBy: witness),
                let victim = victims(sharding).randomElement(using: &random)
            else { continue }
            cluster.kill(victim)
            kills.withLock { $0 += 1 }
            await pause(Int.random(in: 50...800, using: &random))
            await cluster.restart(victim)
            // A majority stays up.
            try? await cluster.waitUntilReady()
        }
    }

    private func victims(_ sharding: Sharding) -> [Int] {
        let leaders = sharding.groups.compactMap(\.leader)
        return cluster.founders < cluster.count ? leaders + cluster.members : leaders
    }

    private func pause(_ milliseconds: Int) async {
        try? await Task.sleep(for: .milliseconds(milliseconds))
    }
}
