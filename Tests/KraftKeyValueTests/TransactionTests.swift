import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue

extension KeyValueStore {
    @discardableResult
    fileprivate mutating func apply(
        _ command: TransactionCommand, _ index: UInt64, time: UInt64 = 0
    ) -> TransactionReply {
        apply(
            command,
            at: ApplyContext(index: LogIndex(index), time: GroupTime(milliseconds: time)))
    }

    /// Past all locks.
    fileprivate func current(_ key: Key) -> String? {
        guard case .value(let bytes, _) = answer(.getPast(key, locksAfter: .zero)) else {
            return nil
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

private func transaction(
    _ commands: [Store.Command], require conditions: [(Store.Key, UInt64)] = []
) -> Transaction {
    var transaction = Transaction()
    for (key, version) in conditions { transaction.require(key, version: LogIndex(version)) }
    for command in commands { transaction.add(command) }
    return transaction
}

private func replies(_ reply: TransactionReply) -> [Store.Reply] {
    guard case .done(let replies) = reply else { return [] }
    return replies.map { bytes in
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try! Store.Reply(from: &reader)
        }
    }
}

private func head(_ number: UInt64 = 1, primary: Store.Key = "home") -> TransactionHead {
    TransactionHead(
        id: TransactionID(process: 7, number: number), primary: primary,
        deadline: GroupTime(milliseconds: 10_000))
}

@Suite("Transactions in the store")
struct TransactionTests {
    // MARK: One group

    /// Replicas of an earlier release always work on a copy.
    @Test func `a transaction that needs no copy of its keys has the same effect as with one`() {
        var dice = SeededGenerator(state: 1)
        var (direct, copying, certainCount) = (Store(), Store(), 0)
        for index in 1...2_000 as ClosedRange<UInt64> {
            let commands = (0..<Int.random(in: 0...3, using: &dice)).map { _ -> Store.Command in
                let key = (["a", "b", "c"] as [Store.Key]).randomElement(using: &dice)!
                let value = [UInt8](text: "\(index)")
                let choices: [Store.Command] = [
                    .put(key, value: value), .put(key, value: value), .delete(key),
                    .put(key, value: value, expiry: .after(milliseconds: 2)),
                    .put(key, value: value, ifVersion: .zero), .increment(key, by: 1),
                ]
                return choices.randomElement(using: &dice)!
            }
            let one = transaction(commands, require: index % 5 == 0 ? [("a", 0)] : [])
            let context = ApplyContext(index: LogIndex(index), time: GroupTime(milliseconds: index))
            copying.time = context.time
            var trial = copying
            if trial.performIfCertain(one, at: context) != nil { certainCount += 1 }
            let expected: TransactionReply
            switch copying.attempt(one, at: context) {
            case .failure(let refusal): expected = refusal
            case .success(let result):
                copying.perform(result.changes)
                expected = .done(result.replies)
            }
            let reply = direct.apply(.atomic(one), at: context)
            #expect(reply == expected && direct.digest() == copying.digest(), "\(one)")
        }
        #expect((500...1_500).contains(certainCount))
    }

    @Test func `commands of one entry take effect together, and see one another`() {
        var store = Store()
        store.apply(.put("b", value: .init(text: "5")), 1)
        let reply = store.apply(
            .atomic(
                transaction([
                    .put("a", value: .init(text: "1")), .increment("a", by: 2),
                    .increment("b", by: -2), .delete("b"),
                ])), 2)
        let version = LogIndex(2)
        #expect(
            replies(reply) == [
                .written(version: version), .incremented(version: version, value: 3),
                .incremented(version: version, value: 3), .deleted(existed: true),
            ])
        #expect(store.value(of: "a")?.value == "3" && store.value(of: "a")?.version == 2)
        #expect(store.value(of: "b") == nil)
    }

    @Test func `nothing changes if a condition doesn't hold or a command can't be carried out`() {
        var store = Store()
        store.apply(.put("a", value: .init(text: "x")), 1)
        let before = store.digest()
        let late = transaction([.put("b", value: [1])], require: [("b", 0), ("a", 2)])
        #expect(
            store.apply(.atomic(late), 2) == .refused(.condition(1, actual: LogIndex(1))))
        let wrong = transaction([.put("b", value: [1]), .increment("a")])
        #expect(
            store.apply(.atomic(wrong), 3) == .refused(.step(1, .conflict(.notANumber))))
        #expect(store.digest() == before)
        let right = transaction([.put("b", value: [1])], require: [("b", 0), ("a", 1)])
        #expect(replies(store.apply(.atomic(right), 4)) == [.written(version: LogIndex(4))])
    }

    @Test func `an edit that can't be carried out is only a reply, and reads see the edits before`()
    {
        var store = Store()
        store.apply(
            .put("a", value: .init(text: "x"), expiry: .after(milliseconds: 500)), 1, time: 100)
        var transaction = Transaction()
        func add(_ operation: EditOperation, _ value: String = "", number: Int64 = 0) {
            var edits = EditWriter()
            Array("a".utf8).withUnsafeBytes { key in
                Array(value.utf8).withUnsafeBytes {
                    edits.add(operation, key: key, value: $0, number: number)
                }
            }
            transaction.add(edits, on: "a")
        }
        add(.increment, number: 1)
        add(.append, "yz")
        add(.read)
        add(.readExpiry)
        add(.readExpiry, number: 1)
        let reply = store.apply(.atomic(transaction), 2, time: 200)
        guard case .done(let replies) = reply else {
            Issue.record("refused: \(reply)")
            return
        }
        let found = replies.map { bytes in
            bytes.withUnsafeBytes { bytes -> String in
                var reader = ByteReader(bytes)
                let reply = try! EditReply(from: &reader)
                if case .value(let value) = reply { return String(decoding: value, as: UTF8.self) }
                return "\(reply)"
            }
        }
        #expect(found == ["notANumber", "number(3)", "xyz", "number(400)", "number(600)"])
    }

    @Test func `a short command can't make all replicas copy or create long values`() {
        var store = Store()
        let long = [UInt8](repeating: 7, count: 1 << 20)
        let keys = (0..<17).map { Store.Key("k\($0)")! }
        for (number, key) in keys.enumerated() {
            store.apply(.put(key, value: long), UInt64(number + 1))
        }
        func edit(
            _ operation: EditOperation, _ keys: [Store.Key], number: Int64 = 0
        ) -> Transaction {
            let value: [UInt8] = operation == .read ? [] : [1]
            var transaction = Transaction()
            for key in keys {
                var edits = EditWriter()
                key.bytes.withUnsafeBytes { key in
                    value.withUnsafeBytes {
                        edits.add(operation, key: key, value: $0, number: number)
                    }
                }
                transaction.add(edits, on: key)
            }
            return transaction
        }
        let before = store.digest()
        let new = (0..<17).map { Store.Key("new\($0)")! }
        let repeated = Array(repeating: keys[0], count: 17)
        for transaction in [
            edit(.read, keys), edit(.read, repeated), edit(.overwrite, new, number: 1_048_575),
        ] {
            #expect(store.apply(.atomic(transaction), 20) == .tooLarge)
        }
        #expect(store.apply(.prepare(head(), edit(.read, keys)), 20) == .tooLarge)
        #expect(store.digest() == before)
        guard case .done = store.apply(.atomic(edit(.overwrite, Array(keys[..<15]))), 20) else {
            Issue.record("fifteen are allowed")
            return
        }
    }

    @Test func `a write whose reply can't be returned has no effect; a read can be repeated`() {
        var store = Store()
        let value = [UInt8](repeating: 7, count: 100_000)
        let keys = (0..<70).map { Store.Key("k\($0)")! }
        for (number, key) in keys.enumerated() {
            store.apply(.put(key, value: value), UInt64(number + 1))
        }
        func add(
            _ operation: EditOperation, _ keys: [Store.Key], value: [UInt8] = [],
            to transaction: inout Transaction
        ) {
            for key in keys {
                var edits = EditWriter()
                key.bytes.withUnsafeBytes { key in
                    value.withUnsafeBytes {
                        edits.add(
                            operation, operation == .delete ? .returnsOld : [], key: key, value: $0)
                    }
                }
                transaction.add(edits, on: key)
            }
        }
        func returned(_ transaction: Transaction) -> [[UInt8]] {
            var copy = store
            guard case .done(let replies) = copy.apply(.atomic(transaction), 100) else { return [] }
            return replies
        }
        let before = store.digest()
        var removal = Transaction()
        removal.needsReplies = true
        add(.delete, keys, to: &removal)
        #expect(store.apply(.atomic(removal), 100) == .tooLarge)
        #expect(store.digest() == before)

        removal.steps.removeLast(20)
        let removed = returned(removal)
        #expect(removed.count == 50 && removed.allSatisfy { $0.count > value.count })

        // Entries in old logs must do what they did.
        removal.needsReplies = false
        #expect(returned(removal).last == [7])

        var reading = Transaction()
        reading.needsReplies = true
        add(.read, keys, to: &reading)
        add(.addFraction, ["f"], value: .init(text: "1.5"), to: &reading)
        let read = returned(reading)
        #expect(read.count == 71 && read.first?.count ?? 0 > value.count && read[69] == [7])
        #expect(read.last?.suffix(3) == [UInt8](text: "1.5")[...])
    }

    // MARK: Several groups

    @Test func `a locked key can't be written, and reads have to wait`() {
        var store = Store()
        store.apply(.put("a", value: .init(text: "1")), 1)
        let share = transaction([.increment("a", by: 4)], require: [("c", 0)])
        #expect(
            replies(store.apply(.prepare(head(), share), 2))
                == [.incremented(version: LogIndex(2), value: 5)])
        #expect(store.apply(.put("a", value: [1]), 3) == .locked)
        #expect(store.apply(.put("c", value: [1]), 3) == .locked)
        // Its condition would fail now, but may hold afterwards.
        var guarded = ByteWriter()
        GuardedCommand(.delete("a"), if: .oneOf([LogIndex(2)])).encode(into: &guarded)
        #expect(store.applyBatch([guarded.bytes], from: 3) == [.locked])
        #expect(store.apply(.put("b", value: [1]), 3) == .written(version: LogIndex(3)))
        #expect(store.answer(.get("a")) == .locked(LogIndex(2)))
        #expect(store.current("a") == "1")
        // A read that began before the lock may pass it.
        #expect(
            store.answer(.getPast("a", locksAfter: LogIndex(1)))
                == .value(.init(text: "1"), version: LogIndex(1)))
        let other = transaction([.put("c", value: [1])])
        #expect(store.apply(.prepare(head(2), other), 4) == .locked)
        #expect(store.apply(.atomic(other), 4) == .locked)
        #expect(store.apply(.decide(head(2), others: [], other), 4) == .locked)

        store.apply(.finish(head().id, isCommitted: true, ["a", "c"]), 5)
        #expect(store.value(of: "a")?.value == "5" && store.value(of: "a")?.version == 2)
        #expect(store.apply(.put("c", value: [1]), 6) == .written(version: LogIndex(6)))
        #expect(!store.hasLocks)
    }

    @Test func `edits of a locked key are refused together`() {
        var store = Store()
        store.apply(.prepare(head(), transaction([.put("a", value: [1])])), 1)
        var edits = EditWriter()
        for key in ["b", "a"] {
            Array(key.utf8).withUnsafeBytes { edits.add(.increment, key: $0, number: 1) }
        }
        var replies = ByteWriter()
        edits.bytes.withUnsafeBytes {
            _ = store.applyEdits($0, at: ApplyContext(index: LogIndex(2)), &replies)
        }
        #expect(replies.bytes == Store.lockedReply)
        #expect(replies.bytes.withUnsafeBytes { Store.isLocked(reply: $0) })
        #expect(store.value(of: "b") == nil)
    }

    @Test func `each write of a batch counts as load`() {
        var (store, edits, replies) = (Store(), EditWriter(), ReplyBuffer())
        for key in ["a", "b", "a"] {
            Array(key.utf8).withUnsafeBytes { edits.add(.increment, key: $0, number: 1) }
        }
        edits.bytes.withUnsafeBytes { bytes in
            [CommittedBatch.Entry(context: ApplyContext(index: LogIndex(1)), bytes: bytes)]
                .withUnsafeBufferPointer { store.apply(CommittedBatch($0), replies: &replies) }
        }
        #expect(replies.count + replies.extraWriteCount == 3)
    }

    @Test func `an attempt that isn't committed leaves no trace`() {
        var store = Store()
        store.apply(.put("a", value: .init(text: "1")), 1)
        let before = store.digest()
        store.apply(.prepare(head(), transaction([.delete("a"), .put("b", value: [1])])), 2)
        #expect(store.digest() != before)
        store.apply(.finish(head().id, isCommitted: false, ["a", "b"]), 3)
        #expect(store.digest() == before)
        // Too late, and of another attempt.
        store.apply(.finish(head().id, isCommitted: true, ["a"]), 4)
        #expect(store.digest() == before)
    }

    @Test func `what a key expires to doesn't change a promise`() {
        var store = Store()
        store.apply(
            .put("a", value: .init(text: "7"), expiry: .after(milliseconds: 100)), 1, time: 1_000)
        store.apply(
            .prepare(head(), transaction([.increment("a"), .expire("a", .never)])), 2, time: 1_050)
        store.advance(at: ApplyContext(index: LogIndex(3), time: GroupTime(milliseconds: 2_000)))
        #expect(store.keyCount == 0)
        store.apply(.finish(head().id, isCommitted: true, ["a"]), 4, time: 2_000)
        #expect(store.value(of: "a")?.value == "8")
    }

    @Test func `home decides once, and knows it until everybody has finished`() {
        var store = Store()
        let share = transaction([.put("home", value: [1])])
        #expect(store.apply(.refuse(head(1)), 1) == .aborted)
        #expect(store.apply(.decide(head(1), others: ["x"], share), 2) == .aborted)
        #expect(store.value(of: "home") == nil)
        let written = [Store.Reply.written(version: LogIndex(3))]
        #expect(replies(store.apply(.decide(head(2), others: ["x"], share), 3)) == written)
        #expect(replies(store.apply(.refuse(head(2)), 4)) == written)

        // The deadline has passed. The first attempt can be forgotten, the second can't yet.
        #expect(
            store.apply(.refuse(head(1)), 5, time: 10_001) == .late(GroupTime(milliseconds: 10_001))
        )
        #expect(
            store.apply(.decide(head(3), others: ["x"], share), 5, time: 0)
                == .late(GroupTime(milliseconds: 10_001)))
        #expect(replies(store.apply(.refuse(head(2)), 6)) == written)
        #expect(store.transactions.decisions.count == 1)
        #expect(store.transactions.sizeBytes > 0)
        store.apply(.settle([head(2).id], isOver: false), 7)
        store.apply(.settle([], isOver: true), 8)
        #expect(store.transactions.isEmpty && store.transactions.sizeBytes == 0)
    }

    @Test func `only home's clock ends an attempt, also one in an old log`() {
        var store = Store()
        store.apply(.prepare(head(1), transaction([.put("a", value: [1])])), 1, time: 20_000)
        store.apply(.finish(head(1).id, isCommitted: true, ["a"]), 2, time: 20_000)
        #expect(store.value(of: "a")?.version == 1)
        let vote = transaction([.put("home", value: [1])])
        #expect(
            store.apply(.prepare(head(2), vote), 3, time: 20_000)
                == .late(GroupTime(milliseconds: 20_000)))
    }

    @Test func `a merge survives two locks on a key, and two decisions about an attempt`() {
        func store(_ index: UInt64) -> Store {
            var store = Store()
            store.apply(.prepare(head(1), transaction([.delete("a")])), index)
            store.apply(.refuse(head(2)), index)
            return store
        }
        var merged = store(1)
        merged.absorb(store(5))
        #expect(merged.transactions.locks.map(\.index) == [LogIndex(1)])
        #expect(merged.transactions.decisions.count == 1)
    }

    @Test func `a full home still refuses attempts, or their locks would stay in other groups`() {
        var store = Store()
        for number in 0..<TransactionTable.countLimit {
            store.apply(.refuse(head(UInt64(number))), 1)
        }
        let share = transaction([.put("home", value: [1])])
        #expect(store.apply(.decide(head(99_999), others: ["x"], share), 2) == .full)
        #expect(store.apply(.refuse(head(99_999)), 3) == .aborted)
    }

    @Test func `what was left behind is found after its time, by attempt`() {
        var store = Store()
        store.apply(.prepare(head(1), transaction([.delete("a"), .delete("c")])), 1, time: 1_000)
        store.apply(.prepare(head(2), transaction([.delete("b")])), 2, time: 1_200)
        store.apply(.decide(head(3), others: ["x"], transaction([.delete("d")])), 3, time: 1_200)
        func found(at time: UInt64, from start: Int = 0, limit: Int = 9) -> [TransactionLeftover] {
            store.leftovers(
                at: GroupTime(milliseconds: time), olderThan: .milliseconds(500), from: start,
                limit: limit)
        }
        #expect(found(at: 1_499) == [])
        #expect(found(at: 1_500) == [.locks(head(1), ["a", "c"])])
        #expect(
            found(at: 1_700) == [
                .locks(head(1), ["a", "c"]), .locks(head(2), ["b"]),
                .decision(head(3), open: ["x"]),
            ])
        // Attempts that nobody can end yet don't hide the others.
        let decision = TransactionLeftover.decision(head(3), open: ["x"])
        #expect(found(at: 1_700, limit: 1) == [.locks(head(1), ["a", "c"]), decision])
        #expect(found(at: 1_700, from: 1, limit: 1) == [.locks(head(2), ["b"]), decision])
        #expect(found(at: 1_700, from: 5, limit: 1) == [.locks(head(1), ["c", "a"]), decision])
    }

    // MARK: Copies and parts

    private static func busyStore(seed: UInt64 = 0) -> Store {
        var store = Store(tableSeed: seed)
        store.apply(.put("a", value: .init(text: "1")), 1)
        let long = [UInt8](repeating: 9, count: 200_000)
        store.apply(
            .prepare(
                head(1, primary: "x"),
                transaction(
                    [
                        .delete("a"), .put("m", value: long, expiry: .after(milliseconds: 70)),
                    ], require: [("q", 0)])), 2, time: 50)
        store.apply(
            .decide(head(2), others: ["x", "y"], transaction([.put("home", value: [1])])), 3,
            time: 60)
        store.apply(.refuse(head(3, primary: "n")), 4, time: 60)
        return store
    }

    @Test func `a snapshot has the locks and decisions, in pieces that aren't too large`() throws {
        let store = TransactionTests.busyStore()
        var snapshot = store.snapshot()
        var pieces: [[UInt8]] = []
        var writer = ByteWriter()
        while snapshot.writePiece(into: &writer) {
            pieces.append(writer.bytes)
            writer.removeAll()
        }
        #expect(pieces.allSatisfy { (1...70_000).contains($0.count) })
        func restore(_ pieces: [[UInt8]]) throws -> Store {
            var copy = Store(tableSeed: 5)
            copy.apply(.prepare(head(9), transaction([.delete("old")])), 1)
            let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 70_000, alignment: 1)
            defer { memory.deallocate() }
            var next = 0
            var source = SnapshotPieces {
                guard next < pieces.count else { return nil }
                memory.copyBytes(from: pieces[next])
                next += 1
                return UnsafeRawBufferPointer(rebasing: memory[..<pieces[next - 1].count])
            }
            try copy.restore(from: &source)
            return copy
        }
        var copy = try restore(pieces)
        #expect(copy.digest() == store.digest())
        #expect(copy.transactions.sizeBytes == store.transactions.sizeBytes)
        #expect(copy.apply(.put("m", value: []), 5) == .locked)
        copy.apply(.finish(head(1).id, isCommitted: true, ["a", "m", "q"]), 6)
        #expect(copy.current("a") == nil && copy.current("m")?.utf8.count ?? 0 > 0)
        #expect(throws: (any Error).self) { try restore(Array(pieces.dropLast(2))) }
    }

    @Test func `locks and decisions go with their keys`() throws {
        var store = TransactionTests.busyStore()
        let before = store.digest()
        var other = store.split(off: try #require(KeyPart(.key, from: .init(text: "m"))))
        // n is the home of an attempt that was refused.
        #expect(
            other.apply(.decide(head(3, primary: "n"), others: [], Transaction()), 9) == .aborted)
        #expect(other.apply(.put("m", value: []), 9) == .locked)
        #expect(other.apply(.put("q", value: []), 9) == .locked)
        #expect(store.apply(.put("a", value: []), 9) == .locked)
        #expect(store.transactions.locks.count == 1 && store.transactions.decisions.count == 1)
        store.absorb(other)
        #expect(store.digest() == before)
    }

    @Test func `stores with equal transactions are equal, whatever the table's seed`() {
        #expect(
            TransactionTests.busyStore(seed: 1).digest()
                == TransactionTests.busyStore(seed: 2).digest())
    }

    // MARK: Bytes

    @Test func `commands are read as they were written, and others are refused`() {
        let some = transaction(
            [.put("a", value: [1, 2]), .increment("b", by: -3)], require: [("c", 9)])
        var needy = some
        needy.needsReplies = true
        let commands: [TransactionCommand] = [
            .atomic(some), .atomic(needy), .prepare(head(), some),
            .decide(head(), others: ["x", "y"], some),
            .refuse(head()), .finish(head().id, isCommitted: true, ["a"]),
            .settle([head(1).id, head(2).id], isOver: false),
            .conclude(head(), locked: ["a"], .finished),
        ]
        for command in commands {
            var writer = ByteWriter()
            command.encode(into: &writer)
            let bytes = writer.bytes
            #expect(bytes.withUnsafeBytes { TransactionCommand($0) } == command)
            #expect(bytes.withUnsafeBytes { Store.canDecode($0) })
            for count in 0..<bytes.count {
                #expect(!bytes[..<count].withUnsafeBytes { Store.canDecode($0) })
            }
            #expect(!(bytes + [0]).withUnsafeBytes { Store.canDecode($0) })
        }
        // A step on another key than it says.
        var wrong = some
        wrong.steps[0].key = "b"
        var writer = ByteWriter()
        TransactionCommand.atomic(wrong).encode(into: &writer)
        #expect(!writer.bytes.withUnsafeBytes { Store.canDecode($0) })
    }

    @Test func `replies are read as they were written`() {
        let all: [TransactionReply] = [
            .done([[1], []]), .refused(.condition(3, actual: LogIndex(4))),
            .refused(.step(1, .conflict(.overflow))), .locked, .full, .aborted,
            .late(GroupTime(milliseconds: 5)), .finished, .tooLarge, .forgotten, .otherRecord,
        ]
        for reply in all {
            var writer = ByteWriter()
            reply.encode(into: &writer)
            writer.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                #expect((try? TransactionReply(from: &reader)) == reply)
                #expect(reader.remaining == 0)
            }
        }
    }
}
