/// Serves the requests of other nodes and of clients: validates each `KeyspaceRequest`, and turns
/// it into one attempt on a local replica. `Keyspaces.answer` calls this. Nothing here retries or
/// forwards; the sender does that.
extension GroupService {
    /// Executes a request on this adapter (event loop), and calls `then` once unless the loop ends
    /// first. The answer is `notFound` if the group isn't here.
    func answer(
        _ request: KeyspaceRequest, _ keyspace: HostedKeyspace, then: @escaping (NodeAnswer) -> Void
    ) {
        guard let name = GroupName(request.group), host.acceptsRequests else {
            return then(NodeAnswer(.cannotServe))
        }
        if case .claims = request.work {
            return then(NodeAnswer(.done(claims(in: keyspace).bytes)))
        }
        let group = GroupContact(name, in: keyspace.table)
        group.host = keyspace
        let call = ClosureCall { [host] outcome in
            switch outcome {
            case .failure(let error): then(NodeAnswer(error))
            case .success((let reply, let index)):
                var answer = NodeAnswer(.done(Array(reply)), leader: host.leader(of: name))
                answer.index = index
                then(answer)
            }
        }
        call.attempt.contact = group
        call.trace.parent = TraceContext(request.trace)
        call.attempt.isForAllGroups = request.isForAllGroups
        call.attempt.closure = request.closure
        call.attempt.allowedPrefixes = request.allowedPrefixes
        call.attempt.deadline = host.now + .milliseconds(request.timeoutMilliseconds)
        do throws(KraftError) {
            try begin(request, call, group, keyspace)
        } catch {
            call.failed(error)
        }
    }

    private func begin(
        _ request: KeyspaceRequest, _ call: GroupCall, _ group: GroupContact,
        _ keyspace: HostedKeyspace
    ) throws(KraftError) {
        let work: KeyspaceRequest.Work = request.work
        // Session 0 asks for the start time of a brief session, which needs no log entry and so no
        // replica. An empty reply means that there can be no such session.
        if case .open(session: 0) = work {
            var writer = ByteWriter()
            if let startTime = host.sessionStartTime {
                writer.write(startTime.milliseconds)
            }
            return writer.bytes.withUnsafeBytes { call.succeeded($0, at: .zero) }
        }
        if case .changes(let bytes, let epoch) = work {
            guard let poll = ByteReader.value(ChangePoll.self, of: bytes, as: .command) else {
                throw KraftError(.badRequest, "the poll can't be decoded")
            }
            let pending: PendingPoll = PendingPoll(poll)
            (call.attempt.poll, call.attempt.epoch) = (pending, Epoch(epoch))
            guard epoch > 0 else {
                try changes.admit(pending, in: keyspace.table)
                let reply: ChangeReply =
                    readsUncheckedReplay(pending.poll)
                    ? .uncovered : changes.answerFromJournals(pending.poll, of: keyspace)
                let bytes: [UInt8] = ByteWriter.bytes(of: reply) ?? []
                return bytes.withUnsafeBytes { call.succeeded($0, at: .zero) }
            }
        }
        let replica = replica(of: group)
        guard replica != .absent else { throw .noSuchGroup(group.name) }
        switch work {
        case .changes:
            guard replica != .witness else { throw .noSuchGroup(group.name) }
            (call.attempt.work, call.attempt.isRedirectable) = (.read, true)
        case .propose(let command, let session, let sequence, let epoch),
            .transact(let command, let session, let sequence, let epoch):
            if case .transact = work { call.attempt.work = .transact }
            (call.attempt.payload, call.attempt.epoch) = (command, Epoch(epoch))
            if session != 0 {
                call.attempt.tag = SessionTag(session: SessionID(session), sequence: sequence)
                call.attempt.tag?.fingerprint = request.fingerprint
            }
            try keyspace.validate(call.attempt, for: group.name, on: self)
        case .read(let query, let freshness, let epoch):
            call.read(freshness)
            if call.attempt.ignoresLocks, call.attempt.closure == nil { throw .oldClosure }
            guard replica == .leader || replica == .follower && !call.needsLeader else {
                throw .noSuchGroup(group.name)
            }

            (call.attempt.payload, call.attempt.epoch) = (query, Epoch(epoch))
            call.attempt.isRedirectable = true
            // The fingerprints of two key functions may agree although the functions don't.
            if keyspace.table.first.keyFunction != nil, call.attempt.reportStep == nil,
                let key = keyspace.key(ofQuery: query)
            {
                try check(key, of: call.attempt, group.name, keyspace.table)
            }
        case .makeRoom:
            gate.makeRoom(in: group.name)
            return call.succeeded(UnsafeRawBufferPointer(start: nil, count: 0), at: .zero)
        default:
            guard let change = SessionChange(work) else { throw .cannotServe }
            call.attempt.work = .other(work)
            try checkReplica(for: call, group, replica)
            return changeSessions(change, call, GroupSlot(rawValue: group.slot))
        }
        try checkReplica(for: call, group, replica)
        call.beginTrace(as: .server, by: observer, at: host.now)
        guard case .propose = work, let prefixes = call.attempt.allowedPrefixes,
            keyspace.traits.rehearsesCommands
        else { return serve(call) }
        serve(command: call, within: prefixes, group, keyspace)
    }

