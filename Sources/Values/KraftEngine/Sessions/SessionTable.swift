import DequeModule
import KraftRouting
import RaftCore

/// The client sessions of one group. They make a retried command take effect only once.
///
/// A client that gets no answer can't know whether its command was committed, so it retries, and
/// the log may hold the command twice. The client therefore tags each command with a session and a
/// sequence number. The table remembers the tags that it has seen, with their replies. A repeated
/// command gets the stored reply and never reaches the state machine (dissertation section 6.3).
/// A command that has another fingerprint than the first with its tag is refused.
///
/// The table is replicated state beside the user's machine. Only committed entries change it, and
/// it is the same on every replica. For that reason, time is the group's clock, in milliseconds,
/// and all limits are constants of the format. A node's own clock or limits would make replicas
/// differ.
///
/// There are two kinds of session. A client opens an ordinary session with a log entry, and that
/// session expires when it is unused for its time to live. A brief session needs no such entry: see
/// `BriefSessions`. A session of either kind remembers a bounded window of commands. The table
/// reports a command below that window as `forgotten` and doesn't risk executing it twice.
///
/// For each command, the engine calls:
/// 1. `advance` with the group's clock, which expires sessions.
/// 2. `fate`, which tells whether the command is new.
/// 3. `record`, if the command is new and goes to the state machine.
/// 4. `finish`, once the machine has replied.
///
/// Machines apply runs of commands, so several commands may be between `record` and `finish`. How
/// the log is divided into runs doesn't affect the table.
struct SessionTable: Sendable {
    /// The maximum number of open sessions. The table refuses to open more.
    static let sessionLimit = 4_096
    /// How many commands a session remembers. It keeps those with the highest sequences.
    static let windowLimit = 256
    /// A reply is kept until this many bytes of replies have been produced, counted from its start.
    static let replyLimitBytes: UInt64 = 64 << 10
    /// How many ids of ended sessions are remembered. These can't be opened again.
    static let endedLimit = 4_096

    /// What the group's clock showed at the last session entry.
    var clock: UInt64 = 0
    /// The ids of the open sessions, strictly ascending. `sessions[i]` belongs to `ids[i]`.
    var ids: [SessionID] = []
    var sessions: [Session] = []
    /// The ids of the sessions that ended most recently, oldest first. At most `endedLimit`.
    var ended = Deque<SessionID>()
    /// A lower bound of the open sessions' expiry times. It saves `advance` a scan.
    private var earliestExpiry: UInt64 = .max
    /// The leader has changed since the last session entry.
    var isRenewalDue = false
    /// Nil while the table `followsOldRules`.
    var brief: BriefSessions?

    struct Session: Sendable {
        let openedAt: LogIndex
        let ttl: UInt64
        var lastUse: UInt64
        /// Sequences up to this one that aren't in `records` have left the window.
        var floor: UInt64 = 0
        /// The total size of all replies so far.
        var replyBytes: UInt64 = 0
        /// Strictly ascending by sequence. At most `windowLimit` records.
        var records = Deque<Record>()
        /// No stored reply starts before this.
        var oldestKept: UInt64 = 0

        var expiry: UInt64 { lastUse + ttl }
    }

    enum Reply: Hashable, Sendable {
        /// The machine hasn't replied yet.
        case awaited
        case kept([UInt8])
        /// The machine has refused the command, and its reason isn't kept.
        case refused
        /// The machine has refused the command with this `CommandRefusal`.
        case explained([UInt8])
        /// Dropped to keep the session small.
        case dropped

        var bytes: [UInt8]? {
            switch self {
            case .kept(let bytes), .explained(let bytes): bytes
            case .awaited, .refused, .dropped: nil
            }
        }
    }

    /// What should happen to a command.
    enum Fate: Hashable {
        case new
        /// The command was already committed at `index`.
        case repeated(index: LogIndex, Reply)
        /// Another command has used the sequence.
        case usedByAnother
        /// The sequence is below the window, so nobody knows whether the command was executed.
        case forgotten
        /// The session doesn't exist or has ended.
        case expired
    }

    init() {}

    /// The number of open sessions, not counting brief sessions.
    var count: Int { ids.count }
    var isEmpty: Bool { ids.isEmpty && brief?.count ?? 0 == 0 }

    /// From now on the present rules apply.
    mutating func upgrade() { if brief == nil { brief = BriefSessions() } }

    // MARK: Time

