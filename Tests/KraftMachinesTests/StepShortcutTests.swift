import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftMachines

private protocol Tally: BinaryCodable {
    init(_ count: Int)
    var count: Int { get }
}

extension Int: Tally { fileprivate var count: Int { self } }

private struct Failed: Error {}

/// Its encoding drops a field, and it can't decode the count 7.
private struct Lossy: Tally {
    var stored: Int
    var dropped = 0
    var count: Int { stored + dropped }

    init(_ count: Int) { (stored, dropped) = (count, 1) }
    func encode(into writer: inout ByteWriter) { writer.write(Int64(stored)) }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        stored = Int(try reader.read(Int64.self))
        if stored == 7 { throw .init() }
    }
}

/// A command is a key, a deed and another key.
private struct Tallies<Value: Tally>: ExpiringStateMachine {
    var records = Records<Value>()

    static func key(of command: [UInt8]) -> [UInt8] { [command[0]] }
    static func isRefusal(_ reply: Int) -> Bool { reply < 0 }
    static func deadline(of value: Value) -> GroupTime? {
        value.count == 3 ? GroupTime(milliseconds: 40) : nil
    }
    static var migrations: [Migration] { [Migration("expiry")] }
    static var expiryMigration: String { "expiry" }
    mutating func expire(_ key: [UInt8], at context: ApplyContext) { records[key] = nil }
    func answer(_ key: [UInt8]) -> Int? { records[key]?.count }

    mutating func apply(_ command: [UInt8], at context: ApplyContext) throws -> Int {
        let (key, other) = ([command[0]], [command[2]])
        let count = records[key]?.count ?? 0
        if command[1] != 0 { records[key] = Value((count + 1) % 9) }
        switch command[1] {
        case 1, 2: records[key] = nil
        case 3: return -1
        case 4: throw Failed()
        case 5: return records[other]?.count ?? 0
        case 6: records[other] = Value(1)
        default: break
        }
        return count + Int(context.index.rawValue)
    }
}

/// A command gives its value a size in MiB, in place.
private struct Heaps: RecordStateMachine {
    final class Heap: Codable, BinaryCodable, @unchecked Sendable { var text = "" }
    var records = Records<Heap>()

    static func key(of size: Int) -> String { "heap" }
    func answer(_ key: String) -> Int? { records[key]?.text.utf8.count }

    mutating func apply(_ size: Int, at context: ApplyContext) -> Int {
        if records["heap"] == nil { records["heap"] = Heap() }
        records["heap"]?.text = String(repeating: "x", count: size << 20)
        return size
    }
}

private struct Traffic {
    var random: SeededRandom
    var now: UInt64 = 0
    var attempts: [(head: TransactionHead, keys: [KeyBytes])] = []

    mutating func key() -> KeyBytes { KeyBytes([UInt8(random.below(12))])! }

    mutating func command(on key: KeyBytes) -> [UInt8] {
        TransactionalMachine<Tallies<Int>>.encoding(
            key.bytes + [UInt8(random.below(20))] + self.key().bytes)
    }

    mutating func entry() -> [UInt8] {
        now += random.chance(10) ? 70_000 : UInt64(random.below(3))
        guard random.chance(650) else { return command(on: key()) }
        var share = Transaction()
        for _ in 0..<random.pick(0, 1, 1, 1, 2, 4) {
            let key = key()
            share.add(command(on: key), on: key)
        }
        let fresh = TransactionHead(
            id: TransactionID(process: 1, number: random.next() >> 32), primary: key(),
            deadline: GroupTime(milliseconds: random.pick(0, now + 20, now + 20, now + 99_000)))
        let known = random.element(attempts) ?? (fresh, [])
        let head = random.chance(200) ? known.head : fresh
        let step: TransactionCommand
        switch random.below(10) {
        case 0: step = .atomic(share)
        case 1, 2:
            if random.chance(500) {
                let lock: ReadStep.Lock = random.pick(.absent, .absent, .absent, .renewal, .shared)
                share.add(ReadStep(lock).command, on: known.keys.first ?? key())
            }
            attempts.append((head, share.keys))
            step = .prepare(head, share)
        case 3, 4:
            attempts.append((head, []))
            step = .decide(head, others: [key()], share)
        case 5: step = .settle([known.head.id], isOver: random.chance(500))
        default:
            let ended = random.chance(800) && !attempts.isEmpty ? attempts.removeFirst() : known
            step = .finish(ended.head.id, isCommitted: random.chance(800), ended.keys)
        }
        return TransactionalMachine<Tallies<Int>>.encoding(
            TransactionalMachine<Tallies<Int>>.Command.transaction(step))
    }
}

extension TransactionalMachine where Machine: RecordStateMachine {
    /// Returns the reply to each entry, and appends to the feed and the count of writes.
    fileprivate mutating func replies(
        to entries: some Collection<CommittedBatch.Entry>, _ log: ChangeLog,
        _ writeCount: inout Int,
        at level: AuditLevel = .current
    ) -> [[UInt8]] {
        var replies = ReplyBuffer()
        Array(entries).withUnsafeBufferPointer {
            apply(
                CommittedBatch($0), after: nil,
                auditing: KeyOwnership(
                    part: KeyPart(allOf: .key), isEnforced: true, auditLevel: level),
                replies: &replies, noting: log)
        }
        writeCount += replies.extraWriteCount
        return (0..<replies.count).map {
            [replies.isRefusal($0) ? 1 : 0] + replies.writer.bytes[replies.reply($0)]
        }
    }
}

