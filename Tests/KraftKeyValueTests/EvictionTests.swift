import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue

@Suite struct EvictionTests {
    private func key(_ number: Int) -> Store.Key { Store.Key("key:\(1_000 + number)")! }

    private func filled(seed: UInt64 = 1) -> Store {
        var store = Store(tableSeed: seed)
        for number in 0..<1_000 {
            store.apply(.put(key(number), value: [1, 2]), UInt64(number + 1))
        }
        return store
    }

    private func evictAll(_ store: inout Store) {
        for round in 0..<40 {
            let command = store.eviction(perMille: 1_000)
            if !command.isEmpty {
                _ = store.encodedReplies(to: [command], from: UInt64(5_000 + round))
            }
        }
    }

    @Test func `keys that were read go last, and a replica that knows no reads stays equal`() {
        var (leader, follower) = (filled(), filled(seed: 2))
        for number in stride(from: 0, to: 1_000, by: 2) {
            key(number).bytes.withUnsafeBytes { leader.noteUse(of: $0) }
        }
        let command = leader.eviction(perMille: 400)
        #expect(leader.digest() == follower.digest())
        #expect(
            leader.encodedReplies(to: [command], from: 2_000)
                == follower.encodedReplies(to: [command], from: 2_000))
        #expect(leader.digest() == follower.digest() && (595...600).contains(leader.keyCount))
        #expect(stride(from: 0, to: 1_000, by: 2).allSatisfy { leader.value(of: key($0)) != nil })
    }

    @Test func `a command that is cut short is refused, or ends with a whole victim`() {
        var source = filled()
        let command = source.eviction(perMille: 3)
        for count in 1...command.count {
            var store = source
            let replies = store.encodedReplies(to: [Array(command[..<count])], from: 2_000)
            // Each victim has 18 bytes.
            let removed = count % 18 == 1 ? count / 18 : 0
            #expect(replies == (removed == 0 ? [] : [[UInt8(removed), 0, 0, 0]]))
            #expect(store.keyCount == 1_000 - removed)
        }
    }

    @Test func `a victim stays if it is written or locked before its eviction is applied`() {
        var store = filled()
        let command = store.eviction(perMille: 1_000)
        store.apply(.put(key(1), value: [3]), 1_500)
        var share = Transaction()
        share.require(key(2), version: LogIndex(3))
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: "h", deadline: .never)
        _ = store.apply(.prepare(head, share), at: ApplyContext(index: LogIndex(1_501)))
        _ = store.encodedReplies(to: [command], from: 2_000)
        #expect(store.keyCount == 2 && store.value(of: key(1)) != nil)
    }

    @Test func `a lock is never evicted: not after a renewal, a snapshot or a transaction`() throws
    {
        func set(_ key: Store.Key, _ flags: EditFlags) -> EditWriter {
            var edits = EditWriter()
            key.bytes.withUnsafeBytes {
                edits.add(.set, flags, key: $0, value: $0, expiry: .after(milliseconds: 9_000))
            }
            return edits
        }
        var store = filled()
        let put = Store.Command.put(
            "http", value: [], ifVersion: .zero, expiry: .after(milliseconds: 9_000))
        var marked = encoded(put)
        put.markLock(in: &marked, isLasting: false)
        let lock: EditFlags = [.ifMissing, .isLock]
        _ = store.encodedReplies(
            to: [
                marked, set("renewed", lock).bytes, set("renewed", .ifPresent).bytes,
                encoded(.expire("renewed", .after(milliseconds: 20_000))),
                set("replaced", lock).bytes, set("replaced", []).bytes,
                set("persisted", lock).bytes, encoded(.expire("persisted", .never)),
            ], from: 2_000)
        var share = Transaction()
        share.add(set("scripted", lock), on: "scripted")
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: "h", deadline: .never)
        _ = store.apply(.prepare(head, share), at: ApplyContext(index: LogIndex(2_100)))
        store.postpone(by: .seconds(1))

        var copy = Store(tableSeed: 9)
        try #require(copy.unpack(store.packed()) == true)
        _ = copy.apply(
            .finish(head.id, isCommitted: true, ["scripted"]),
            at: ApplyContext(index: LogIndex(2_101)))
        evictAll(&copy)
        #expect(copy.keyCount == 3)
        for key: Store.Key in ["http", "renewed", "scripted"] {
            #expect(copy.value(of: key) != nil)
        }
        copy.advance(
            at: ApplyContext(index: LogIndex(9_000), time: GroupTime(milliseconds: 10_000)))
        #expect(copy.keyCount == 1)
    }

    @Test func `a lasting lock stays one however it is replaced, while its value is short`() throws
    {
        func put(_ key: Store.Key, count: Int, isLock: Bool = false) -> [UInt8] {
            let command = Store.Command.put(
                key, value: Array(repeating: 1, count: count), ifVersion: isLock ? .zero : nil,
                expiry: .after(milliseconds: 9_000))
            var bytes = encoded(command)
            command.markLock(in: &bytes)
            return bytes
        }
        var store = filled()
        _ = store.encodedReplies(
            to: [
                put("longest", count: 256, isLock: true), put("page", count: 257, isLock: true),
                put("renewed", count: 5, isLock: true), put("renewed", count: 256),
                put("grown", count: 5, isLock: true), put("grown", count: 257),
                put("persisted", count: 5, isLock: true), encoded(.put("persisted", value: [1])),
                put("copied", count: 5, isLock: true),
            ], from: 2_000)
        var copy = Store(tableSeed: 9)
        try #require(copy.unpack(store.packed()) == true)
        #expect(copy.digest() == store.digest())
        _ = copy.encodedReplies(to: [put("copied", count: 6)], from: 3_000)
        evictAll(&copy)
        #expect(copy.keyCount == 3)
        for key: Store.Key in ["longest", "renewed", "copied"] {
            #expect(copy.value(of: key) != nil)
        }
    }

    @Test(
        "A lasting lock that grows beyond a short value is evicted, and a conditional one replays as it did",
        arguments: [EditOperation.append, .overwrite], [true, false])
    func grownLock(operation: EditOperation, isLasting: Bool) {
        var store = filled()
        let locks: [(Store.Key, Int)] = [("short", 255), ("long", 256)]
        for (key, count) in locks {
            let put = Store.Command.put(
                key, value: Array(repeating: 1, count: count), ifVersion: .zero,
                expiry: .after(milliseconds: 9_000))
            var lock = encoded(put)
            put.markLock(in: &lock, isLasting: isLasting)
            var edits = EditWriter()
            let offset: Int64 = operation == .overwrite ? Int64(count) : 0
            key.bytes.withUnsafeBytes { key in
                [UInt8(2)].withUnsafeBytes {
                    edits.add(operation, key: key, value: $0, number: offset)
                }
            }
            _ = store.encodedReplies(to: [lock, edits.bytes], from: UInt64(count) * 10)
        }
        #expect(store.value(of: "long")?.value.utf8.count == 257)
        evictAll(&store)
        #expect(store.value(of: "short")?.value.utf8.count == 256)
        #expect(store.keyCount == (isLasting ? 1 : 2))
    }

    @Test func `only commands that may add data count as such`() {
        func bytes(_ command: TransactionCommand) -> [UInt8] {
            var writer = ByteWriter()
            command.encode(into: &writer)
            return writer.bytes
        }
        func adds(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes(Store.addsData(encoded:)) }
        func adds(_ commands: Store.Command...) -> Bool {
            var transaction = Transaction()
            for command in commands { transaction.add(command) }
            return adds(bytes(TransactionCommand.atomic(transaction)))
        }
        var store = filled()
        #expect(adds(encoded(.put("a", value: []))) && adds(encoded(.increment("a"))))
        #expect(!adds(encoded(.delete("a"))) && !adds(store.eviction(perMille: 10)))
        #expect(
            adds(.delete("a"), .append("b", value: [1]))
                && !adds(.delete("a"), .expire("b", .never)))
        let finish = TransactionCommand.finish(
            .init(process: 1, number: 1), isCommitted: true, ["a"])
        #expect(!adds(bytes(finish)))
    }

    @Test func `values of all sizes survive in their pages, also in a copy that is kept`() {
        var dice = SeededGenerator(state: 11)
        var (store, model) = (Store(), [Store.Key: [UInt8]]())
        var kept = (store, model)
        for index in UInt64(1)...30_000 {
            let key = key(.random(in: 0..<400, using: &dice))
            let size = [0, 1, 40, 41, 247, 248, 249, 600].randomElement(using: &dice)!
            let value = (0..<size).map { UInt8(truncatingIfNeeded: UInt64($0) &* index) }
            switch dice.next() % 4 {
            case 0:
                store.apply(.delete(key), index)
                model[key] = nil
            case 1:
                store.apply(.append(key, value: value), index)
                model[key, default: []] += value
            default:
                store.apply(.put(key, value: value), index)
                model[key] = value
            }
            guard index % 1_000 == 0 else { continue }
            for (store, model) in [kept, (store, model)] {
                #expect(store.keyCount == model.count)
                #expect(
                    model.allSatisfy { key, value in
                        key.bytes.withUnsafeBytes { store.withValue(of: $0) { $0.map(Array.init) } }
                            == value
                    })
            }
            kept = (store, model)
        }
    }
}

extension KeyValueStore.Command {
    /// A lock that isn't lasting is one of format 4, whose command lacks the highest flag.
    func markLock(in encoded: inout [UInt8], isLasting: Bool) {
        markLock(in: &encoded)
        if !isLasting, encoded.count > 1, encoded[1] & 64 != 0 { encoded[1] &= 127 }
    }
}
