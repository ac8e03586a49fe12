import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Replicas are compared while they work")
struct ComparisonTests {
    /// Writes for a while, so that comparisons are made.
    private func write(_ cluster: Cluster, from first: UInt64) {
        for id in first..<first + 40 {
            cluster.write(id, on: cluster.elect())
            cluster.run(for: .milliseconds(50))
        }
    }

    @Test(
        "Equal replicas are found equal, however their commands are batched",
        arguments: SearchSize.sample(1...4))
    func equal(seed: UInt64) {
        let cluster = makeCluster(seed: seed) {
            $0.timing.comparisonPause = .milliseconds(10)
            $0.turns.sharePermille = 500
        }
        cluster.elect()
        for round in UInt64(0)..<200 {
            for id in UInt64(0)..<8 {
                cluster.propose(
                    on: NodeID(UInt32(1 + id % 3)), group: "g",
                    AuditLog.Command(id: 1 + round * 8 + id))
            }
            cluster.run(for: .milliseconds(10))
        }
        #expect(cluster.coverage[.comparisonsDone] >= 2)
        for node in cluster.nodeIDs {
            #expect(cluster.status(of: "g", on: node)?.divergence == nil)
            #expect(cluster.metrics(on: node)?.divergences == 0)
        }
        cluster.expectClean()
    }

    @Test("The one that differs is named by the leader, until it is as the others")
    func different() throws {
        let cluster = makeCluster { $0.timing.comparisonPause = .milliseconds(10) }
        let leader = cluster.elect()
        let node = cluster.other(than: leader)
        cluster.spoilDigests(of: node, by: 1)
        write(cluster, from: 1)
        let divergence = try #require(cluster.status(of: "g", on: leader)?.divergence)
        #expect(divergence.nodes == [node])
        #expect("\(divergence)" == "the replicas differ at entry \(divergence.index): node \(node)")
        #expect(cluster.metrics(on: leader)?.divergences == 1, "reported once")
        cluster.spoilDigests(of: node, by: 0)
        write(cluster, from: 100)
        #expect(cluster.status(of: "g", on: leader)?.divergence == nil)
        cluster.expectClean()
    }

    @Test("Without a majority, all that were compared are named")
    func noMajority() {
        func divergence(_ digests: [UInt64]) -> [NodeID]? {
            var comparison = Comparison(
                slot: 0, serial: 1, index: LogIndex(9), replicaCount: 5, begun: .zero)
            for (place, digest) in digests.enumerated() {
                comparison.note(digest, of: NodeID(UInt32(place + 1)))
            }
            return comparison.divergence?.nodes
        }
        #expect(divergence([]) == nil && divergence([7]) == nil && divergence([7, 7, 7]) == nil)
        #expect(divergence([7, 8]) == [1, 2])
        #expect(divergence([7, 8, 8]) == [1])
        #expect(divergence([7, 8, 8, 7]) == [1, 2, 3, 4])
        #expect(divergence([7, 8, 8, 9, 8]) == [1, 4])
    }

    @Test("Equal fingerprints overrule different digests only during a roll-out")
    func reorderedFields() {
        func differs(_ hashes: [UInt64?], hasRestarted: Bool) -> Bool {
            var comparison = Comparison(
                slot: 0, serial: 1, index: LogIndex(9), replicaCount: 2, begun: .zero)
            for (index, hash) in hashes.enumerated() {
                let content = hash.map {
                    Comparison.Content(hash: $0, hasRestarted: hasRestarted && index == 0)
                }
                comparison.note(UInt64(index), content, of: NodeID(UInt32(index + 1)))
            }
            return comparison.divergence != nil
        }
        #expect(!differs([7, 7], hasRestarted: true))
        #expect(differs([7, 7], hasRestarted: false))
        #expect(differs([7, 8], hasRestarted: true) && differs([7, nil], hasRestarted: true))
    }

    @Test("A group is compared once in a while, and no more than a few at a time")
    func pace() {
        var comparisons = Comparisons(pause: .seconds(1), now: .zero)
        #expect(comparisons.nextBegin == .zero + .seconds(1))
        for slot in (0..<100).map(GroupSlot.init(rawValue:)) {
            let now = Instant.zero + .seconds(UInt64(slot.rawValue))
            comparisons.begin(
                Comparison(
                    slot: slot, serial: 1, index: LogIndex(5), replicaCount: 3, begun: now))
            #expect(comparisons.isRecent(slot, 1, now: now + .seconds(59)))
            #expect(!comparisons.isRecent(slot, 1, now: now + .seconds(60)))
            #expect(!comparisons.isRecent(slot, 2, now: now))
        }
        let now = Instant.zero + .seconds(100)
        #expect(!comparisons.isRecent(0, 1, now: now) && comparisons.isRecent(99, 1, now: now))
        #expect(comparisons.mark(of: 99, 1, from: LogIndex(3)) == LogIndex(5))
        #expect(comparisons.mark(of: 99, 1, from: LogIndex(6)) == nil)
        #expect(Comparisons(pause: .zero, now: .zero).nextBegin == .never)
    }

    @Test("The stable hash is the same everywhere, and doesn't depend on the order of a set")
    func stableHash() {
        var hash = StableHash()
        hash.combine(UInt64(1))
        hash.combine("kraft")
        var other = StableHash()
        other.combine("kraft")
        other.combine(UInt64(1))
        #expect(hash != other && hash.value != 0)
        func sum(_ elements: [Int]) -> UInt64 {
            var hash = StableHash()
            hash.combine(unordered: elements) { $0.combine(Int64($1)) }
            return hash.value
        }
        #expect(sum([1, 2, 3]) == sum([3, 1, 2]))
        #expect(
            sum([1, 2, 3]) != sum([1, 2]) && sum([1, 1]) != sum([2, 2]) && sum([]) != sum([0]))
    }
}