@Suite struct StepShortcutTests {
    @Test(arguments: 0..<12 as Range<UInt64>)
    func `a batch does what its entries do one by one, by splitting`(seed: UInt64) {
        // Only in old entries may the commands use their other keys.
        let level: AuditLevel = seed < 6 ? .partitions : .current
        compare(Int.self, seed: seed, at: level)
        compare(Lossy.self, seed: seed, at: level)
    }

    @Test func `an object that grows in place counts against the limit of a transaction`() {
        typealias Group = TransactionalMachine<Heaps>
        var (group, writeCount) = (Group(Heaps()), 0)
        for (index, size) in [0, 1, 17].enumerated() {
            var share = Transaction()
            share.add(Group.encoding(size), on: "heap")
            Group.encoding(Group.Command.transaction(.atomic(share))).withUnsafeBytes {
                let entry = CommittedBatch.Entry(
                    context: .init(index: index + 1, time: .zero), bytes: $0)
                _ = group.replies(to: [entry], ChangeLog(), &writeCount)
            }
        }
        #expect(group.machine.answer("heap") == 1 << 20)
    }

    @Test func `a usual step is one that the decoder accepts, also after damage`() {
        var traffic = Traffic(random: SeededRandom(seed: 1))
        var usualCount = 0
        for _ in 0..<3_000 {
            var bytes = traffic.entry()
            switch traffic.random.below(4) {
            case 0: bytes.removeLast()
            case 1: bytes.append(0)
            case 2: bytes[traffic.random.below(bytes.count)] ^= 1 << traffic.random.below(8)
            default: break
            }
            guard bytes.withUnsafeBytes(Tallies<Int>.isUsualStep) else { continue }
            usualCount += 1
            #expect(bytes.withUnsafeBytes(Tallies<Int>.step(in:)) != nil, "\(bytes)")
        }
        #expect(usualCount > 300)
    }

    private func compare<Value: Tally>(_: Value.Type, seed: UInt64, at level: AuditLevel) {
        var fast = TransactionalMachine(Tallies<Value>())
        if seed.isMultiple(of: 3) {
            fast.storage.migrate(to: 1, at: .zero, in: &fast.machine, &fast.state)
        }
        var slow = fast
        slow.state.cache.hasDefaultParts = false
        var traffic = Traffic(random: SeededRandom(seed: seed))
        let (fastLog, slowLog) = (ChangeLog(), ChangeLog())
        var (fastCount, slowCount) = (0, 0)
        for round in 0..<100 {
            let entries = (1...6).map { number in
                let bytes = traffic.entry()
                let copy = UnsafeMutableRawBufferPointer.allocate(
                    byteCount: bytes.count, alignment: 1)
                copy.copyBytes(from: bytes)
                return CommittedBatch.Entry(
                    context: .init(
                        index: 6 * round + number, time: .init(milliseconds: traffic.now)),
                    bytes: .init(copy))
            }
            defer { for entry in entries { entry.bytes.deallocate() } }
            let expected = entries.flatMap {
                slow.state.cache.hasDefaultBatch = false
                return slow.replies(to: [$0], slowLog, &slowCount, at: level)
            }
            let replies = fast.replies(to: entries, fastLog, &fastCount, at: level)
            // These hints aren't replicated. Without locks, a batch keeps that of a command which it refuses.
            let hints = [fast, slow].map { $0.state.admission.blockedCommands.map(\.id) }
            let isSame =
                replies == expected && fast.packed() == slow.packed() && fastCount == slowCount
                && fastLog.bytes.elementsEqual(slowLog.bytes)
                && fast.nextDeadline == slow.nextDeadline
                && (level == .current
                    ? hints[1].allSatisfy(hints[0].contains) : hints[0] == hints[1])
            guard isSame else {
                Issue.record("the two ways differ in round \(round) with \(Value.self)")
                return
            }
            compareQueries(fast.state.admission, &traffic)
        }
    }

    private func compareQueries(_ admission: KeyAdmission, _ traffic: inout Traffic) {
        let (key, lock) = (
            traffic.key().bytes, traffic.random.element(admission.transactions.locks)
        )
        let (id, last) = (lock?.head.id, traffic.random.pick(lock?.index ?? .zero, LogIndex(.max)))
        #expect(
            admission.protection(ofKey: key, under: id, behind: nil)
                == admission.protection(of: KeySet(keys: [key]), under: id, behind: nil))
        let waits = [(admission, id), (admission.passingLocks(of: id), nil)].map {
            $0.waitBeforeQuery(on: key, after: last, hasFootprint: true, under: $1, behind: nil)
        }
        #expect("\(waits[0] as Any)" == "\(waits[1] as Any)")
    }
}
