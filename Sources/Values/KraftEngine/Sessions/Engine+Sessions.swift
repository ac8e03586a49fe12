import KraftRouting
import RaftCore

/// Commands that take effect once, however often and through whichever node they are proposed (Raft
/// dissertation, section 6.3).
///
/// A client tags each command with a session and a sequence number. A retry creates a log entry
/// like the first attempt. When the entries are applied, the group's `SessionTable` detects the
/// repetition, and only the first command goes to the state machine. The machine gets commands in
/// batches, so each entry leaves a note, and `settleSessions` handles the notes after the batch.
extension Engine {
    // MARK: Proposing

    /// Whether the state machine would get a command with this tag, if it were the next entry here.
    package func wouldExecute(_ tag: SessionTag, in slot: GroupSlot) -> Bool {
        groups[slot].sessions?.table.expectedFate(of: tag) ?? .new == .new
    }

    /// Like `propose`, but within a session of the group. Of all entries with this tag, only one
    /// takes effect. The other entries get the same reply and index.
    ///
    /// The proposal is refused with `sessionExpired` if the session isn't open when the entry is
    /// applied. It ends as `forgotten` if `SessionTable` no longer has the sequence or its reply.
    /// The session doesn't remember a `staleRoute` refusal, so the caller may retry that command
    /// with the same sequence. From format 9 on, the proposal is refused if the session has used the
    /// sequence with another fingerprint.
    package mutating func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, session tag: SessionTag,
        route: Epoch? = nil, token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard tag.isSound else { return refuse(.local(token), .malformed) }
        var tag: SessionTag = tag
        if tag.fingerprint != 0, format < .wholeCalls { tag.fingerprint = 0 }
        proposeEntry(slot, .sessionCommand, token: token, deadline: deadline) { writer in
            SessionEntry.write(tag, route: route?.rawValue ?? 0, command, into: &writer)
        }
    }

    /// Opens, touches or closes sessions of the group. Completes like a proposal, with an empty
    /// reply except for `touch`. Refused with `overloaded` if the group has the maximum number of
    /// sessions, and with `sessionTaken` or `sessionExpired` if the id is or was in use.
    package mutating func changeSessions(
        _ slot: GroupSlot, _ change: SessionChange, token: RequestToken, deadline: Instant,
        now: Instant
    ) {
        guard change.isValid else { return refuse(.local(token), .malformed) }
        proposeEntry(slot, .session, token: token, deadline: deadline) { writer in
            SessionEntry.write(change, into: &writer)
        }
    }

    private mutating func proposeEntry(
        _ slot: GroupSlot, _ kind: EntryKind, token: RequestToken, deadline: Instant,
        _ fill: (inout ByteWriter) -> Void
    ) {
        var writer = ByteWriter()
        swap(&writer, &sessionScratch)
        writer.removeAll()
        fill(&writer)
        writer.bytes.withUnsafeBytes { payload in
            take(
                slot, kind, payload, route: 0, origin: .local(token), deadline: deadline)
        }
        // An unusually large buffer is freed and not kept for reuse.
        if writer.count <= 64 << 10 { swap(&writer, &sessionScratch) }
    }

    // MARK: Applying

    /// Applies a committed entry that opens, touches or closes sessions.
    mutating func changeSessions(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer
    ) {
        guard let change = SessionEntry.change(payload) else {
            preconditionFailure("an accepted session entry can't be read")
        }
        let sessions = sessions(of: slot)
        advanceClock(sessions, slot, by: payload)
        if SessionEntry.isUpgrading(payload) { sessions.table.upgrade() }
        let ending: GroupSessions.Ending
        switch change {
        case .open(let id, let ttl):
            switch sessions.table.open(id, ttl: ttl, at: index) {
            case .opened(let first): ending = .done(index: first, reply: [])
            case .taken: ending = .refused(.sessionTaken)
            case .ended: ending = .refused(.sessionExpired)
            case .full: ending = .refused(.overloaded)
            }
        case .touch(let ids):
            var missing = ByteWriter()
            for id in ids where !sessions.table.touch(id) { missing.write(id.rawValue) }
            ending = .done(index: index, reply: missing.bytes)
        case .close(let id):
            sessions.table.close(id)
            ending = .done(index: index, reply: [])
        }
        sessions.notes.append(.ended(index: index, ending))
    }

    /// Applies a committed session command. Adds it to the machine's batch, unless it is a
    /// repetition or must be refused.
    mutating func takeSessionCommand(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer
    ) {
        guard let command = SessionEntry.command(payload) else {
            preconditionFailure("an accepted session command can't be read")
        }
        let sessions = sessions(of: slot)
        advanceClock(sessions, slot, by: payload)
        let isServed: Bool = groups[slot].routes.contains(command.route)
        if isServed, let ticket = sessions.table.recordIfNext(command.tag, at: index) {
            sessions.notes.append(.executed(ticket, position: applyScratch.count))
            return collect(slot, index, command.bytes)
        }
        let note: GroupSessions.Note
        switch sessions.table.fate(of: command.tag) {
        case .new:
            guard isServed else {
                rare.staleRoutes += 1
                sessions.notes.append(.ended(index: index, .refused(.staleRoute)))
                return
            }
            let ticket = sessions.table.record(command.tag, at: index)
            note = .executed(ticket, position: applyScratch.count)
            collect(slot, index, command.bytes)
        case .repeated(let first, let reply):
            rare.sessionRepeats += 1
            note = repetition(sessions, command.tag, index, first, reply)
        case .usedByAnother: note = .ended(index: index, .refusedByMachine(.usedNumber))
        case .forgotten:
            rare.sessionRepeatsForgotten += 1
            note = .ended(index: index, .forgotten)
        case .expired:
            rare.sessionsRefused += 1
            note = .ended(index: index, .refused(.sessionExpired))
        }
        sessions.notes.append(note)
    }

    /// How to answer the entry at `index`, which repeats the command that was committed at `first`.
    private mutating func repetition(
        _ sessions: GroupSessions, _ tag: SessionTag, _ index: LogIndex, _ first: LogIndex,
        _ reply: SessionTable.Reply
    ) -> GroupSessions.Note {
        switch reply {
        case .awaited:
            guard let position = sessions.position(of: tag) else {
                preconditionFailure("a command without a reply isn't in the current batch")
            }
            return .repeats(index: index, first: first, position: position)
        case .kept(let bytes): return .ended(index: index, .done(index: first, reply: bytes))
        case .refused: return .ended(index: index, .refusedByMachine(.unexplained))
        case .explained(let bytes):
            return .ended(index: index, .refusedByMachine(CommandRefusal(bytes: bytes)))
        case .dropped:
            rare.sessionRepeatsForgotten += 1
            return .ended(index: index, .forgotten)
        }
    }

    mutating func sessions(of slot: GroupSlot) -> GroupSessions {
        if let sessions = groups[slot].sessions { return sessions }
        return groups[slot].createSessions()
    }

    mutating func advanceClock(
        _ sessions: GroupSessions, _ slot: GroupSlot, by payload: UnsafeRawBufferPointer
    ) {
        takeStamp(slot, payload)
        rare.sessionsExpired += UInt64(sessions.table.advance(to: groups[slot].time.milliseconds))
    }

    // MARK: Answering

    /// Called when the machine has replied to a batch of commands. Stores the replies to session
    /// commands, and answers the entries that weren't passed to the machine.
    ///
    /// - `last`: the last entry that was applied. The machine may have stopped before the others.
    mutating func settleSessions(
        _ slot: GroupSlot, _ replies: borrowing ReplyBuffer, upTo last: LogIndex
    ) {
        guard let sessions = groups[slot].sessions, !sessions.notes.isEmpty else { return }
        for note in sessions.notes where note.isSettled(by: replies.count, upTo: last) {
            switch note {
            case .executed(let ticket, let position) where replies.isRefusal(position):
                let isKept: Bool = keepsReasons(slot)
                replies.writer.bytes[replies.reply(position)].withUnsafeBytes {
                    sessions.table.finish(
                        ticket, reply: isKept && !$0.isEmpty ? $0 : nil, isRefusal: true)
                }
            case .repeats(let index, _, let position) where replies.isRefusal(position):
                end(
                    slot, index,
                    .refusedByMachine(
                        CommandRefusal(bytes: replies.writer.bytes[replies.reply(position)])))
            case .executed(let ticket, let position):
                let range: Range<Int> = replies.reply(position)
                replies.writer.bytes.withUnsafeBytes {
                    sessions.table.finish(ticket, reply: .init(rebasing: $0[range]))
                }
            case .run(let before, let positions):
                guard let command = BriefSessions.Command(before) else {
                    preconditionFailure("a run is in a brief session")
                }
                let isKept: Bool =
                    positions.contains { replies.isRefusal($0) } && keepsReasons(slot)
                sessions.table.brief?.withSession(of: command) {
                    $0.finish(after: command.number, positions, in: replies, keepsReasons: isKept)
                }
            case .repeats(let index, let first, let position):
                let reply = Array(replies.writer.bytes[replies.reply(position)])
                end(slot, index, .done(index: first, reply: reply))
            case .ended(let index, let ending): end(slot, index, ending)
            }
        }
        sessions.notes.removeAll(keepingCapacity: sessions.notes.count <= 256)
    }

    /// What a session remembers of a refusal is part of the format.
    private func keepsReasons(_ slot: GroupSlot) -> Bool { groups[slot].auditLevel >= .footprints }

    private mutating func end(
        _ slot: GroupSlot, _ index: LogIndex, _ ending: GroupSessions.Ending
    ) {
        guard let origin = takePending(slot, at: index) else { return }
        switch ending {
        case .done(let first, let reply):
            let start = effects.replyBytes.count
            effects.replyBytes.write(raw: reply)
            complete(origin, .done(index: first, replyStart: start, replyCount: reply.count))
        case .refused(let refusal):
            refuse(origin, refusal, leader: groups[slot].raft.leader)
        case .refusedByMachine(let refusal): refuse(origin, because: refusal)
        case .forgotten: complete(origin, .forgotten)
        }
    }

    // MARK: Status

    /// The number of open sessions in a group, as far as this node has applied its log.
    package func sessionCount(of slot: GroupSlot) -> Int {
        groups[slot].sessions?.table.count ?? 0
    }

    /// A 64-bit hash of a group's sessions. Equal on all replicas that have applied the same index.
    /// Zero for a group that never had a session.
    package func sessionDigest(of slot: GroupSlot) -> UInt64 {
        groups[slot].sessions?.table.digest() ?? 0
    }
}

extension EntryKind {
    /// How many bytes a valid proposal of this kind may hold in addition to a client's command.
    @inline(__always)
    func headerSize(of proposal: UnsafeRawBufferPointer) -> Int {
        switch self {
        case .sessionCommand: SessionEntry.commandOffset(in: proposal)
        // Has its own limit, and contains no client command.
        case .session: SessionEntry.changeHeaderSize + 8 * SessionChange.touchLimit
        default: 0
        }
    }
}
