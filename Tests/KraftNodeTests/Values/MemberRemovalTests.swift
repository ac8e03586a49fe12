import KraftBodies
import Testing

@testable import kraft_node

@Suite struct MemberRemovalTests {
    @Test func `placement keeps three voters unless the group is named`() {
        let removal = MemberRemoval(node: 3, groups: [("kv-0", 3), ("kv-1", 2)])
        let refusal: String? = removal.refusal(isPlaced: true, areNamed: false)
        #expect(refusal?.contains("kv-1") == true && refusal?.contains("member leave 3") == true)
        #expect(removal.refusal(isPlaced: true, areNamed: true) == nil)
        #expect(removal.refusal(isPlaced: false, areNamed: false) == nil)
        #expect(removal.warning?.contains("has 2 left") == true)
    }

    @Test func `a spare voter is removed, and a node without a vote needs no warning`() {
        let spare = MemberRemoval(node: 3, groups: [("kv-0", 3)])
        #expect(spare.refusal(isPlaced: true, areNamed: false) == nil)
        #expect(spare.warning?.contains("member leave 3") == true)
        #expect(MemberRemoval(node: 3, groups: []).warning == nil)
    }

    @Test func `a group that was merged away isn't changed, but one that is down is`() {
        var sharding = ShardingInfo()
        let rows: [(String, Double, [UInt32])] = [
            ("down", 1, []), ("empty", 0, [1]), ("gone", 0, []),
        ]
        sharding.groups = rows.map {
            var shard = ShardingInfo.Shard()
            (shard.name, shard.ringShare, shard.replicas) = $0
            return shard
        }
        #expect(sharding.livingNames == ["down", "empty"])
    }
}