    /// Called at each session entry with the group's clock. Returns how many sessions have expired.
    mutating func advance(to time: UInt64) -> Int {
        catchUp(to: time)
        brief?.expire(at: clock)
        guard clock > earliestExpiry else { return 0 }
        var kept = 0
        earliestExpiry = .max
        for index in ids.indices {
            guard clock <= sessions[index].expiry else {
                remember(ended: ids[index])
                continue
            }
            earliestExpiry = min(earliestExpiry, sessions[index].expiry)
            if kept < index {
                ids[kept] = ids[index]
                sessions.swapAt(kept, index)
            }
            kept += 1
        }
        let expired = ids.count - kept
        ids.removeLast(expired)
        sessions.removeLast(expired)
        return expired
    }

    /// Notes that a new leader's term has begun.
    ///
    /// No client could use its session while the group had no leader. The time between the last
    /// session entry and the next therefore doesn't count towards expiry.
    mutating func leaderChanged() { isRenewalDue = !isEmpty }

    /// Advances the clock and performs a renewal that is due. Expires no session.
    mutating func catchUp(to time: UInt64) {
        let before = clock
        clock = max(clock, time)
        guard isRenewalDue else { return }
        guard !followsOldRules else { return renewAll() }
        isRenewalDue = false
        delayExpiry(by: clock - before)
    }

    /// Delays every session's expiry by `span`. The caller has advanced `clock` by at least `span`.
    mutating func delayExpiry(by span: UInt64) {
        guard span > 0 else { return }
        for index in sessions.indices { sessions[index].lastUse += span }
        brief?.delayExpiry(by: span)
        updateEarliestExpiry()
    }

    mutating func renewAll() {
        isRenewalDue = false
        for index in sessions.indices { sessions[index].lastUse = clock }
        updateEarliestExpiry()
    }

    mutating func updateEarliestExpiry() {
        earliestExpiry = sessions.reduce(.max) { min($0, $1.expiry) }
    }

    private mutating func remember(ended id: SessionID) {
        if ended.count == SessionTable.endedLimit { ended.removeFirst() }
        ended.append(id)
    }

    // MARK: Opening and closing

    enum Opening: Hashable {
        /// The index of the opening entry. For a repeated opening, the index of the first one.
        case opened(LogIndex)
        /// The session is open with another time to live.
        case taken
        /// A session with this id has already ended.
        case ended
        case full
    }

    mutating func open(_ id: SessionID, ttl: UInt64, at index: LogIndex) -> Opening {
        let position = lowerBound(id)
        if position < ids.count, ids[position] == id {
            guard sessions[position].ttl == ttl else { return .taken }
            sessions[position].lastUse = clock
            return .opened(sessions[position].openedAt)
        }
        // A late duplicate of an opening must not restart a session's sequences.
        guard !ended.contains(id) else { return .ended }
        guard ids.count < SessionTable.sessionLimit else { return .full }
        let session = Session(openedAt: index, ttl: ttl, lastUse: clock)
        ids.insert(id, at: position)
        sessions.insert(session, at: position)
        earliestExpiry = min(earliestExpiry, session.expiry)
        return .opened(index)
    }

    /// Restarts the session's time to live. Returns false if the session isn't open.
    mutating func touch(_ id: SessionID) -> Bool {
        guard let index = position(of: id) else { return false }
        sessions[index].lastUse = clock
        return true
    }

    mutating func close(_ id: SessionID) {
        guard let index = position(of: id) else { return }
        ids.remove(at: index)
        sessions.remove(at: index)
        remember(ended: id)
    }

    private func position(of id: SessionID) -> Int? {
        let index = lowerBound(id)
        return index < ids.count && ids[index] == id ? index : nil
    }

    private func lowerBound(_ id: SessionID) -> Int {
        countOfLeading(ids.count) { ids[$0] < id }
    }

    // MARK: Commands

    /// Decides what to do with a command, and counts it as a use of its session. A new command
    /// changes nothing else yet, because it may still be refused and retried.
    mutating func fate(of tag: SessionTag) -> Fate {
        if BriefSessions.Command(tag) == nil, let index = position(of: tag.session) {
            sessions[index].lastUse = clock
        }
        return expectedFate(of: tag)
    }

    /// Like `fate`, and changes nothing.
    func expectedFate(of tag: SessionTag) -> Fate {
        if let command = BriefSessions.Command(tag) { return brief?.fate(of: command) ?? .new }
        guard let index = position(of: tag.session) else { return .expired }
        return sessions[index].fate(of: tag.sequence, fingerprint: tag.fingerprint)
    }

