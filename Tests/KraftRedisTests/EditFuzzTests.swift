import Foundation
import KraftMachines
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue

@Suite("Fuzz: edits")
struct EditFuzzTests {
    private static func command(_ random: inout SeededRandom) -> [UInt8] {
        var writer = EditWriter()
        let keys = ["a", "b", "c"].map { Array($0.utf8) }
        let values = ["", "1", "-5", "text"].map { Array($0.utf8) }
        for _ in 0..<random.number(in: 1...4) {
            let (key, value) = (random.pick(keys), random.pick(values))
            key.withUnsafeBytes { key in
                value.withUnsafeBytes { value in
                    switch random.below(10) {
                    case 0:
                        writer.add(
                            .set, random.pick([[], .ifMissing, .returnsOld]), key: key, value: value
                        )
                    case 1: writer.add(.delete, .ifEqual, key: key, expected: value)
                    case 2: writer.add(.append, key: key, value: value)
                    case 3: writer.add(.increment, key: key, number: 3)
                    case 4:
                        writer.add(
                            .set, key: key, value: value,
                            expiry: random.pick([.after(milliseconds: 2), .unchanged]))
                    case 5:
                        writer.add(
                            .expire, random.pick([[], .returnsOld]), key: key,
                            expiry: .at(GroupTime(milliseconds: 3)),
                            condition: random.pick([.always, .ifLater]))
                    case 6: writer.add(.addFraction, key: key, value: value)
                    case 7: writer.add(.removeAll, key: .init(start: nil, count: 0))
                    case 8: writer.add(.read, key: key, number: 2)
                    default: writer.add(.overwrite, key: key, value: value, number: 7)
                    }
                }
            }
        }
        return writer.bytes
    }

    @Test func `the fast path for plain sets gives the result of the general path`() throws {
        var random = SeededRandom(seed: 1)
        var store = KeyValueStore()
        var fastCount = 0
        for index: UInt64 in 1...500 {
            var edits = EditWriter()
            for _ in 0...random.below(6) {
                [random.pick([1, 2, 3]), UInt8(random.below(256))].withUnsafeBytes {
                    edits.add(
                        .set, random.chance(50) ? .ifMissing : [], key: .init(rebasing: $0[..<1]),
                        value: $0,
                        expiry: random.chance(100) ? .after(milliseconds: 2) : .never)
                }
            }
            var transaction = Transaction()
            transaction.add(eachOf: edits)
            let context = ApplyContext(index: LogIndex(index), time: GroupTime(milliseconds: index))
            let general = try store.attempt(transaction, at: context).get()
            store.perform(general.changes)
            transaction.allowsBulk = true
            guard let fast = transaction.resultOfPlainSets(at: context.index) else { continue }
            fastCount += 1
            #expect(fast.replies == general.replies)
            #expect(fast.changes.map(\.key) == general.changes.map(\.key))
            #expect(fast.changes.map(\.effect) == general.changes.map(\.effect))
        }
        #expect(fastCount > 100)
    }

    @Test("corrupt commands are refused and change nothing, or mean the same on every replica")
    func spoilt() {
        FuzzRounds(20_000, environment: ProcessInfo.processInfo.environment).run { mutator in
            // The seeds of the tables differ, as on real nodes.
            var stores = [KeyValueStore(tableSeed: 1), KeyValueStore(tableSeed: 2)]
            for index in 1...4 {
                var bytes = EditFuzzTests.command(&mutator.random)
                if mutator.random.chance(500) { mutator.mutate(&bytes, others: []) }
                guard bytes.first == EditView.mark else { continue }
                let before = stores[0].digest()
                let context = ApplyContext(
                    index: LogIndex(UInt64(index)), time: GroupTime(milliseconds: UInt64(index)))
                let replies = stores.indices.map { place in
                    var writer = ByteWriter()
                    let isApplied = bytes.withUnsafeBytes {
                        stores[place].applyEdits($0, at: context, &writer)
                    }
                    return isApplied ? writer.bytes : nil
                }
                let isSound =
                    replies[0] == replies[1] && stores[0].digest() == stores[1].digest()
                    && (replies[0] != nil || stores[0].digest() == before)
                #expect(isSound, "\(FuzzRounds.reproduction(mutator.seed))")
            }
        }
    }
}
