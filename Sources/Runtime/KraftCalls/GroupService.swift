/// Executes single attempts of requests on the replicas of one adapter, which is an event loop with
/// its own Raft engine. The attempts come from the adapter's own `Caller`, from other nodes and
/// from clients. Loop-confined.
///
/// A command is proposed to the engine, through the `LockGate` if it has to queue for keys that a
/// transaction has locked. The service never proposes a command twice; retries belong to the
/// caller.
///
/// A query first waits until the engine confirms that the replica is fresh enough, and then runs on
/// the state machine. A query that meets a lock is repeated until its deadline. A slow query runs
/// off the loop, and a long poll waits in `WaitingQueries`.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class GroupService: LoopServer, @unchecked Sendable {
    /// The pause before a query that has met a lock is repeated. A long query waits longer, or checking
    /// its keys would leave the loop no time for the entries that unlock them.
    private static func lockPauseMilliseconds(of call: GroupCall) -> UInt64 {
        // A query that has no encoding counts as short.
        3 + UInt64(min(200, ((try? call.encodedQuery())?.count ?? 0) / 2_048))
    }

    /// How often long polls are checked for timeouts.
    private static let waitTickMilliseconds: UInt64 = 20

    let host: any CallHost
    private let node: NodeID
    private let keyspaces: Keyspaces
    /// The prefix of this service's tokens. The engine reports each result under its token.
    private var tokenStart: RequestToken = 0
    /// The calls in flight, indexed by token without the `tokenStart` prefix. The engine limits
    /// their number. Exclusivity is unchecked, because accesses can't overlap.
    @exclusivity(unchecked) private var calls: [GroupCall?] = []
    /// Exactly the indexes at which `calls` is nil.
    @exclusivity(unchecked) private var freeTokens: [Int] = []
    @exclusivity(unchecked) private var waiting = WaitingQueries()
    /// The local reads of tasks that wait for their batch. Nil until this turn has had such a read.
    @exclusivity(unchecked) private var localReads: [GroupCall]?
    @exclusivity(unchecked) var times: ProposalTimes
    let observer: CallObserver
    @exclusivity(unchecked) var migrator: Migrator?
    /// The meters that sample keys. Calls look for their replica's meter only while there are some.
    @exclusivity(unchecked) var samplingMeters: [ReplicaMeter] = []
    private var waitTimer: (any RepeatingTimer)?
    private(set) lazy var gate = LockGate(self)
    private(set) lazy var trials = CommandTrials(self)
    private(set) lazy var keyRules = KeyRuleProposer(self)
    private(set) lazy var pauses = PauseService(host)
    private lazy var reports = ReportService(self)
    private(set) lazy var changes: ChangeService = ChangeService(host, keyspaces) {
        [unowned self] call in
        if let group = call.attempt.contact { readAgain(call, group) }
    }
    /// The groups with a `makeRoom` request in flight to their leader.
    private var groupsMakingRoom = Set<GroupName>()
    /// The replicas on which a read has stalled. Until the given time, reads prefer other replicas.
    @exclusivity(unchecked) private var stalled: [GroupSlot: Instant] = [:]

    init(_ host: any CallHost, node: NodeID, _ keyspaces: Keyspaces) {
        (self.host, self.node, self.keyspaces) = (host, node, keyspaces)
        times = ProposalTimes(host, node: node)
        observer = CallObserver(
            node: node, slowRequests: keyspaces.slowRequests, sampledShare: keyspaces.sampledShare
        ) { host.now }
        tokenStart = host.add(self)
    }

    // MARK: Finding replicas

    @inline(__always)
    func keyspace(of group: GroupContact) -> HostedKeyspace? {
        if group.host == nil { group.host = group.table.flatMap { keyspaces.host(named: $0.name) } }
        return group.host.map { unsafeDowncast($0, to: HostedKeyspace.self) }
    }

    /// Returns the role of the group's local replica, and caches its slot (its index in the
    /// engine's tables) in `group`.
    func replica(of group: GroupContact) -> ReplicaRole {
        var found = host.openReplica(at: GroupSlot(rawValue: group.slot))
        if found?.name != group.name {
            guard let slot = host.slot(of: group.name) else { return .absent }
            (group.slot, found) = (slot.rawValue, host.openReplica(at: slot))
        }
        guard let found, keyspace(of: group)?.holds(found.box) == true else { return .absent }
        // A replica that is being restored counts as a witness, so that queries go to other nodes.
        if found.box.readiness != .ready, host.hasLivingPeer { return .witness }
        if found.leader == node { return .leader }
        let slot = GroupSlot(rawValue: group.slot)
        return host.inspect { $0.holdsData(slot) } ? .follower : .witness
    }

    /// Why the replica that `replica(of:)` has just found can't serve a call soon; nil if it can.
    func fault(for call: GroupCall) -> ReplicaFault? {
        guard let group = call.attempt.contact else { return nil }
        let (slot, now) = (GroupSlot(rawValue: group.slot), host.now)
        guard case .read = call.attempt.work else {
            let fault = host.inspect { $0.fault(of: slot, for: .linearizable, now: now) }
            guard fault == .cutOff else { return nil }
            // A node that was founded differently must answer `conflict`, as its engine does.
            return host.inspect { $0.foundingConflict?.isOutvoted == true } ? nil : fault
        }
        // The query of a `readAll` is local, but waits for an entry that the leader has applied.
        guard call.attempt.consistency != .local || call.attempt.reportStep != nil else {
            return nil
        }
        if !stalled.isEmpty, let end = stalled[slot] {
            if now < end { return .behind }
            stalled[slot] = nil
        }
        let freshness = call.attempt.consistency.freshness
        return host.inspect { $0.fault(of: slot, for: freshness, now: now) }
    }

    /// The error that tells the caller to ask another replica.
    func refusal(by group: GroupContact, _ fault: ReplicaFault) -> KraftError {
        let (slot, now) = (GroupSlot(rawValue: group.slot), host.now)
        let cause = host.inspect { $0.cause(of: .unknown, in: slot, now: now) }
        let guess =
            fault == .cutOff ? "knows no leader" : "is behind, or gets no answer from a leader"
        return .replicaCannotServe(group.name, because: cause ?? "node \(node) \(guess)")
    }

    /// The claims (keys and epoch) of the keyspace's groups on this adapter.
    func claims(in keyspace: HostedKeyspace) -> [Claim] {
        host.claims(near: keyspace.table).filter { claim in
            guard keyspace.contains(claim.group, host.openReplica(of: claim.group)?.box) else {
                return false
            }
            // An adopted keyspace knows its groups by their type, which a named one may share.
            return keyspace.namesItsGroups
                || keyspaces.host(forGroup: claim.group.string)?.namesItsGroups != true
        }
    }

    // MARK: Attempts

    /// Executes the call's attempt. `replica(of:)` must have just found the group, and the node
    /// must be accepting requests.
    func serve(_ call: GroupCall) {
        guard let group = call.attempt.contact else { preconditionFailure("a call has a group") }
        let slot = GroupSlot(rawValue: group.slot)
        if !samplingMeters.isEmpty { sample(call, in: group) }
        switch call.attempt.work {
        case .write, .transact:
            guard gate.concerns(call, group), host.openReplica(at: slot)?.leader == node else {
                return propose(call, group, slot)
            }
            gate.submit(call, group)
        case .read:
            if let pending = call.attempt.poll, let table = group.table {
                do throws(KraftError) { try changes.admit(pending, in: table) } catch {
                    return call.refused(error)
                }
                switch pending.poll.request {
                case .scan: break
                default: host.openReplica(at: slot)?.box.hasFeedReaders = true
                }
                if changes.serveAtOnce(call, pending, slot) { return }
            }
            call.attempt.mayWait = !call.attempt.repeatsQuery
            call.attempt.lastLock =
                call.attempt.consistency == .local || call.attempt.ignoresLocks
                ? .zero : LogIndex(.max)
            if !batchesLocalRead(call) { read(call, slot) }
        case .other: preconditionFailure("only commands and queries are served like this")
        }
    }

    /// Keeps a task's local read for the next turn, unless it is this turn's first. If each task
    /// were resumed as its read arrives, a thread would be woken for each.
    private func batchesLocalRead(_ call: GroupCall) -> Bool {
        guard call.attempt.consistency == .local, call is AwaitedGroupCall else { return false }
        guard let count = localReads?.count else {
            localReads = []
            return false
        }
        guard count > 0 || host.execute({ [self] in answerLocalReads() }) else { return false }
        localReads?.append(call)
        return true
    }

    private func answerLocalReads() {
        for call in localReads.take() ?? [] {
            guard let group = call.attempt.contact, host.acceptsRequests,
                [.leader, .follower].contains(replica(of: group))
            else {
                fail(call, .refused(.groupNotFound, leader: .none))
                continue
            }
            read(call, GroupSlot(rawValue: group.slot))
        }
    }

    /// Proposes a command that may have waited in the `LockGate`. The replica may be gone by now,
    /// so it is looked up again.
    func propose(_ call: GroupCall) {
        (call.wrapped ?? call).trace.end(.lock)
        guard let group = call.attempt.contact, host.acceptsRequests,
            replica(of: group) != .absent
        else {
            // Fail later, to avoid deep recursion: each failure releases the next queued command,
            // and there may be thousands.
            return host.after(milliseconds: 0) { [self] in
                fail(call, .refused(.groupNotFound, leader: .none))
            }
        }
        propose(call, group, GroupSlot(rawValue: group.slot))
    }

    private func propose(_ call: GroupCall, _ group: GroupContact, _ slot: GroupSlot) {
        switch migrator?.admitCommand(in: slot, until: call.attempt.deadline) {
        case .propose, nil: break
        case .wait: return host.after(milliseconds: 10) { [self] in propose(call) }
        case .refuse:
            let error = KraftError(
                .unavailable, "the group is taking its migrations", group: group.name)
            return host.after(milliseconds: 0) { call.refused(error) }
        }
        guard trials.admits(call, group, slot) else { return }
        guard case .transact = call.attempt.work else {
            return propose(call.attempt.payload, call, slot)
        }
        if let error = rejectionOnDisk(of: call, in: slot) { return call.refused(error) }
        let prefix = keyspace(of: group)?.transactionPrefix ?? []
        propose(prefix.isEmpty ? call.attempt.payload : prefix + call.attempt.payload, call, slot)
    }

    /// Why a machine on disk can't take a step of a transaction; nil if it can.
    private func rejectionOnDisk(of call: GroupCall, in slot: GroupSlot) -> KraftError? {
        guard let box = host.openReplica(at: slot)?.box, box.traits.kind == .onDisk,
            !box.traits.isRelational,
            ByteReader.value(TransactionCommand.self, of: call.attempt.payload, as: .command)?
                .touchesKeys == true
        else { return nil }
        let reason = "transactions need a state machine in memory or in SQLite"
        return KraftError(.notImplemented, reason, group: call.group)
    }

    private func propose(_ command: [UInt8], _ call: GroupCall, _ slot: GroupSlot) {
        let (token, epoch, deadline) = (token(for: call), call.attempt.epoch, call.attempt.deadline)
        times.proposed(call.wrapped ?? call, to: slot)
        command.withUnsafeBytes {
            host.propose(
                slot, $0, session: call.attempt.tag, route: epoch, token: token, deadline: deadline)
        }
    }

    // MARK: Queries

    /// Whether the group still owns the keys that it had at the call's routing epoch.
    private func serves(_ call: GroupCall, _ slot: GroupSlot) -> Bool {
        let epoch = call.attempt.epoch
        return host.inspect { $0.serves(epoch, slot) }
    }

    /// Starts a query. Unless it is local, the engine calls `readReady` once the replica is fresh
    /// enough. A local query waits only while the replica replays its log after a restart.
    private func read(_ call: GroupCall, _ slot: GroupSlot) {
        guard call.attempt.consistency != .local else {
            if let group = call.attempt.contact, host.inspect({ $0.isReplaying(slot) }) {
                return host.after(milliseconds: 5) { [self] in readAgain(call, group) }
            }
            if host.inspect({ $0.isUnchecked(slot) || $0.awaitsBeginning }) {
                return fail(call, .refused(.unavailable, leader: .none))
            }
            guard serves(call, slot) else {
                return fail(call, .refused(.staleRoute, leader: .none))
            }
            return answer(call, slot)
        }
        // A lease that has expired before the query arrived must not look valid.
        if call.attempt.consistency != .linearizable { host.refreshClock() }
        host.read(
            slot, call.attempt.consistency.freshness, route: call.attempt.epoch,
            token: token(for: call), deadline: readDeadline(of: call, slot))
    }

    /// The deadline of a read on this replica. A follower may lag for any reason, so its read times
    /// out early and leaves time to ask another replica.
    private func readDeadline(of call: GroupCall, _ slot: GroupSlot) -> Instant {
        let (deadline, now) = (call.attempt.deadline, host.now)
        guard call.attempt.isRedirectable else { return deadline }
        let span: Nanoseconds? = host.inspect { engine in
            guard engine.leader(of: slot).node != node else { return nil }
            let least = Nanoseconds.milliseconds(250).extended(for: engine.roundTime)
            return min(
                engine.readStallTimeout, max(least, Nanoseconds((deadline - now).rawValue / 2)))
        }
        return span.map { min(deadline, now + $0) } ?? deadline
    }

    /// If a read has failed at its early `readDeadline`, tells the caller to ask another replica
    /// and returns true.
    private func redirects(_ call: GroupCall, after outcome: Completion.Outcome) -> Bool {
        guard case .refused(.unavailable, let leader) = outcome, case .read = call.attempt.work,
            call.attempt.isRedirectable, host.now < call.attempt.deadline,
            let group = call.attempt.contact, replica(of: group) != .absent,
            !host.inspect({ $0.refusesReadsAtOnce(GroupSlot(rawValue: group.slot)) })
        else { return false }
        if !leader.isNone, leader != node {
            let span = host.inspect { $0.readStallTimeout }
            stalled[GroupSlot(rawValue: group.slot)] = host.now + Nanoseconds(4 * span.rawValue)
        }
        call.refused(refusal(by: group, leader.isNone ? .cutOff : .behind))
        return true
    }

    func changeSessions(_ change: SessionChange, _ call: GroupCall, _ slot: GroupSlot) {
        host.changeSessions(slot, change, token: token(for: call), deadline: call.attempt.deadline)
    }

    func token(for call: GroupCall) -> RequestToken {
        guard let free = freeTokens.popLast() else {
            calls.append(call)
            return tokenStart | UInt64(calls.count - 1)
        }
        calls[free] = call
        return tokenStart | UInt64(free)
    }

    func call(for token: RequestToken) -> GroupCall? {
        Int(token) < calls.count ? calls[Int(token)] : nil
    }

    /// Removes and returns a token's call. Nil after `abandoned`.
    func take(_ token: RequestToken) -> GroupCall? {
        guard Int(token) < calls.count, let call = calls[Int(token)].take() else { return nil }
        freeTokens.append(Int(token))
        return call
    }

    /// Runs a query on the state machine, which must be fresh enough by now.
    ///
    /// - Parameter end: When the long poll ends, if the query has waited before.
    private func answer(_ call: GroupCall, _ slot: GroupSlot, waitingUntil end: Instant? = nil) {
        guard let group = call.attempt.contact, let keyspace = keyspace(of: group),
            let box = host.openReplica(at: slot)?.box, keyspace.holds(box)
        else { return fail(call, .refused(.groupNotFound, leader: .none)) }
        if let blockingError = box.blockingError(group: group.name) {
            return call.refused(blockingError)
        }
        if call.attempt.views != nil {
            host.views.open(for: call, box, at: slot, of: keyspace, on: host)
        }
        if box.traits.program.expiring != nil {
            call.attempt.stalledTime = stalledTime(for: call, in: slot)
        }
        let answer =
            call.attempt.poll.map {
                changes.answer(
                    $0.poll, from: box, at: slot, of: keyspace, lastLock: call.attempt.lastLock,
                    under: call.attempt.closure?.attempt, stalledAt: call.attempt.stalledTime)
            }
            ?? call.attempt.reportStep.map {
                reports.answer($0, to: call, from: box, at: slot, of: keyspace)
            }
            ?? keyspace.answer(call, from: box, at: time(for: call, in: slot), keyRules)
        if end == nil, call.attempt.poll == nil { box.meter.countReads(call.attempt.readCount) }
        let index = host.inspect { $0.queriedIndex(of: slot) }
        handle(answer, of: box, to: call, group, at: index, waitingUntil: end)
    }

    /// Nil for the reads that don't wait for expiries anyway. A report runs the expiries itself.
    private func stalledTime(for call: GroupCall, in slot: GroupSlot) -> GroupTime? {
        let consistency: ReadConsistency = call.attempt.consistency
        guard consistency == .linearizable || consistency == .lease, call.attempt.reportStep == nil
        else { return nil }
        let now: Instant = host.now
        return host.inspect { $0.stalledTime(of: slot, now: now) }
    }

    /// The time on the group's clock for which a query is answered. A closure may name one on the cluster's clock.
    @inline(__always)
    private func time(for call: GroupCall, in slot: GroupSlot) -> GroupTime {
        let (time, now) = (host.time(of: slot), host.now)
        guard call.attempt.closure?.wantsReport == true else { return time }
        let clusterTime: GroupTime = host.inspect { $0.clusterTime(now: now) }
        call.attempt.answerTime = call.attempt.closure?.time ?? clusterTime
        return call.attempt.answerTime + (time - clusterTime)
    }

    /// Acts on the state machine's answer: replies, runs slow work, retries after a lock, or starts
    /// a long poll.
    private func handle(
        _ answer: EncodedAnswer, of box: MachineBox?, to call: GroupCall, _ group: GroupContact,
        at index: LogIndex, waitingUntil end: Instant?
    ) {
        switch answer {
        case .bytes(let bytes):
            if call.attempt.lastLock < LogIndex(.max) { keyRules.release(call) }
            if !bytes.isEmpty, bytes == group.table?.lockedReply { makeRoom(in: group) }
            bytes.withUnsafeBytes { call.answered($0, at: index) }
        case .slow(let work): run(work, of: box, for: call, at: index, waitingUntil: end)
        case .failed(let error):
            keyRules.release(call)
            call.refused(error)
        case .locked(let lock):
            call.attempt.lastLock = lock
            if lock == LogIndex(.max) { makeRoom(in: group) }
            host.after(milliseconds: GroupService.lockPauseMilliseconds(of: call)) { [self] in
                readAgain(call, group)
            }
        case .waiting where call.attempt.reportStep != nil:
            call.refused(
                KraftError(.unavailable, "the query is a long poll", group: group.name)
                    .with(reason: .wouldWait))
        case .waiting(let span):
            // Leave a quarter of the time for delivering the answer.
            let rest = Duration(call.attempt.deadline - host.now) * 3 / 4
            wait(
                .init(call: call, end: end ?? host.now + Nanoseconds(min(span, rest))), group,
                GroupSlot(rawValue: group.slot))
        }
    }

    /// Asks the leader's lock queue for a gap without locks. Queued transactions lock a key back to
    /// back, which would starve a query that has to wait for every lock.
    func makeRoom(in group: GroupContact) {
        guard let calls = keyspaces.calls(at: host.adapterIndex), let leader = calls.line(of: group)
        else { return gate.makeRoom(in: group.name) }
        guard groupsMakingRoom.insert(group.name).inserted else { return }
        calls.ask(leader, KeyspaceRequest(group.name, .makeRoom, timeout: .milliseconds(100))) {
            [self] _ in groupsMakingRoom.remove(group.name)
        }
    }

    /// Sends a request whose answer doesn't matter to the group's leader, if that is another node.
    func tellLeader(of group: GroupContact, _ work: KeyspaceRequest.Work) {
        guard let calls = keyspaces.calls(at: host.adapterIndex), let leader = calls.line(of: group)
        else { return }
        calls.ask(leader, KeyspaceRequest(group.name, work, timeout: .seconds(1))) { _ in }
    }

    /// Runs a slow query off the loop. The call holds a token meanwhile, so that `abandoned` fails
    /// it at shutdown.
    private func run(
        _ work: @escaping @Sendable () -> @Sendable () -> EncodedAnswer, of box: MachineBox?,
        for call: GroupCall, at index: LogIndex, waitingUntil end: Instant?
    ) {
        let token = token(for: call) & ~tokenStart
        let awaited = call as? AwaitedGroupCall
        let isCancelled: @Sendable () -> Bool = { awaited?.isAwaited == false }
        host.offloadQuery(
            for: box, deadline: call.attempt.deadline, isCancelled: isCancelled, work
        ) { [self] result in
            guard let call = take(token), let group = call.attempt.contact else { return }
            guard box?.anyWorker == nil || replica(of: group) != .absent else {
                return fail(call, .refused(.groupNotFound, leader: .none))
            }
            switch result {
            case .success(let finish):
                // More slow work doesn't need the machine, and must not hold up its worker.
                handle(finish(), of: nil, to: call, group, at: index, waitingUntil: end)
            case .failure(let error)
            where error.code == .overloaded && call.attempt.reportStep != nil
                && box?.anyWorker == nil:
                // A report may have more groups here than queries can wait for workers. Each has a copy.
                host.after(milliseconds: 5) { [self] in
                    guard host.acceptsRequests, host.now < call.attempt.deadline else {
                        return call.refused(error)
                    }
                    run(work, of: box, for: call, at: index, waitingUntil: end)
                }
            case .failure(let error): call.refused(error)
            }
        }
    }

    // MARK: Queries that wait

    private func wait(_ waiter: WaitingQueries.Waiter, _ group: GroupContact, _ slot: GroupSlot) {
        let index = host.inspect { $0.appliedIndex(of: slot) }
        let mark: UInt64? = longPollMark(for: waiter.call)
        guard waiting.add(waiter, to: group.name, slot, at: index, mark: mark) else {
            return waiter.call.refused(
                KraftError(
                    .overloaded, "the limit of \(WaitingQueries.limit) waiting queries is reached",
                    group: group.name))
        }
        guard waitTimer == nil else { return }
        waitTimer = host.every(milliseconds: GroupService.waitTickMilliseconds) {
            [unowned self] in
            for waiter in waiting.takeEnded(at: host.now) {
                waiter.call.attempt.mayWait = false
                resume(waiter)
            }
            if waiting.isEmpty { waitTimer.take()?.stop() }
        }
    }

    /// Nil if the call's machine has no mark, or its replica can't serve the call any more.
    private func longPollMark(for call: GroupCall) -> UInt64? {
        guard let group = call.attempt.contact, let keyspace = keyspace(of: group),
            keyspace.builtInType?.hasLongPollMark == true,
            [.leader, .follower].contains(replica(of: group))
        else { return nil }
        let slot = GroupSlot(rawValue: group.slot)
        guard serves(call, slot), let box = host.openReplica(at: slot)?.box else { return nil }
        return keyspace.longPollMark(of: box)
    }

    /// Runs a long poll's query again. It needs no further freshness check: the query passed one
    /// before it waited, and the replica has only advanced since.
    private func resume(_ waiter: WaitingQueries.Waiter) {
        let call = waiter.call
        call.trace.end(.waiting)
        guard let group = call.attempt.contact, host.acceptsRequests,
            [.leader, .follower].contains(replica(of: group))
        else { return fail(call, .refused(.groupNotFound, leader: .none)) }
        let slot = GroupSlot(rawValue: group.slot)
        guard serves(call, slot) else {
            return fail(call, .refused(.staleRoute, leader: .none))
        }
        answer(call, slot, waitingUntil: waiter.end)
    }

    private func readAgain(_ call: GroupCall, _ group: GroupContact) {
        call.trace.end(.lock)
        guard host.now < call.attempt.deadline else {
            keyRules.release(call)
            guard call.attempt.poll == nil, call.attempt.lastLock > .zero else {
                return fail(call, .refused(.unavailable, leader: .none))
            }
            return call.refused(.lockedForTooLong(group.name))
        }
        let replica = replica(of: group)
        guard host.acceptsRequests,
            replica == .leader || replica == .follower && !call.needsLeader
        else { return fail(call, .refused(.groupNotFound, leader: .none)) }
        read(call, GroupSlot(rawValue: group.slot))
    }

    private func fail(_ call: GroupCall, _ outcome: Completion.Outcome) {
        if case .forgotten = outcome, case .transact = call.attempt.work {
            // The session has dropped this reply, so no retry can learn the outcome.
            return call.answered(.forgotten)
        }
        call.refused(error(of: call, outcome))
    }

    func error(of call: GroupCall, _ outcome: Completion.Outcome) -> KraftError {
        if case .refused(.groupStopped, _) = outcome, let group = call.group,
            host.slot(of: group) == nil
        {
            // The replica was removed while the call waited, so the caller asks another node.
            return self.error(of: call, .refused(.groupNotFound, leader: .none))
        }
        let reason =
            outcome.mayBeHindered ? call.group.flatMap { host.cause(of: outcome, in: $0) } : nil
        guard
            let error = KraftError(
                outcome, group: call.group, blockingReason: reason, refusal: host.refusalReason)
        else {
            preconditionFailure("the attempt has failed")
        }
        return error
    }

    // MARK: LoopServer

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard token >> GroupService.positionShift == 0 else {
            return completed(inRun: token, outcome, reply: reply)
        }
        guard let call = take(token) else { return }
        times.ended(call.wrapped ?? call, outcome)
        guard case .done(let index, _, _) = outcome else {
            if !redirects(call, after: outcome) { fail(call, outcome) }
            return
        }
        if TransactionMark.begins(reply), case .write = call.attempt.work {
            keyRules.reserveKeys(ofCommand: call)
        }
        guard case .transact = call.attempt.work, let group = call.attempt.contact,
            let prefix = keyspace(of: group)?.transactionPrefix, !prefix.isEmpty
        else { return call.answered(reply, at: index) }
        guard reply.count > prefix.count, reply.starts(with: prefix) else {
            let reason = "the session has used the number for another command"
            return call.refused(KraftError(.badRequest, reason, group: group.name))
        }
        call.answered(
            UnsafeRawBufferPointer(rebasing: reply[prefix.count...]), at: index)
    }

    func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        guard let call = take(token) else { return }
        call.trace.end(.quorum)
        // A trial only waits for the replica to be fresh.
        guard case .read = call.attempt.work else {
            return call.answered(UnsafeRawBufferPointer(start: nil, count: 0), at: .zero)
        }
        answer(call, slot)
    }

    func abandoned() {
        host.views.closeAll()
        for call in gate.removeAll() + trials.removeAll() + (localReads.take() ?? []) {
            call.refused(.notRunning(call.group))
        }
        let open =
            calls.compactMap { $0 } + waiting.takeEnded(at: .never).map(\.call) + changes.takeAll()
        (calls, freeTokens, times) = ([], [], ProposalTimes(host, node: node))
        for call in open {
            (call.wrapped ?? call).trace.slot = nil
            let reason = "the node shut down while the request was in progress"
            let error = KraftError(.outcomeUnknown, reason, group: call.group)
            if let run = call as? CallRun { run.abandon(error) } else { call.refused(error) }
        }
        host.endDelays()
    }

    func end(then: @escaping () -> Void) {
        abandoned()
        then()
    }

    func received(_ message: [UInt8], from node: NodeID) {}
    func disconnected(from node: NodeID) {}

    func turnEnds() {
        times.turnEnds()
        changes.turnEnds()
        if localReads?.isEmpty == true { localReads = nil }
        guard !waiting.isEmpty else { return }
        let changed = waiting.takeChanged(mark: longPollMark) { [host] name, slot in
            host.openReplica(at: slot)?.name == name
                ? host.inspect { $0.appliedIndex(of: slot) } : nil
        }
        for waiter in changed { resume(waiter) }
    }
}

extension ReadConsistency {
    package var freshness: ReadFreshness {
        switch self {
        case .linearizable, .local: .linearizable
        case .lease: .lease
        case .bounded(let staleness): .bounded(Nanoseconds(staleness))
        }
    }
}
