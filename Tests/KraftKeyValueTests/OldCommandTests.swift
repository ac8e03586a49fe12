import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue

/// Commands that only old logs have, as their bytes.
@Suite struct OldCommandTests {
    private let differs: Comment = "an old command replays differently"

    private func bytes(_ number: UInt64) -> [UInt8] {
        withUnsafeBytes(of: number.littleEndian) { Array($0) }
    }

    /// Puts "v" under the key "k".
    private func put(flags: UInt8, _ numbers: UInt64...) -> [UInt8] {
        [1, flags, 1, 0, 1, 0, 0, 0] + numbers.flatMap(bytes) + Array("kv".utf8)
    }

    private func flush(step: UInt8) -> [UInt8] {
        let header: [UInt8] = [16, 8, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0]
        return header + bytes(0) + [step] + bytes(77)
    }

    @Test(arguments: [true, false])
    func `a lock of format 4 stays one only if a conditional write replaces it`(isConditional: Bool)
    {
        var store = KeyValueStore()
        let lock: [UInt8] = put(flags: 0b0100_0011, 0, 9_000)
        let write: [UInt8] = isConditional ? put(flags: 0b011, 5, 9_000) : put(flags: 0b010, 9_000)
        _ = store.encodedReplies(to: [lock, write], from: 5)
        let isLock: Bool? = Array("k".utf8).withUnsafeBytes { key in
            store.table.find(key, hash: store.table.hash(of: key)).map {
                store.table.expiry(at: $0).isLock
            }
        }
        #expect(isLock == isConditional, differs)
    }

    @Test func `the commit of a flush of format 6 removes the keys and the hold`() {
        var store = KeyValueStore()
        _ = store.encodedReplies(to: [put(flags: 0), flush(step: 0)], from: 5)
        #expect(store.keyCount == 1 && store.isFlushing)
        _ = store.encodedReplies(to: [flush(step: 1)], from: 7)
        #expect(store.keyCount == 0 && !store.isFlushing, differs)
    }

    @Test func `the commit of a flush of format 6 removes no keys without its hold`() {
        var store = KeyValueStore()
        _ = store.encodedReplies(to: [put(flags: 0), flush(step: 1)], from: 5)
        #expect(store.keyCount == 1, differs)
    }

    @Test func `before format 8, a named time becomes a duration`() {
        var store = KeyValueStore()
        _ = store.encodedReplies(to: [put(flags: 0b100, 9_000)], from: 5)
        #expect(store.nextDeadline == GroupTime(milliseconds: 9_000))
        #expect(!store.hasNamedTimes, differs)
    }
}
