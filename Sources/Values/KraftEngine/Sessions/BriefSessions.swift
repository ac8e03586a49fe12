import DequeModule
import KraftRouting
import RaftCore

/// The brief sessions of one group: short-lived sessions that cost no log entries of their own. A
/// session lets the group detect a retried command, so that the command takes effect only once.
/// This value is part of the group's replicated `SessionTable`.
///
/// Nobody opens, touches or closes a brief session. Its first command creates it. A full table
/// never refuses a session, but evicts the oldest one.
///
/// Each command carries its session's id and start time. Sessions end in order of start time, and
/// `horizon` is the last session that ended. The group therefore knows every session after
/// `horizon` that has sent it a command, and it refuses the commands of all earlier sessions. An
/// evicted session can't be mistaken for an unseen one. This holds however wrong the clocks are,
/// and also after two groups' sessions are merged.
struct BriefSessions: Sendable {
    typealias Session = SessionTable.Session

    /// The maximum number of sessions. Above this number, the oldest session is evicted.
    static let limit = 32_768
    /// How long a session lives after its first command, unless it is evicted.
    static let timeToLiveMilliseconds: UInt64 = 60_000

    struct Key: Hashable, Comparable, Sendable {
        var startTime: UInt64
        var id: SessionID

        static func < (a: Key, b: Key) -> Bool { (a.startTime, a.id) < (b.startTime, b.id) }
    }

    private struct Entry {
        var key: Key
        var session: Session
    }

    /// A command's session, and the command's sequence number in that session.
    struct Command {
        let key: Key
        let number: UInt64
        let fingerprint: UInt32

        /// Nil for a command of a session that was opened.
        init?(_ tag: SessionTag) {
            guard let (startTime, number) = tag.brief else { return nil }
            key = Key(startTime: startTime.milliseconds, id: tag.session)
            (self.number, fingerprint) = (number, tag.fingerprint)
        }

        func record(at index: LogIndex) -> SessionTable.Record {
            SessionTable.Record(sequence: number, index: index, fingerprint: fingerprint)
        }
    }

    /// The highest key of a session that has ended. It never falls.
    private var horizon = Key(startTime: 0, id: SessionID(0))
    /// Strictly ascending by key, and all keys are above `horizon`. At most `limit` entries. A
    /// session's `lastUse` starts as the time of its first command, and later commands don't renew
    /// it.
    private var entries = Deque<Entry>()
    /// Where the latest command found its session. A run's commands search for it once. Not replicated.
    private var latest: Int = 0

    init() {}

    var count: Int { entries.count }
    var sessions: [Session] { entries.map(\.session) }

    // MARK: Commands

    func fate(of command: Command) -> SessionTable.Fate {
        guard command.key > horizon else { return .expired }
        guard let index = position(of: command.key) else { return .new }
        return entries[index].session.fate(of: command.number, fingerprint: command.fingerprint)
    }

    /// Records a command whose fate is `new`.
    mutating func record(_ command: Command, at index: LogIndex, clock: UInt64) {
        let position = lowerBound(command.key)
        if position == count || entries[position].key != command.key {
            let timeToLive = BriefSessions.timeToLiveMilliseconds
            entries.insert(
                Entry(
                    key: command.key,
                    session: Session(openedAt: index, ttl: timeToLive, lastUse: clock)),
                at: position)
        }
        entries[position].session.insert(command.record(at: index))
        makeRoom()
    }

    /// See `SessionTable.recordIfNext`.
    mutating func append(_ command: Command, at index: LogIndex) -> Bool {
        find(command.key)
            && entries[latest].session.append(command.record(at: index))
    }

    /// Lends a command's session; nil if that has ended.
    @inline(__always) @discardableResult
    mutating func withSession<Result>(of command: Command, _ body: (inout Session) -> Result)
        -> Result?
    {
        find(command.key) ? body(&entries[latest].session) : nil
    }

    /// Reads an entry in place. The deque's getter would copy it, and count its references.
    @inline(__always)
    private mutating func test(_ index: Int, _ holds: (inout Entry) -> Bool)
        -> Bool
    { index < count && holds(&entries[index]) }