    /// Records a new command that is about to be executed. Pass the ticket to `finish`.
    mutating func record(_ tag: SessionTag, at index: LogIndex) -> Ticket {
        if let command = BriefSessions.Command(tag) {
            upgrade()
            brief?.record(command, at: index, clock: clock)
            return Ticket(tag: tag, openedAt: index)
        }
        guard let offset = position(of: tag.session) else {
            preconditionFailure("records a command of an unknown session")
        }
        sessions[offset].insert(
            Record(sequence: tag.sequence, index: index, fingerprint: tag.fingerprint))
        return Ticket(tag: tag, openedAt: sessions[offset].openedAt)
    }

    /// Does `fate` and `record` in one step for the usual command: the next of a known brief session.
    /// Does nothing and returns nil for any other.
    mutating func recordIfNext(_ tag: SessionTag, at index: LogIndex) -> Ticket? {
        guard let command = BriefSessions.Command(tag), brief?.append(command, at: index) == true
        else { return nil }
        return Ticket(tag: tag, openedAt: index)
    }

    /// The table without fingerprints, which a cluster of any format can restore.
    var withoutFingerprints: SessionTable {
        var table: SessionTable = self
        for index in sessions.indices { table.sessions[index].dropFingerprints() }
        table.brief?.dropFingerprints()
        return table
    }

    struct Ticket: Hashable {
        var tag: SessionTag
        var openedAt: LogIndex
    }

    /// Stores the machine's reply or refusal; nil for a refusal without a reason. Call in log order.
    mutating func finish(_ ticket: Ticket, reply: UnsafeRawBufferPointer?, isRefusal: Bool = false)
    {
        if let command = BriefSessions.Command(ticket.tag) {
            brief?.finish(command, reply: reply, isRefusal: isRefusal)
            return
        }
        // A later entry of the same run may have ended the session.
        guard let index = position(of: ticket.tag.session),
            sessions[index].openedAt == ticket.openedAt
        else { return }
        sessions[index].finish(ticket.tag.sequence, reply: reply, isRefusal: isRefusal)
    }
}

extension SessionTable.Session {
    typealias Record = SessionTable.Record

    func fate(of sequence: UInt64, fingerprint: UInt32) -> SessionTable.Fate {
        let position = lowerBound(sequence)
        if position < records.count, records[position].sequence == sequence {
            guard !records[position].differs(from: fingerprint) else { return .usedByAnother }
            return .repeated(index: records[position].index, records[position].reply)
        }
        return sequence <= floor ? .forgotten : .new
    }

    func lowerBound(_ sequence: UInt64) -> Int {
        // The sequence is nearly always higher than the last one.
        let last: Int = records.count - 1
        guard last >= 0, records[last].sequence >= sequence else { return records.count }
        // And most sessions leave no gaps.
        let guess: Int = last - Int(clamping: records[last].sequence - sequence)
        if guess >= 0, records[guess].sequence == sequence { return guess }
        return countOfLeading(records.count) { records[$0].sequence < sequence }
    }

    /// Like `insert`, if the record follows all others. Otherwise returns false.
    mutating func append(_ record: Record) -> Bool {
        guard !records.isEmpty, records[records.count - 1].sequence < record.sequence else {
            return false
        }
        if records.count == SessionTable.windowLimit { floor = records.removeFirst().sequence }
        records.append(record)
        return true
    }

    mutating func insert(_ record: Record) {
        records.insert(record, at: lowerBound(record.sequence))
        guard records.count > SessionTable.windowLimit else { return }
        floor = records.removeFirst().sequence
    }

    /// Stores a reply. Its size counts even if its record has left the window in the meantime.
    /// Which replies are kept therefore doesn't depend on how many commands the machine got at
    /// once.
    mutating func finish(
        _ sequence: UInt64, reply: UnsafeRawBufferPointer?, isRefusal: Bool = false
    ) {
        let start = replyBytes
        replyBytes += UInt64(reply?.count ?? 0)
        let position = lowerBound(sequence)
        if position < records.count, records[position].sequence == sequence {
            records[position].finish(with: reply, at: start)
            if isRefusal, let reply { records[position].reply = .explained(Array(reply)) }
        }
        if replyBytes - oldestKept > SessionTable.replyLimitBytes { dropReplies() }
    }

    mutating func dropFingerprints() {
        for index in records.indices { records[index].fingerprint = 0 }
    }

    mutating func dropReplies() {
        oldestKept = replyBytes
        for index in records.indices {
            guard records[index].hasKeptReply else { continue }
            if replyBytes - records[index].replyStart > SessionTable.replyLimitBytes {
                records[index].reply = records[index].isExplained ? .refused : .dropped
            } else {
                oldestKept = min(oldestKept, records[index].replyStart)
            }
        }
    }
}
