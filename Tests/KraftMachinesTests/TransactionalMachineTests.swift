import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

private typealias Held = TransactionalMachine<Counters>

@Suite("Transactions of any state machine")
struct TransactionalMachineTests {
    private func transaction(_ steps: [(String, Int64)]) -> Transaction {
        var transaction = Transaction()
        for (key, by) in steps {
            var writer = ByteWriter()
            Counters.Step(key, by: by).encode(into: &writer)
            transaction.add(writer.bytes, on: KeyBytes(key)!)
        }
        return transaction
    }

    private func head(_ number: UInt64 = 1) -> TransactionHead {
        TransactionHead(
            id: TransactionID(process: 7, number: number), primary: KeyBytes("home"),
            deadline: GroupTime(milliseconds: 10_000))
    }

    private func at(_ index: UInt64, time: UInt64 = 5) -> ApplyContext {
        ApplyContext(index: LogIndex(index), time: GroupTime(milliseconds: time))
    }

    private func numbers(_ reply: TransactionReply) -> [Int64] {
        guard case .done(let replies) = reply else { return [] }
        return replies.map { bytes in
            bytes.withUnsafeBytes { Int64(littleEndian: $0.loadUnaligned(as: Int64.self)) }
        }
    }

    private func counts(_ machine: Held) -> [String: Int64] { machine.machine.counts }

    @Test("commands see those before them, and a refused one undoes all")
    func allOrNone() {
        var machine = Held(Counters())
        let reply = machine.apply(.atomic(transaction([("a", 5), ("b", 1), ("a", -2)])), at: at(1))
        #expect(numbers(reply) == [5, 1, 3])
        let refused = machine.apply(.atomic(transaction([("b", 1), ("a", -4)])), at: at(2))
        guard case .refused(.step(1, let bytes)) = refused else {
            Issue.record("not refused: \(refused)")
            return
        }
        #expect(bytes.count == 8)
        #expect(counts(machine) == ["a": 3, "b": 1])
    }

    @Test func `a command that leaves a second key behind fails its transaction from format 9 on`()
    {
        var machine = Held(Counters())
        let share = transaction([("a", 1), ("greedy", 2)])
        #expect(machine.apply(.atomic(share), at: at(1)) == .otherRecord)
        #expect(machine.apply(.prepare(head(), share), at: at(2)) == .otherRecord)
        #expect(counts(machine).isEmpty && !machine.hasLocks)
        machine.follow(nil)
        #expect(numbers(machine.apply(.atomic(share), at: at(3))) == [1, 2])
        #expect(counts(machine) == ["a": 1, "greedy": 2])
    }

    @Test("what was promised happens, whatever the machine does to the key meanwhile")
    func promise() {
        var machine = Held(Counters())
        _ = machine.apply(.own(.init("a", by: 5)), at: at(1))
        let vote = machine.apply(.prepare(head(), transaction([("a", -5), ("c", 1)])), at: at(2))
        #expect(numbers(vote) == [0, 1])
        #expect(counts(machine) == ["a": 5])
        machine.advance(at: at(3))
        #expect(counts(machine) == [:])
        let id = head().id
        let keys = ["a", "c"].map { KeyBytes($0)! }
        #expect(machine.apply(.finish(id, isCommitted: true, keys), at: at(4)) == .finished)
        #expect(counts(machine) == ["a": 0, "c": 1] && !machine.hasLocks)
    }

    @Test("a locked key refuses commands, and reads wait for it")
    func locks() {
        var machine = Held(Counters())
        _ = machine.apply(.own(.init("b", by: 2)), at: at(1))
        _ = machine.apply(.prepare(head(), transaction([("a", 1)])), at: at(2))
        guard case .locked = machine.apply(.own(.init("a", by: 1)), at: at(3)),
            case .own(3) = machine.apply(.own(.init("b", by: 1)), at: at(3)),
            case .locked(LogIndex(2)) = machine.answer(.init("a")),
            case .locked(LogIndex(2)) = machine.answer(.init("")),
            case .own(3) = machine.answer(.init("b"))
        else {
            Issue.record("a lock isn't respected")
            return
        }
        // A read that began before the lock may pass it.
        var query = Held.Query("a")
        query.lastLock = LogIndex(1)
        guard case .own(0) = machine.answer(query) else {
            Issue.record("the read waits for a newer lock")
            return
        }
    }

