/// Holds commands back on a leader while transactions have locked their keys, and proposes them
/// when their turn comes. Without it, each command for a hot key would cost a log entry only to be
/// refused. `GroupService` owns the gate. Safety doesn't depend on it: the replicated state machine
/// checks the locks. Loop-confined.
///
/// Each contended group has a `LockLine`, the queue that decides the order. The gate keeps the
/// waiting calls, drives the queues' clock and executes their decisions. Other groups have no
/// queue, and their commands pass straight through.
final class LockGate {
    private struct Waiter {
        var call: GroupCall
        /// The transaction attempt's id, if the command is a `prepare` that queues to lock its
        /// keys.
        var id: TransactionID?
        /// Whether that `prepare` is answered at its turn, and not proposed.
        var needsTurnOnly: Bool

        /// The payload, plus a flat allowance for the call itself.
        var sizeBytes: Int { call.attempt.payload.count + 1_024 }
    }

    private static let tickMilliseconds: UInt64 = 4
    /// The most bytes of waiting commands. Further commands go straight into the log, and are
    /// refused there if their keys are locked.
    private static let sizeLimitBytes = 16 << 20

    private unowned let service: GroupService
    /// Unchecked: accesses can't overlap, and each write makes one.
    @exclusivity(unchecked) private var lines: [GroupName: LockLine] = [:]
    private var waiters: [LockLine.Item: Waiter] = [:]
    private var lastNumber = 0
    /// The sum of `sizeBytes` over `waiters`.
    private var sizeBytes = 0
    private var timer: (any RepeatingTimer)?

    init(_ service: GroupService) { self.service = service }

    private var now: Instant { service.host.now }

    /// Whether a command must go through `submit`: its group has a queue, or the command starts
    /// one.
    @inline(__always)
    func concerns(_ call: GroupCall, _ group: GroupContact) -> Bool {
        if !lines.isEmpty, lines[group.name] != nil { return true }
        guard case .transact = call.attempt.work else { return false }
        return TransactionCommand.waitsInLine(call.attempt.payload)
    }

    /// Proposes a command for a group that is led here, now or later.
    func submit(_ call: GroupCall, _ group: GroupContact) {
        guard case .transact = call.attempt.work else {
            return enter(call, service.keyspace(of: group)?.keys(of: call.attempt.payload), group)
        }
        switch call.attempt.payload.withUnsafeBytes({ TransactionCommand($0) }) {
        case .prepare(let head, let share) where head.id.waitsInLine && call.attempt.tag == nil:
            let read: [KeyBytes] =
                share.hasReads ? share.steps.filter { $0.lock == .shared }.map(\.key) : []
            let keys: [KeyBytes] = share.exclusivePart.keys
            enter(
                call, keys, group, locking: head.id, reading: read,
                needsTurnOnly: head.id.skipsPrimaryLock && keys.contains(head.primary))
        case .atomic(let share): enter(call, share.keys, group)
        case .decide(let head, _, let share) where head.id.skipsPrimaryLock && !share.isEmpty:
            service.propose(call)
            leave(head.id, group.name)
        case .prepare(let head, let share) where head.id.isBulk,
            .decide(let head, _, let share) where head.id.isBulk:
            enter(call, share.keys, group)
        case .finish(let id, _, _):
            service.propose(call)
            leave(id, group.name)
        default: service.propose(call)
        }
    }

    /// See `LockLine.makeRoom`.
    func makeRoom(in group: GroupName) { lines[group]?.makeRoom(at: now) }

    /// Removes and returns all waiting calls. None of them has had an effect.
    func removeAll() -> [GroupCall] {
        defer { (lines, waiters, sizeBytes) = ([:], [:], 0) }
        return waiters.sorted { $0.key < $1.key }.map(\.value.call)
    }

    /// Queues a command behind earlier ones for the same keys. With an `id`, the command keeps
    /// later ones waiting until `leave`. A command whose keys are unknown is proposed at once.
    private func enter(
        _ call: GroupCall, _ keys: [KeyBytes]?, _ contact: GroupContact,
        locking id: TransactionID? = nil, reading readKeys: [KeyBytes] = [],
        needsTurnOnly: Bool = false
    ) {
        guard var keys, sizeBytes < LockGate.sizeLimitBytes else { return service.propose(call) }
        var readKeys: [KeyBytes] = readKeys
        // A command may use any key of its partition, and only running it shows which.
        if let partitionKey = service.keyspace(of: contact)?.table.declaration,
            partitionKey.isDeclared
        {
            func partition(of key: KeyBytes) -> KeyBytes {
                // The whole keyspace has an empty partition key, which is no key.
                KeyBytes(partitionKey.partition(of: key.bytes).key) ?? KeyBytes([0]) ?? key
            }
            keys = Transaction.distinct(keys.map(partition))
            readKeys = readKeys.map(partition)
        }
        if !readKeys.isEmpty {
            let written = Set(keys)
            readKeys = Transaction.distinct(readKeys).filter { !written.contains($0) }
        }
        let group: GroupName = contact.name
        lastNumber += 1
        let waiter = Waiter(call: call, id: id, needsTurnOnly: needsTurnOnly)
        let (number, now) = (lastNumber, now)
        waiters[number] = waiter
        // Wait for at most half of the time, and leave the rest for the commit.
        let end = now + Nanoseconds(Duration(call.attempt.deadline - now) / 2)
        sizeBytes += waiter.sizeBytes
        if timer == nil {
            timer = service.host.every(milliseconds: LockGate.tickMilliseconds) {
                [weak self] in self?.tick()
            }
        }
        var line = lines.removeValue(forKey: group) ?? LockLine(lockAge: service.host.lockAge)
        let turns =
            id.map { line.lock(keys, reading: readKeys, for: $0, number, at: now, until: end) }
            ?? line.pass(keys, number, at: now, until: end)
        lines[group] = line
        perform(turns, group)
    }

