import RaftCore
import Testing

@testable import KraftEngine

extension SessionTable {
    /// Applies a command at a time, as the engine does. Returns its fate.
    @discardableResult
    fileprivate mutating func apply(_ tag: SessionTag, at time: UInt64) -> Fate {
        _ = advance(to: time)
        let fate = fate(of: tag)
        guard fate == .new else { return fate }
        let ticket = record(tag, at: LogIndex(1))
        [UInt8(7)].withUnsafeBytes { finish(ticket, reply: $0) }
        return fate
    }

    /// Takes over the sessions that come with a slice, when both clocks show `time`.
    fileprivate mutating func takeSlice(of other: SessionTable, at time: UInt64) {
        var other = other
        other.jump(from: GroupTime(milliseconds: time), by: 0)
        jump(from: GroupTime(milliseconds: time), by: 0)
        absorb(other)
        _ = advance(to: time)
    }

    fileprivate var bytes: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    fileprivate static func decode(_ bytes: [UInt8]) -> SessionTable? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let table = try? SessionTable(from: &reader)
            return reader.remaining == 0 ? table : nil
        }
    }
}

@Suite("Sessions don't run out")
struct BriefSessionTests {
    private let repeated = SessionTable.Fate.repeated(index: LogIndex(1), .kept([7]))

    private func tag(_ id: UInt64, born startTime: UInt64, _ number: UInt64 = 1) -> SessionTag {
        SessionTag(brief: SessionID(id), born: GroupTime(milliseconds: startTime), number: number)
    }

    @Test(.secondTier)
    func `a thousand starts a second are all served, through elections and a merge`() {
        var (giver, receiver) = (SessionTable(), SessionTable())
        var served = 0
        for time in 1...36_000 as ClosedRange<UInt64> {
            if giver.apply(tag(time, born: time), at: time) == .new { served += 1 }
            if time % 12_000 == 0 {
                giver.leaderChanged()
                receiver.takeSlice(of: giver, at: time)
            }
        }
        #expect(served == 36_000)
        #expect(receiver.brief?.count == BriefSessions.limit)
        // The last 32 seconds are known. Older commands are refused, and not carried out again.
        #expect(receiver.apply(tag(4_000, born: 4_000), at: 36_000) == repeated)
        #expect(receiver.apply(tag(3_000, born: 3_000), at: 36_000) == .expired)
        #expect(receiver.open(SessionID(1), ttl: 1_000, at: LogIndex(2)) == .opened(LogIndex(2)))
    }

    /// One key goes from group to group, while other keys move, too. Births come from clocks that are far off.
    @Test(arguments: SearchSize.sample(1...4 as ClosedRange<UInt64>))
    func `no command takes effect twice, wherever its key goes`(seed: UInt64) throws {
        var dice = Dice(seed: seed)
        var tables = [SessionTable(), SessionTable(), SessionTable()]
        var (owner, time) = (0, UInt64(1_000_000))
        var (sent, done) = ([SessionTag](), Set<SessionTag>())
        var (repeats, refusals) = (0, 0)
        for step in 1...1_500 as ClosedRange<UInt64> {
            time += dice.next() % 1_000
            let (one, other) = (Int(dice.next() % 3), Int(dice.next() % 3))
            switch dice.next() % 10 {
            case 0 where one != other:
                tables[other].takeSlice(of: tables[one], at: time)
                if one == owner, dice.next() % 2 == 0 { owner = other }
            case 1: tables[one].leaderChanged()
            case 2: tables[one].apply(tag(1 << 40 + step, born: time), at: time)
            default:
                if sent.isEmpty || dice.next() % 2 == 0 {
                    let startTime = (time + dice.next() % 90_000 - 45_000) / 20_000 * 20_000
                    sent.append(tag(dice.next() % 3, born: startTime, step))
                }
                let tag = sent[sent.count - 1 - Int(dice.next() % UInt64(min(sent.count, 150)))]
                switch tables[owner].apply(tag, at: time) {
                case .new: try #require(done.insert(tag).inserted)
                case .repeated: repeats += 1
                case .expired, .forgotten: refusals += 1
                case .usedByAnother: Issue.record("the commands have no fingerprints")
                }
            }
        }
        #expect(done.count > 100 && repeats > 50 && refusals > 50)
        for table in tables { #expect(SessionTable.decode(table.bytes)?.bytes == table.bytes) }
    }

    @Test func `a brief session lasts a minute, without the time in which nobody leads`() {
        var table = SessionTable()
        table.apply(tag(1, born: 1_000), at: 1_000)
        table.leaderChanged()
        #expect(table.apply(tag(1, born: 1_000), at: 500_000) == repeated)
        #expect(table.apply(tag(1, born: 1_000), at: 560_000) == repeated)
        #expect(table.apply(tag(1, born: 1_000), at: 560_001) == .expired)
        #expect(table.brief?.count == 0)
    }

    @Test func `a session that is dated a day ahead doesn't lock others out`() {
        var table = SessionTable()
        table.apply(tag(1, born: 86_400_000), at: 1_000)
        #expect(table.apply(tag(2, born: 100_000), at: 100_000) == .new)
    }

    @Test func `any two numbers of a brief session are two commands`() {
        let numbers: [UInt64] = [1, 2, 1 << 19 - 1, 1 << 19, 1 << 19 + 1, 1 << 20, 1 << 62 - 1]
        let tags = numbers.map { tag(.max, born: 1 << 42 - 1, $0) }
        #expect(Set(tags).count == numbers.count)
        #expect(tags.allSatisfy { !$0.isValid && $0.brief?.startTime.milliseconds == 1 << 42 - 1 })
    }

    @Test(arguments: [false, true])
    func `new leaders keep a dead session alive only in format 3`(isUpgraded: Bool) {
        var table = SessionTable()
        if isUpgraded { table.upgrade() }
        _ = table.open(SessionID(1), ttl: 60_000, at: LogIndex(1))
        for second in 1...120 as ClosedRange<UInt64> {
            if second % 30 == 0 { table.leaderChanged() }
            _ = table.advance(to: second * 1_000)
        }
        #expect(table.count == (isUpgraded ? 0 : 1))
    }

    @Test func `slices keep no dead session alive, on either side`() {
        var (giver, receiver) = (SessionTable(), SessionTable())
        _ = giver.open(SessionID(1), ttl: 60_000, at: LogIndex(1))
        _ = receiver.open(SessionID(2), ttl: 60_000, at: LogIndex(1))
        for second in 1...60 as ClosedRange<UInt64> {
            receiver.takeSlice(of: giver, at: second * 1_000)
        }
        #expect(receiver.count == 2)
        receiver.takeSlice(of: giver, at: 62_000)
        #expect(receiver.count == 0)
    }

    @Test func `a restored group knows the opened sessions and the brief ones`() {
        var table = SessionTable()
        _ = table.open(SessionID(1), ttl: 60_000, at: LogIndex(1))
        table.apply(tag(1, born: 50), at: 100)
        var restored = SessionTable()
        restored.unite(with: table, at: .zero)
        #expect(restored.count == 1 && restored.apply(tag(1, born: 50), at: 200) == repeated)
    }

    @Test func `damaged bytes are refused, or are those of another table`() {
        var table = SessionTable()
        for id in 1...3 as ClosedRange<UInt64> { table.apply(tag(id, born: 50), at: 100) }
        let sound = table.bytes
        for place in sound.indices {
            #expect(SessionTable.decode(Array(sound[..<place])) == nil)
            var bytes = sound
            bytes[place] ^= 0xFF
            if let other = SessionTable.decode(bytes) { #expect(other.bytes == bytes) }
        }
    }
}
