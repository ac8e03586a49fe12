/// Answers polls for changes from the journals of one adapter (event loop). Loop-confined.
///
/// A journal has only committed changes, so any replica sends them at once. But a replica that is cut
/// off looks idle. So it says "no changes" and "not here" only after a leader has confirmed its
/// state, as for a linearizable read. `GroupService` makes that read, and then calls `answer`.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class ChangeService: @unchecked Sendable {
    private static let waiterLimit: Int = 131_072
    /// How often waiting polls are checked for timeouts, and their replicas for faults.
    private static let tickMilliseconds: UInt64 = 50
    /// The most records that one page looks at.
    private static let pageLimit: Int = 8_192

    private let host: any CallHost
    private let keyspaces: Keyspaces
    /// Has a leader confirm the replica's state for a call.
    private let confirm: (GroupCall) -> Void
    private var waiting: [GroupID: WaitingPolls] = [:]
    private var timer: (any RepeatingTimer)?

    init(_ host: any CallHost, _ keyspaces: Keyspaces, confirm: @escaping (GroupCall) -> Void) {
        (self.host, self.keyspaces, self.confirm) = (host, keyspaces, confirm)
    }

    /// Checks a poll, completes its group's id, and gives its parts the keyspace's key function.
    func admit(_ pending: PendingPoll, in table: KeyspaceTable) throws(KraftError) {
        for part in pending.poll.parts { try table.check(part.placement, of: nil) }
        guard case .read(let source, var pieces) = pending.poll.request else { return }
        if let function = table.first.keyFunction {
            for index in pieces.indices { pieces[index].part = pieces[index].part.with(function) }
        }
        pending.poll.request = .read(host.journals.completing(source, on: host), pieces)
    }

    /// Answers a poll that may wait, or holds it. Returns false if the replica must be confirmed
    /// first.
    func serveAtOnce(_ call: GroupCall, _ pending: PendingPoll, _ slot: GroupSlot) -> Bool {
        guard pending.poll.wait > .zero, case .read(let source, let pieces) = pending.poll.request,
            pieces.allSatisfy({ $0.loadedBefore == nil }),
            let journal = host.journals.journal(at: slot, on: host), journal.source.id == source.id,
            let changes = journal.changes(for: pieces, pending.poll)
        else { return false }
        if changes.hasNews {
            send(changes, to: call)
        } else if host.journals.waiterCount >= ChangeService.waiterLimit {
            let reason: String =
                "the limit of \(ChangeService.waiterLimit) waiting polls is reached"
            call.refused(KraftError(.overloaded, reason, group: source.name))
        } else {
            hold(call, pending, journal, slot)
        }
        return true
    }

    /// Answers a poll on a replica that a leader has confirmed.
    func answer(
        _ poll: ChangePoll, from box: MachineBox, at slot: GroupSlot, of keyspace: HostedKeyspace,
        lastLock: LogIndex, under attempt: TransactionID?, stalledAt stalledTime: GroupTime?
    ) -> EncodedAnswer {
        guard box.traits.hasFeed else {
            let reason: String = "only records, a cache and SQLite have a feed of changes"
            return .failed(KraftError(.notImplemented, reason))
        }
        if case .scan(let part, let keys) = poll.request {
            // A client's token is checked only for the poll's own interval.
            let wanted = PageRequest(
                interval: keys.intersection(poll.interval),
                part: part.with(keyspace.table.first.keyFunction),
                limit: poll.limit, visitLimit: ChangeService.pageLimit,
                sizeLimitBytes: min(poll.sizeLimitBytes, GroupJournal.readLimitBytes),
                stalledTime: stalledTime)
            guard box.anyWorker != nil else {
                return wanted.scan(box, of: keyspace, lastLock: lastLock, under: attempt)
            }
            return .slow {
                let answer: EncodedAnswer = wanted.scan(
                    box, of: keyspace, lastLock: lastLock, under: attempt)
                return { answer }
            }
        }
        let wanted: PageRequest? = pageRequest(for: poll, at: slot)
        guard box.anyWorker != nil else { return finish(poll, wanted?.read(box), slot, keyspace) }
        // The worker's answer comes after those of its earlier batches, and before those of later
        // ones. So the journal is then exactly as far as the page.
        return .slow { [self] in
            let page: RecordsPage? = wanted?.read(box)
            return { [self] in finish(poll, page, slot, keyspace) }
        }
    }

    private func finish(
        _ poll: ChangePoll, _ page: RecordsPage?, _ slot: GroupSlot, _ keyspace: HostedKeyspace
    ) -> EncodedAnswer {
        guard let journal = host.journals.journal(at: slot, on: host) else {
            return .failed(KraftError(.unavailable, "the group's state isn't usable here"))
        }
        var reply: ChangeReply = answerFromJournals(poll, of: keyspace)
        switch poll.request {
        case .start(let part):
            reply = .joined(
                part, journal.source, version: journal.end, journal.mark(at: journal.end))
        case .read(let source, _) where source.name == journal.source.name:
            // An earlier group of this name is gone, so it must not look idle.
            if source.id != journal.source.id { reply = .uncovered }
        default: break
        }
        if let page, case .changes(var changes) = reply, isAtState(changes, slot) {
            guard page.append(to: &changes) else {
                let reason: String = "a record has over \(GroupJournal.entryLimitBytes) bytes"
                return .failed(KraftError(.tooLarge, reason, group: journal.source.name))
            }
            reply = .changes(changes)
        }
        return .bytes(ByteWriter.bytes(of: reply) ?? [])
    }

    /// Answers from any of the keyspace's journals, however old their replicas' states are.
    func answerFromJournals(_ poll: ChangePoll, of keyspace: HostedKeyspace) -> ChangeReply {
        // A cursor comes from a client, whose token is checked only for this keyspace.
        func isOwn(_ journal: GroupJournal) -> Bool {
            let name: GroupName = journal.source.name
            guard journal.boxType == keyspace.boxType else { return false }
            return keyspace.namesItsGroups
                ? keyspace.table.contains(name)
                : keyspaces.host(forGroup: name.string)?.namesItsGroups != true
        }
        switch poll.request {
        case .read(let source, let pieces):
            if let slot = host.inspect({ $0.slot(of: source.id) }) {
                _ = host.journals.journal(at: slot, on: host)
            }
            guard let journal = host.journals.journal(of: source.id), isOwn(journal) else { break }
            return journal.changes(for: pieces, poll).map { .changes($0) } ?? .uncovered
        case .locate(let part, let version):
            let found: [GroupJournal] = host.journals.journals {
                $0.arrival(of: part, leftAt: version) != nil && isOwn($0)
            }
            guard case (var move, let owned)? = found.first?.arrival(of: part, leftAt: version)
            else { break }
            move.mark = found[0].mark(at: move.position)
            return .located(move, found[0].source, owned: owned)
        case .cancel:
            for line in Array(waiting.values) {
                for waiter in take(from: line, { $0.take(id: poll.id).map { [$0] } ?? [] }) {
                    waiter.call.refused(.cancelled())
                }
            }
        case .start, .scan: break
        }
        return .uncovered
    }

    // MARK: Pages

    /// Whether a reply ends at the version that the machine has now.
    private func isAtState(_ changes: ChangeReply.Changes, _ slot: GroupSlot) -> Bool {
        !changes.hasMore && changes.move == nil
            && changes.version == host.inspect { $0.appliedVersions(of: slot)?.upperBound }
    }

    /// The page that fits into the poll's reply; nil if it needs none, or must catch up first.
    private func pageRequest(for poll: ChangePoll, at slot: GroupSlot) -> PageRequest? {
        guard case .read(let source, let pieces) = poll.request,
            let piece = pieces.first(where: { $0.loadedBefore != nil }),
            let start = piece.loadedBefore,
            let journal = host.journals.journal(at: slot, on: host), journal.source.id == source.id,
            let changes = journal.changes(for: pieces, poll), isAtState(changes, slot),
            changes.count < poll.limit, changes.records.count < GroupJournal.readLimitBytes
        else { return nil }
        // A client's cursor must not lead out of the keys that its token allows.
        let first: [UInt8] =
            start.lexicographicallyPrecedes(poll.interval.start) ? poll.interval.start : start
        return PageRequest(
            interval: KeyInterval(start: first, end: poll.interval.end), part: piece.part,
            limit: poll.limit - changes.count, visitLimit: ChangeService.pageLimit,
            sizeLimitBytes: min(poll.sizeLimitBytes, GroupJournal.readLimitBytes))
    }

    // MARK: Polls that wait

    private func hold(
        _ call: GroupCall, _ pending: PendingPoll, _ journal: GroupJournal, _ slot: GroupSlot
    ) {
        if let old = waiting[journal.source.id], old.journal !== journal {
            release(take(from: old) { $0.takeAll() })
        }
        let line: WaitingPolls = waiting[journal.source.id] ?? WaitingPolls(journal, slot)
        (waiting[journal.source.id], journal.isWatched) = (line, true)
        // Leave half of the time for the confirmation.
        let rest: Nanoseconds = call.attempt.deadline - host.now
        let end: Instant = host.now + min(pending.poll.wait, Nanoseconds(rest.rawValue / 2))
        line.add(
            .init(call: call, pending: pending, end: end, addedBytes: host.journals.addedBytes))
        host.journals.waiterCount += 1
        guard timer == nil else { return }
        timer = host.every(milliseconds: ChangeService.tickMilliseconds) { [unowned self] in tick()
        }
    }

    /// Answers the polls for which this turn has brought changes.
    func turnEnds() {
        host.journals.prune(on: host)
        for journal in host.journals.takeTouched() {
            guard let line = waiting[journal.source.id], line.journal === journal else { continue }
            guard host.journals.journal(of: journal.source.id) === journal else {
                release(take(from: line) { $0.takeAll() })
                continue
            }
            for waiter in take(from: line, { $0.takeConcerned() }) {
                guard case .read(_, let pieces) = waiter.pending.poll.request,
                    let changes = journal.changes(for: pieces, waiter.pending.poll)
                else {
                    release([waiter])
                    continue
                }
                send(changes, to: waiter.call)
            }
        }
    }

    private func tick() {
        let now: Instant = host.now
        // A reader must learn how far it is before the ring drops that version. Otherwise it couldn't
        // go on at another replica.
        let oldBytes: Int = host.journals.addedBytes - host.journals.limitBytes / 2
        for id in waiting.keys.sorted() {
            guard let line = waiting[id] else { continue }
            let isServing: Bool =
                host.journals.journal(at: line.slot, on: host) === line.journal
                && host.inspect { $0.fault(of: line.slot, for: .linearizable, now: now) } == nil
            release(
                take(from: line) {
                    isServing ? $0.takeOld(at: now, addedBytes: oldBytes) : $0.takeAll()
                })
        }
        if waiting.isEmpty { timer.take()?.stop() }
    }

    /// Removes and returns all waiting calls.
    func takeAll() -> [GroupCall] {
        waiting.keys.sorted().compactMap { waiting[$0] }
            .flatMap { line in take(from: line) { $0.takeAll() } }.map(\.call)
    }

    private func take(from line: WaitingPolls, _ pick: (WaitingPolls) -> [WaitingPolls.Waiter])
        -> [WaitingPolls.Waiter]
    {
        let taken: [WaitingPolls.Waiter] = pick(line)
        host.journals.waiterCount -= taken.count
        if line.isEmpty { (waiting[line.journal.source.id], line.journal.isWatched) = (nil, false) }
        return taken
    }

    /// Ends the wait of polls that have no news.
    private func release(_ waiters: [WaitingPolls.Waiter]) {
        for waiter in waiters {
            waiter.pending.poll.wait = .zero
            confirm(waiter.call)
        }
    }

    private func send(_ changes: ChangeReply.Changes, to call: GroupCall) {
        var writer: ByteWriter = ByteWriter(capacity: 32 + changes.records.count)
        ChangeReply.changes(changes).encode(into: &writer)
        writer.bytes.withUnsafeBytes { call.answered($0, at: .zero) }
    }
}