    /// Releases a transaction attempt's hold on the queue, and proposes the commands that are next.
    private func leave(_ id: TransactionID, _ group: GroupName) {
        perform(lines[group]?.leave(id, at: now) ?? [], group)
    }

    private func tick() {
        for group in lines.keys.sorted() {
            perform(lines[group]?.tick(at: now) ?? [], group)
            if lines[group]?.isEmpty == true { lines[group] = nil }
        }
        if lines.isEmpty { timer.take()?.stop() }
    }

    private func perform(_ turns: [LockLine.Turn], _ group: GroupName) {
        for turn in turns {
            switch turn {
            case .propose(let number):
                guard let waiter = remove(number) else { continue }
                if waiter.needsTurnOnly {
                    answer(waiter.call, .finished)
                    continue
                }
                service.propose(waiter.id.map { watched(waiter.call, $0, group) } ?? waiter.call)
            case .turnAway(let number):
                if let waiter = remove(number) { answer(waiter.call, .locked) }
            case .crowdOut(let number):
                if let waiter = remove(number) { answer(waiter.call, .aborted) }
            }
        }
    }

    private func answer(_ call: GroupCall, _ reply: TransactionReply) {
        call.trace.end(.lock)
        // Answer later: the waiter's coordinator may be on the stack now.
        service.host.beforeNextRound { call.answered(reply) }
    }

    private func remove(_ number: LockLine.Item) -> Waiter? {
        let waiter = waiters.removeValue(forKey: number)
        sizeBytes -= waiter?.sizeBytes ?? 0
        return waiter
    }

    /// Wraps a `prepare`, so that its attempt leaves the queue if it fails to lock its keys.
    ///
    /// - Parameter insistence: Set if the `prepare` was refused before.
    private func watched(
        _ call: GroupCall, _ id: TransactionID, _ group: GroupName, _ insistence: Insistence? = nil
    ) -> GroupCall {
        let watched = ClosureCall { [self] outcome in
            if id.insists, Self.mayPass(outcome), insist(call, id, group, insistence) { return }
            if let release = insistence?.reservation?.end {
                service.keyRules.propose(release, for: call.attempt)
            }
            switch outcome {
            case .success((let reply, let index)):
                if !TransactionReply.isDone(reply) { leave(id, group) }
                call.answered(reply, at: index)
            case .failure(let error):
                leave(id, group)
                call.refused(error)
            }
        }
        (watched.attempt, watched.wrapped) = (call.attempt, call)
        return watched
    }

    // MARK: Insisting

    /// A `prepare` whose turn it is, but which has met the locks of attempts that didn't queue.
    private struct Insistence {
        var end: Instant
        /// Keeps further such attempts away. Nil if the group's machine has no reservations.
        var reservation: (begin: KeyRuleEntry, end: KeyRuleEntry)?
    }

    /// Whether a `prepare` has had no effect, for a reason that soon passes.
    private static func mayPass(_ outcome: ClosureCall.Outcome) -> Bool {
        switch outcome {
        case .success((let reply, _)):
            var reader = ByteReader(reply)
            return (try? TransactionReply(from: &reader)) == .locked
        case .failure(let error): return error.code == .overloaded
        }
    }

    /// Proposes a refused `prepare` again, in a moment. Returns false if its refusal stands.
    private func insist(
        _ call: GroupCall, _ id: TransactionID, _ group: GroupName, _ earlier: Insistence?
    ) -> Bool {
        guard lines[group]?.isHeld(by: id) == true,
            let insistence = earlier ?? beginInsisting(call, id), now < insistence.end
        else { return false }
        if let entry = insistence.reservation?.begin {
            service.keyRules.propose(entry, for: call.attempt)
        }
        service.host.after(milliseconds: 2) { [self] in
            service.propose(watched(call, id, group, insistence))
        }
        return true
    }

    /// Nil for a renewal. Its refusal has dropped the attempt's locks, which the coordinator must learn.
    private func beginInsisting(_ call: GroupCall, _ id: TransactionID) -> Insistence? {
        guard let share = call.attempt.payload.withUnsafeBytes({ TransactionCommand($0) })?.share,
            share.steps.last?.lock != .renewal
        else { return nil }
        let hasReservations: Bool =
            call.attempt.contact.flatMap(service.keyspace)?.stepEncoding == .marked
        let span: Nanoseconds = min(
            Nanoseconds(service.host.lockAge.rawValue * id.patience), call.attempt.deadline - now)
        return Insistence(
            end: now + Nanoseconds(span.rawValue / 2),
            reservation: hasReservations ? share.reservation : nil)
    }
}

extension GroupCall {
    /// Answers a transaction's command directly, without a log entry.
    func answered(_ reply: TransactionReply) {
        var writer = ByteWriter()
        reply.encode(into: &writer)
        writer.bytes.withUnsafeBytes { answered($0, at: .zero) }
    }
}