    /// Refuses the request early if this replica can't serve it soon.
    private func checkReplica(
        for call: GroupCall, _ group: GroupContact, _ replica: ReplicaRole
    ) throws(KraftError) {
        guard replica != .leader, let fault = fault(for: call) else { return }
        throw refusal(by: group, fault)
    }

    /// Throws if a command's keys don't belong to the group that it was sent to. A client computes
    /// the keys itself, and an older version of its code may compute different keys than this node.
    func checkKeys(
        _ attempt: Attempt, _ name: GroupName, _ keyspace: HostedKeyspace
    ) throws(KraftError) {
        let undecodable = KraftError(.badRequest, "the command can't be decoded", group: name)
        let (table, route) = (keyspace.table, Route(group: name, epoch: attempt.epoch))
        if case .transact = attempt.work {
            let command = ByteReader.value(
                TransactionCommand.self, of: attempt.payload, as: .command)
            guard let command else { throw undecodable }
            guard !command.hasOldReads else { throw .oldClosure }
            guard table.rejection(to: command, for: route) != nil else { return }
            // The table may be old, or know of only one of the two groups between which keys have
            // moved.
            _ = try? table.learn(claims(in: keyspace))
            if let rejection = table.rejection(to: command, for: route) { throw rejection }
            return
        }
        guard let key = keyspace.key(ofCommand: attempt.payload) else { throw undecodable }
        try check(key, of: attempt, name, table)
    }

    private func check(
        _ key: [UInt8], of attempt: Attempt, _ name: GroupName, _ table: KeyspaceTable
    ) throws(KraftError) {
        let route = Route(group: name, epoch: attempt.epoch)
        // At any other epoch the group refuses the request itself.
        guard table.route(key).route != route, let slot = host.slot(of: name),
            let owned = host.inspect({ $0.owned(slot) }), owned.epoch == attempt.epoch
        else { return }
        guard owned.part.canLookUpKeys else { throw .noSuchGroup(name) }
        guard !owned.part.contains(key) else { return }
        throw KraftError(
            .badRequest,
            "the client and this node differ about the command's key: see key(of:)"
                + (table.first.keyFunction == nil ? "" : " and keyFunction"),
            group: name)
    }
}

extension SessionChange {
    /// Nil for requests that aren't about sessions.
    fileprivate init?(_ work: KeyspaceRequest.Work) {
        switch work {
        case .open(let id):
            self = .open(SessionID(id), ttlMilliseconds: SessionPool.timeToLive.wholeMilliseconds)
        case .openFor(let id, let ttl): self = .open(SessionID(id), ttlMilliseconds: ttl)
        case .touch(let ids): self = .touch(ids.map { SessionID($0) })
        case .close(let id): self = .close(SessionID(id))
        default: return nil
        }
    }
}

extension LoopKeyspace {
    /// Opens, touches or closes sessions in one group, on whichever node that is. Repeating it is
    /// harmless. Can be called from any thread.
    public func change(
        _ change: SessionChange, in group: GroupName, timeout: Duration
    ) async throws(KraftError) {
        let work: KeyspaceRequest.Work =
            switch change {
            case .open(let id, let ttl): .openFor(session: id.rawValue, ttlMilliseconds: ttl)
            case .touch(let ids): .touch(sessions: ids.map(\.rawValue))
            case .close(let id): .close(session: id.rawValue)
            }
        _ = try await caller.ask(group, in: table, work, timeout: timeout)
    }
}

extension GroupService {
    /// Whether a poll asks for changes that may not be the ones that were acknowledged.
    private func readsUncheckedReplay(_ poll: ChangePoll) -> Bool {
        guard case .read(let source, _) = poll.request,
            let slot = host.inspect({ $0.slot(of: source.id) })
        else { return false }
        return host.inspect { $0.isUnchecked(slot) }
    }
}
