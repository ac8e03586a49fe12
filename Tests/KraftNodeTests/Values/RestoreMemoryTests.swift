import KraftMultiRaft
import Testing

struct RestoreMemoryTests {
    /// Three nodes have room for 100 bytes each, and a fourth has no limit.
    private func fits(_ placed: Int, on node: NodeID = 1, unplaced: Int = 0, copies: Int = 1)
        -> Bool
    {
        var memory = RestoreMemory()
        for id: NodeID in [1, 2, 3, 4] { memory.setLimit(id == 4 ? nil : 100, used: 0, of: id) }
        memory.add(placed, on: [node])
        return (try? memory.check(unplacedBytes: unplaced, copies: copies)) != nil
    }

    @Test func `a full node's data fits an equal node, and much more doesn't`() {
        #expect(fits(105) && !fits(120) && fits(1_000, on: 4))
    }

    @Test func `data without a place needs room for all its copies, on different nodes`() {
        #expect(fits(60, unplaced: 60, copies: 3) && !fits(60, unplaced: 60, copies: 4))
        #expect(fits(0, unplaced: 1_000) && !fits(0, unplaced: 1_000, copies: 2))
    }
}