    @Test("a query about one key waits for one lock, and one about all keys until there is none")
    func waiting() {
        var machine = Held(Counters())
        let keys = [KeyBytes("a"), KeyBytes("b")]
        var (one, all) = (Held.Query("a"), Held.Query(""))
        _ = machine.apply(.prepare(head(1), transaction([("a", 1)])), at: at(1))
        for lock in [machine.answer(one), machine.answer(all)] {
            guard case .locked(LogIndex(1)) = lock else {
                Issue.record("a lock isn't respected: \(lock)")
                return
            }
        }
        one.lastLock = LogIndex(1)
        all.lastLock = LogIndex(1)
        // The next transaction has locked both keys when the first one ends.
        _ = machine.apply(.finish(head(1).id, isCommitted: true, keys), at: at(2))
        _ = machine.apply(.prepare(head(2), transaction([("a", 1), ("b", 1)])), at: at(3))
        guard case .own(1) = machine.answer(one), case .overtaken = machine.answer(all) else {
            Issue.record("one waits too long, or the other not long enough")
            return
        }
    }

    @Test("home remembers an attempt for a minute, however late its deadline is")
    func farDeadline() {
        var machine = Held(Counters())
        var far = head()
        far.deadline = .never
        guard case .transaction(.aborted) = machine.apply(.transaction(.refuse(far)), at: at(1))
        else {
            Issue.record("the attempt isn't refused")
            return
        }
        #expect(machine.transactions.decisions.count == 1)
        _ = machine.apply(.transaction(.settle([], isOver: true)), at: at(2, time: 60_006))
        #expect(machine.transactions.isEmpty)
    }

    @Test("however many keys a transaction has, each entry looks at the others twice at most")
    func looks() {
        var machine = TransactionalMachine(WatchedCounters())
        for number in 0..<2_000 {
            _ = machine.apply(.own(.init("key \(number)", by: 1)), at: at(1))
        }
        let steps = (0..<500).map { ("key \($0)", Int64(1)) }
        let keys = steps.map { KeyBytes($0.0)! }
        let reply = machine.apply(.atomic(transaction(steps)), at: at(2))
        #expect(numbers(reply).last == 2)
        #expect((1...2).contains(machine.machine.lookCount))
        _ = machine.apply(.prepare(head(), transaction(steps)), at: at(3))
        _ = machine.apply(.finish(head().id, isCommitted: true, keys), at: at(4))
        #expect(machine.machine.lookCount <= 4)
        #expect(machine.machine.answer("") == 3_000)
    }

    @Test("the digest of an object is calculated on the loop, which changes it")
    func objects() {
        #expect(TransactionalMachine<CountingObject>.isDigestCheap)
        #expect(!Held.isDigestCheap)
    }

    // MARK: Bytes

    /// As the engine does. Returns the replies' bytes.
    private func apply(_ commands: [[UInt8]], to machine: inout Held) -> [[UInt8]] {
        var replies = ReplyBuffer()
        let whole = commands.flatMap { $0 }
        whole.withUnsafeBytes { bytes in
            var start = 0
            var entries: [CommittedBatch.Entry] = []
            for command in commands {
                let part = UnsafeRawBufferPointer(rebasing: bytes[start..<start + command.count])
                entries.append(.init(context: at(UInt64(entries.count + 1)), bytes: part))
                start += command.count
            }
            entries.withUnsafeBufferPointer {
                machine.apply(CommittedBatch($0), replies: &replies)
            }
        }
        return (0..<replies.count).map { Array(replies.writer.bytes[replies.reply($0)]) }
    }