    /// Moves `latest` to a session, and returns whether there is one.
    @inline(__always)
    private mutating func find(_ key: Key) -> Bool {
        if test(latest, { $0.key == key }) { return true }
        // The sessions in use are the youngest.
        for index in (max(0, count - 3)..<count).reversed() where test(index, { $0.key == key }) {
            latest = index
            return true
        }
        latest = countOfLeading(count) { index in test(index) { $0.key < key } }
        return test(latest) { $0.key == key }
    }

    mutating func finish(_ command: Command, reply: UnsafeRawBufferPointer?, isRefusal: Bool) {
        // The session may have ended during the same run of commands.
        if find(command.key) {
            entries[latest].session.finish(command.number, reply: reply, isRefusal: isRefusal)
        }
    }

    private func position(of key: Key) -> Int? {
        let index = lowerBound(key)
        return index < count && entries[index].key == key ? index : nil
    }

    private func lowerBound(_ key: Key) -> Int {
        countOfLeading(count) { entries[$0].key < key }
    }

    /// The oldest session, which each command checks for expiry, and the youngest ones.
    func describeMemory(in set: inout WorkingSet) {
        set.add(storageOf: entries, byteCount: 128)
        entries.withContiguousStorageIfAvailable { all in
            for index in all.indices.suffix(3) {
                set.add(all.baseAddress?.advanced(by: index), byteCount: MemoryLayout<Entry>.size)
                set.add(storageOf: all[index].session.records)
                all[index].session.records.withContiguousStorageIfAvailable { set.add(endOf: $0) }
            }
        }
    }

    // MARK: Ending

    /// Ends the oldest sessions whose lifetime has passed.
    ///
    /// A session stays if a wrong clock has put its start time in the future. Ending that session
    /// would move `horizon` into the future, and the group would refuse every session born before
    /// then.
    mutating func expire(at clock: UInt64) {
        let timeToLive: UInt64 = BriefSessions.timeToLiveMilliseconds
        while test(0, { $0.session.expiry < clock && $0.key.startTime + timeToLive < clock }) {
            horizon = entries.removeFirst().key
        }
    }

    private mutating func makeRoom() {
        while count > BriefSessions.limit { horizon = entries.removeFirst().key }
    }

    mutating func dropFingerprints() {
        for index in entries.indices { entries[index].session.dropFingerprints() }
    }

    mutating func delayExpiry(by span: UInt64) {
        for index in entries.indices { entries[index].session.lastUse += span }
    }

    /// Merges another group's sessions into these. The higher horizon wins, because one of the
    /// groups may have forgotten any session up to that horizon.
    mutating func unite(with other: BriefSessions) {
        horizon = max(horizon, other.horizon)
        let own = entries
        var theirs = other.entries.drop { $0.key <= horizon }
        entries = []
        for var entry in own where entry.key > horizon {
            while let next = theirs.first, next.key <= entry.key {
                theirs.removeFirst()
                if next.key < entry.key {
                    entries.append(next)
                } else {
                    entry.session.unite(with: next.session)
                }
            }
            entries.append(entry)
        }
        entries.append(contentsOf: theirs)
        makeRoom()
    }
}

// MARK: Encoding

extension BriefSessions {
    func encode(into writer: inout ByteWriter) {
        writer.write(horizon.startTime)
        writer.write(horizon.id.rawValue)
        writer.write(UInt32(count))
        for entry in entries {
            writer.write(entry.key.startTime)
            writer.write(entry.key.id.rawValue)
            entry.session.encode(into: &writer)
        }
    }

    /// - `clock`: the clock of the `SessionTable` that these sessions belong to.
    init(from reader: inout ByteReader, clock: UInt64) throws(ByteReader.Malformed) {
        horizon = Key(startTime: try reader.readNumber(), id: SessionID(try reader.read()))
        let count = try reader.read(UInt32.self)
        guard count <= BriefSessions.limit else { throw ByteReader.Malformed() }
        for _ in 0..<count {
            let key = Key(startTime: try reader.readNumber(), id: SessionID(try reader.read()))
            let session = try Session(from: &reader)
            guard key > entries.last?.key ?? horizon, session.lastUse <= clock else {
                throw ByteReader.Malformed()
            }
            entries.append(Entry(key: key, session: session))
        }
    }
}

extension Engine {
    /// The start time for a brief session that begins now. Nil if this node doesn't know the time.
    package func sessionStartTime(now: Instant) -> GroupTime? {
        let time = clock.time(at: now)
        return clock.isSettled && time < SessionTag.startTimeLimit ? time : nil
    }
}
