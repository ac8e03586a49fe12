/// Starts the requests of a `CallBatch`: as runs where that is possible, and otherwise one by one.
extension Caller {
    func start(_ indexes: Range<Int>, of batch: CallBatch) {
        // In a trace, each command has a span of its own.
        guard indexes.count > 1, batch.consistency == nil, batch.parent == nil else {
            return startEach(indexes, of: batch)
        }
        let lane: Lane = lane(of: batch.keyspace.table)
        // A call that starts may update the lane, so all routes come from this copy.
        let router: Router = lane.router
        var shares: [(owner: Int, indexes: [Int])] = []
        var shareIndexes: [Int32] = exchange(&lane.shareIndexes, with: [])
        if shareIndexes.count != router.owners.count {
            shareIndexes = Array(repeating: -1, count: router.owners.count)
        }
        for index in indexes where batch.isAwaited(index) {
            guard let owner = batch.requests.with(index, { key, _ in router.ownerIndex(key) })
            else {
                startEach([index], of: batch)
                continue
            }
            if shareIndexes[owner] < 0 {
                shareIndexes[owner] = Int32(shares.count)
                shares.append((owner, []))
                shares[shares.count - 1].indexes.reserveCapacity(
                    min(CommandRun.limit, 1 + 2 * indexes.count / router.owners.count))
            }
            shares[Int(shareIndexes[owner])].indexes.append(index)
        }
        for index in shares.indices { shareIndexes[shares[index].owner] = -1 }
        lane.shareIndexes = shareIndexes
        for (owner, indexes) in shares {
            var rest: ArraySlice<Int> = indexes[...]
            while rest.contains(where: batch.isAwaited) {
                let unsampled: Int = observer.unsampledCount(upTo: CommandRun.limit)
                let part: ArraySlice<Int> = rest.prefix(max(1, unsampled))
                rest.removeFirst(part.count)
                if unsampled > 0 {
                    let run = CommandRun(
                        part.count == indexes.count ? indexes : Array(part), of: batch)
                    run.attempt.contact = lane.contact(router.owners[owner].group, at: owner)
                    run.attempt.epoch = router.owners[owner].epoch
                    (run.progress.lane, run.progress.version) = (lane, router.version)
                    if start(run, of: batch) { continue }
                }
                startEach(part, of: batch)
            }
        }
    }

    private func startEach(_ indexes: some Sequence<Int>, of batch: CallBatch) {
        for index in indexes where batch.isAwaited(index) {
            let call = BatchedCall(index, of: batch)
            if let consistency = batch.consistency {
                if consistency != .linearizable { call.attempt.views = batch.keyspace.views }
                batch.keyspace.read(call.key, consistency, timeout: batch.timeout, call)
            } else {
                batch.keyspace.propose(
                    call.attempt.payload, on: call.key, timeout: batch.timeout, call)
            }
        }
    }

    /// Returns false, having done nothing, unless the replica here can take the commands at once.
    private func start(_ run: CommandRun, of batch: CallBatch) -> Bool {
        let now: Instant = begin(run, timeout: batch.timeout, isRepeated: true)
        run.attempt.deadline = run.progress.deadline
        if let contact = run.attempt.contact { startRun(of: contact, before: run) }
        guard let contact = run.attempt.contact, contact.isTracking, run.attempt.epoch > Epoch(0),
            blockingError(to: run) == nil, !goesToLeader(run, contact), network.admits(run),
            let first = takeTickets(run.indexes.count, contact, at: now)
        else { return false }
        (run.progress.session, run.progress.ticket, run.progress.isInFlight) = (
            .pooled, first, true
        )
        observer.skip(run.indexes.count - 1)
        run.beginTrace(by: observer, at: now)
        run.trace.attemptCount = 1
        for index in run.indexes { batch.began(index, in: run) }
        network.propose(run)
        return true
    }

    /// The first of consecutive tickets. Nil if they need a session that can't start at once.
    private func takeTickets(_ count: Int, _ contact: GroupContact, at now: Instant)
        -> SessionPool.Ticket?
    {
        if let first = contact.sessions.take(count, at: now) { return first }
        guard contact.sessions.hasRoom, contact.sessions.mayBeBrief,
            case .brief(let startTime) = network.sessionStart(in: contact)
        else { return nil }
        contact.sessions.add(SessionID(network.randomNumber()), .brief(startTime), at: now)
        return contact.sessions.take(count, at: now)
    }
}