    private func bytes(_ value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    @Test("the machine's own commands and replies have the same bytes as without transactions")
    func ownBytes() throws {
        let step = Counters.Step("a", by: 2)
        #expect(bytes(Held.Command.own(step)) == bytes(step))
        var machine = Held(Counters())
        let share = transaction([("b", 1)])
        let commands = [
            bytes(step), bytes(Held.Command.transaction(.prepare(head(), share))),
            bytes(Counters.Step("b", by: 1)), bytes(step),
        ]
        #expect(commands.allSatisfy { $0.withUnsafeBytes { Held.canDecode($0) } })
        let replies = apply(commands, to: &machine)
        #expect(replies.count == 4)
        #expect(replies[0] == bytes(Int64(2)) && replies[3] == bytes(Int64(4)))
        let locked = try Held.Reply(reading: replies[2])
        guard case .transaction(.done) = try Held.Reply(reading: replies[1]), case .locked = locked
        else {
            Issue.record("unexpected replies: \(replies)")
            return
        }
        // Commands on other keys than they say, and those that end too early.
        var wrong = share
        wrong.steps[0].key = KeyBytes("c")
        let short = Array(commands[1].dropLast())
        for bad in [bytes(Held.Command.transaction(.atomic(wrong))), short] {
            #expect(!bad.withUnsafeBytes { Held.canDecode($0) })
        }
        let none = apply([short], to: &machine)
        #expect(none.isEmpty)
    }

    @Test("snapshots are the machine's own until there are transactions, and then have the locks")
    func snapshots() throws {
        var machine = Held(Counters())
        _ = machine.apply(.own(.init("a", by: 2)), at: at(1))
        #expect(machine.packed() == machine.machine.packed())
        #expect(machine.digest() == machine.machine.digest())
        var copy = Held(Counters())
        var isRead = copy.unpack(machine.machine.packed())
        #expect(isRead && counts(copy) == ["a": 2])

        let many = (0..<3_000).map { ("key \($0)", Int64($0)) }
        for start in stride(from: 0, to: many.count, by: 1_000) {
            let share = transaction(Array(many[start..<start + 1_000]))
            let reply = machine.apply(.prepare(head(UInt64(start)), share), at: at(2))
            #expect(numbers(reply).count == 1_000)
        }
        isRead = copy.unpack(machine.packed())
        #expect(isRead)
        #expect(copy.digest() == machine.digest() && copy.digest() != machine.machine.digest())
        #expect(copy.time == machine.time)

        // Locks go with their keys.
        let part = try #require(KeyPart(.key, from: Array("key 2".utf8)))
        let other = copy.split(off: part)
        #expect(other.hasLocks && other.transactions.locks.count < 3_000)
        copy.absorb(other)
        #expect(copy.digest() == machine.digest())
    }
}

/// Counts how often somebody has looked at all its many keys.
private struct WatchedCounters: KeyedStateMachine, BinaryCodable {
    private var counters = Counters()
    private(set) var lookCount = 0

    init() {}

    static func key(of step: Counters.Step) -> [UInt8] { Counters.key(of: step) }
    static func key(of query: String) -> [UInt8]? { Counters.key(of: query) }

    mutating func apply(_ step: Counters.Step, at context: ApplyContext) -> Int64 {
        counters.apply(step, at: context)
    }

    func answer(_ query: String) -> Int64 { counters.answer(query) }

    mutating func split(off part: KeyPart) -> WatchedCounters {
        if counters.counts.count > 1_000 { lookCount += 1 }
        var other = WatchedCounters()
        other.counters = counters.split(off: part)
        return other
    }

    mutating func absorb(_ part: WatchedCounters) { counters.absorb(part.counters) }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        counters = try Counters(from: &reader)
    }

    func encode(into writer: inout ByteWriter) { counters.encode(into: &writer) }
}

private final class CountingObject: KeyedStateMachine, @unchecked Sendable {
    private var count: Int64 = 0

    static func key(of step: Int64) -> [UInt8] { [1] }
    static func key(of query: String) -> [UInt8]? { nil }

    func apply(_ step: Int64, at context: ApplyContext) -> Int64 {
        count += step
        return count
    }

    func answer(_ query: String) -> Int64 { count }
    func split(off part: KeyPart) -> CountingObject { CountingObject() }
    func absorb(_ part: CountingObject) { count += part.count }
    func digest() -> UInt64 { UInt64(bitPattern: count) }
    func snapshot() -> EncodedSnapshot<Int64> { EncodedSnapshot(count) }
    func restore(from pieces: inout SnapshotPieces) throws {}
}

extension BinaryCodable {
    fileprivate init(reading bytes: [UInt8]) throws {
        self = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try Self(from: &reader)
        }
    }
}
