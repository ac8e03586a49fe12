import KraftSeeds
import Testing

@testable import KraftDirectory

@Suite struct SortedTableTests {
    private struct Item: Keyed {
        var key: Int
        var value: Int
    }

    @Test func `a table holds the same as a dictionary`() {
        FuzzRounds(40).run { mutator in
            var table = SortedTable<Item>()
            var model: [Int: Int] = [:]
            let span = mutator.random.pick(10, 300, 5_000)
            for step in 0..<1_500 {
                let key = mutator.random.chance(300) ? step : mutator.random.below(span)
                if mutator.random.chance(300) {
                    table.remove(key)
                    model[key] = nil
                } else {
                    table.put(Item(key: key, value: step))
                    model[key] = step
                }
                #expect(table[key]?.value == model[key])
            }
            let expected = model.sorted { $0.key < $1.key }.map {
                Item(key: $0.key, value: $0.value)
            }
            #expect(Array(table) == expected && table.count == model.count)
            var other = SortedTable<Item>()
            for item in expected.reversed() { other.put(item) }
            #expect(table == other && table.hashValue == other.hashValue)
        }
    }

    @Test func `a change after a copy leaves the copy as it was`() {
        var table = SortedTable<Item>()
        for key in 0..<1_000 { table.put(Item(key: key, value: 0)) }
        let copy = table
        for key in 0..<1_000 { table.put(Item(key: key, value: 1)) }
        #expect(copy.allSatisfy { $0.value == 0 } && table.allSatisfy { $0.value == 1 })
    }
}
