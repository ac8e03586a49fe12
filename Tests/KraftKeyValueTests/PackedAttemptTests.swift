import KraftMachines
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue

/// One store packs what it can. The other one takes the general path, and is the model.
@Suite struct PackedAttemptTests {
    private var random = SeededRandom(seed: 1)
    private var store = KeyValueStore(tableSeed: 1)
    private var model = KeyValueStore(tableSeed: 2)
    /// The commands that end earlier attempts.
    private var ends: [TransactionCommand] = []

    private static func key(_ number: Int) -> KeyBytes { KeyBytes("key number \(number)")! }

    private static func share(_ keys: [KeyBytes], expiry: KeyValueStore.Expiry = .never)
        -> Transaction
    {
        var edits = EditWriter()
        for (number, key) in keys.enumerated() {
            key.bytes.withUnsafeBytes { key in
                withUnsafeBytes(of: number) { edits.add(.set, key: key, value: $0, expiry: expiry) }
            }
        }
        var share = Transaction()
        share.allowsBulk = true
        share.add(eachOf: edits)
        return share
    }

    private mutating func command(at index: UInt64) -> TransactionCommand {
        if ends.count > 4 || !ends.isEmpty && random.chance(400) {
            return ends.remove(at: random.below(ends.count))
        }
        let share: Transaction = Self.share(
            (0...random.below(12)).map { _ in Self.key(random.below(200)) },
            expiry: random.chance(50) ? .after(milliseconds: 9) : .never)
        let head = TransactionHead(
            id: TransactionID(process: 1, number: random.chance(900) ? index : index - 1),
            primary: share.steps[0].key,
            deadline: GroupTime(milliseconds: random.chance(50) ? 0 : index + 3))
        if random.chance(30) { return .refuse(head) }
        guard random.chance(700) else {
            ends.append(.settle([head.id], isOver: random.chance(900)))
            return .decide(
                head, others: (0..<20).map(Self.key), random.chance(100) ? Self.share([]) : share)
        }
        ends.append(.finish(head.id, isCommitted: random.chance(900), share.keys))
        if random.chance(100) {
            // As many keys, but not all of the locked ones.
            let keys: [KeyBytes] =
                share.keys.dropLast() + [random.pick([share.keys[0], Self.key(999)])]
            ends.append(.finish(head.id, isCommitted: true, keys))
        }
        return .prepare(head, share)
    }

    /// Returns whether the store has applied the command in place.
    private mutating func apply(_ command: TransactionCommand, at index: UInt64) throws -> Bool {
        let context = ApplyContext(index: LogIndex(index), time: GroupTime(milliseconds: index))
        let bytes: [UInt8] = try #require(ByteWriter.bytes(of: command))
        let cut = bytes.dropLast().withUnsafeBytes { store.applyInPlace($0, at: context) }
        let fast = bytes.withUnsafeBytes { store.applyInPlace($0, at: context) }
        let reply: TransactionReply = fast?.reply ?? store.apply(decoded: command, at: context)
        let expected: TransactionReply = model.applyOrSeal(command, at: context)
        #expect(cut == nil && reply == expected)
        return fast != nil
    }

    @Test mutating func `packed attempts give the replies, locks and state of the general path`()
        throws
    {
        var fastCount: Int = 0
        for index: UInt64 in 2...2_000 {
            if try apply(command(at: index), at: index) { fastCount += 1 }
            try #require(store.digest() == model.digest(), "at \(index)")
            #expect(store.hasLocks == model.hasLocks && store.time == model.time)
            #expect(
                store.unpacked.sizeBytes + store.packed.sizeBytes == model.transactions.sizeBytes)
            let last = LogIndex(index - UInt64(random.below(3)))
            let (start, end) = (
                Self.key(random.below(200)).bytes, Self.key(random.below(200)).bytes
            )
            let found: [[LogIndex?]] = [store, model].map { store in
                start.withUnsafeBytes {
                    [
                        store.lock(on: $0, upTo: last), store.lock(blockingReadOf: $0, upTo: last),
                        store.lock(blockingReadOf: nil, upTo: last),
                        store.lock(from: start, before: end, upTo: last),
                    ]
                }
            }
            #expect(found[0] == found[1])
        }
        #expect(fastCount > 700)
    }

    @Test mutating func `packed locks count against the limit of a group`() throws {
        let size: Int = TransactionTable.countLimit / 2
        for number in 0...2 {
            let keys: [KeyBytes] = (0..<(number < 2 ? size : 1)).map {
                Self.key(number * size + $0)
            }
            let head = TransactionHead(
                id: TransactionID(process: 1, number: UInt64(number)), primary: keys[0],
                deadline: .never)
            let isPacked: Bool = try apply(.prepare(head, Self.share(keys)), at: UInt64(number + 1))
            #expect(isPacked == (number < 2))
        }
    }
}
