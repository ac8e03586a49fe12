import Synchronization

/// A named set of keys that several groups serve together, typed by their state machine. Made by
/// `KraftMultiRaft.keyspace`.
///
/// Requests can be made on any node. Each goes to the group that owns the key, and is repeated until the
/// deadline if that group has no leader or its keys are moving. A command takes effect once, however often
/// it is repeated, even if its key changes groups meanwhile. Any error other than `outcomeUnknown`
/// guarantees that nothing took effect.
///
/// <!-- snippet:
/// func use<Accounts: KeyedStateMachine & Sendable>(
///     _ accounts: Keyspace<Accounts>, _ deposit: Accounts.Command,
///     _ balance: Accounts.Query, _ total: Accounts.Query
/// ) async throws {
///     …
/// }
/// -->
/// ```swift
/// let reply = try await accounts.propose(deposit)
/// let answer = try await accounts.read(balance)
/// let totals = try await accounts.readAll(total)  // one for each group
/// ```
public final class Keyspace<Schema: KeyspaceSchema>: Sendable {
    package typealias Access = any GroupAccess<
        Schema.Command, Schema.Reply, Schema.Query, Schema.Answer
    >

    let table: KeyspaceTable
    let access: Access
    let notes = TransactionNotes()
    private let sessions = Mutex([GroupName: CommandSession]())

    package init(_ table: KeyspaceTable, _ access: Access) {
        (self.table, self.access) = (table, access)
    }

    public var name: String { table.name }

    /// The groups that own keys and the keys that each owns, as far as this node knows. In the order of their
    /// first keys.
    public var groups: [Claim] { table.claims }

    /// The group that owns a key, as far as this node knows.
    public func owner(of key: String) -> GroupName { table.route(Array(key.utf8)).route.group }

    // MARK: Requests

    /// Replicates a command in the group that owns its key, and returns the state machine's reply.
    ///
    /// - `timeout`: for all attempts together; nil means the configuration's `requestTimeout`.
    public func propose(
        _ command: Schema.Command, timeout: Duration? = nil
    ) async throws(KraftError) -> Schema.Reply {
        try await atOwner(of: Schema.key(of: command), timeout) {
            route, deadline throws(KraftError) in
            try await inSession(of: route.group, deadline) { tag throws(KraftError) in
                try await access.propose(command, tag, to: route, deadline: deadline)
            }
        }
    }

    /// Proposes many commands at once. Returns one result for each, in order. What goes to the same node is sent
    /// together. They take effect in any order, and each succeeds or fails on its own.
    public func propose(
        _ commands: [Schema.Command], timeout: Duration? = nil
    ) async -> [Result<Schema.Reply, KraftError>] {
        await commands.mapAtOnce { command -> Result<Schema.Reply, KraftError> in
            do throws(KraftError) {
                return .success(try await self.propose(command, timeout: timeout))
            } catch {
                return .failure(error)
            }
        }
    }

    /// Answers a query about one key. Throws `badRequest` for a query about all of them.
    public func read(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        timeout: Duration? = nil
    ) async throws(KraftError) -> Schema.Answer {
        guard let key = Schema.key(of: query) else {
            throw KraftError(.badRequest, "the query is about all keys: use readAll")
        }
        return try await atOwner(of: key, timeout) { route, deadline throws(KraftError) in
            try await access.read(query, consistency, of: route, deadline: deadline)
        }
    }

    /// Asks all groups that own keys, in parallel. Returns their answers in the order of `groups`.
    ///
    /// Each key is in the state of exactly one of the groups that answered. But these answer one by one, so
    /// of two writes to different groups, the answers may show only the later one.
    ///
    /// - `part`: asks only the groups that own some of these keys. Nil means all keys.
    public func readAll(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        in part: KeyPart? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Answer] {
        let deadline = self.deadline(timeout)
        var pause = GrowingPause()
        // An answer counts as long as its group has the same epoch, and so the same keys.
        var answers: [Router.Owner: Schema.Answer] = [:]
        while true {
            let version = table.version
            let (owners, obstacle) = try table.owners(of: part)
            var failure = obstacle
            let missing = owners.filter { answers[$0] == nil }
            let results = await missing.mapAtOnce { owner in
                await self.answer(of: owner, query, consistency, deadline)
            }
            for (owner, result) in zip(missing, results) {
                switch result {
                case .success(let answer): answers[owner] = answer
                case .failure(let error): failure = error
                }
            }
            guard let failure else { return owners.compactMap { answers[$0] } }
            try await recover(from: failure, version, &pause, deadline)
        }
    }

    /// Asks all groups that own keys, in parallel, and merges their answers: into `initial`, one after the other in
    /// the order of `groups`. Otherwise like `readAll` without a merge.
    ///
    /// <!-- snippet:
    /// func use<Scores: KeyspaceSchema>(
    ///     _ scores: Keyspace<Scores>, _ bestTen: Scores.Query
    /// ) async throws where Scores.Answer == [Int] {
    ///     …
    /// }
    /// -->
    /// ```swift
    /// let best = try await scores.readAll(bestTen, into: [Int]()) { best, more in
    ///     best = Array((best + more).sorted(by: >).prefix(10))
    /// }
    /// ```
    public func readAll<Merged>(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        in part: KeyPart? = nil, timeout: Duration? = nil, into initial: Merged,
        _ merge: (inout Merged, Schema.Answer) -> Void
    ) async throws(KraftError) -> Merged {
        try await readAll(query, consistency, in: part, timeout: timeout)
            .reduce(into: initial, merge)
    }

    private func answer(
        of owner: Router.Owner, _ query: Schema.Query, _ consistency: ReadConsistency,
        _ deadline: ContinuousClock.Instant
    ) async -> Result<Schema.Answer, KraftError> {
        do throws(KraftError) {
            try await track(owner.group, deadline)
            let route = Route(group: owner.group, epoch: owner.epoch)
            return .success(
                try await access.read(query, consistency, of: route, deadline: deadline))
        } catch {
            return .failure(error)
        }
    }

    // MARK: Finding the group

    func deadline(_ timeout: Duration?) -> ContinuousClock.Instant {
        ContinuousClock.now + (timeout ?? access.transport.requestTimeout)
    }

    /// Makes a request to the group that owns `key`, until it succeeds or the deadline has passed.
    private func atOwner<Answer>(
        of key: [UInt8], _ timeout: Duration?,
        _ request: (Route, ContinuousClock.Instant) async throws(KraftError) -> Answer
    ) async throws(KraftError) -> Answer {
        let deadline = self.deadline(timeout)
        var pause = GrowingPause()
        while true {
            let (route, version) = table.route(key)
            do throws(KraftError) {
                guard route.epoch > Epoch(0) else { throw KeyspaceTable.onTheirWay(route.group) }
                try await track(route.group, deadline)
                return try await request(route, deadline)
            } catch {
                try await recover(from: error, version, &pause, deadline)
            }
        }
    }

    /// Makes certain that the group refuses keys that aren't its own.
    func track(
        _ group: GroupName, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        guard !table.isTracking(group) else { return }
        try table.learn(try await access.track(group, deadline: deadline))
    }

    /// Calls `propose` with the tag of a new command for a group. See `CommandSession.use`.
    func inSession<Reply>(
        of group: GroupName, _ deadline: ContinuousClock.Instant,
        propose: (SessionTag) async throws(KraftError) -> Reply
    ) async throws(KraftError) -> Reply {
        let session = sessions.withLock { sessions in
            if let known = sessions[group], known.isUsable { return known }
            let session = CommandSession(group: group, after: sessions[group])
            sessions[group] = session
            return session
        }
        return try await session.use(
            deadline: deadline,
            begin: { id throws(KraftError) -> GroupTime? in
                if session.mayBeBrief,
                    let birth = try await access.sessionBirth(for: group, deadline: deadline)
                {
                    return birth
                }
                try await access.openSession(id, in: group, deadline: deadline)
                return nil
            }, propose: propose)
    }

    /// Waits until another attempt makes sense. Throws if there should be none.
    ///
    /// - `version`: of the table that the failed attempt used.
    func recover(
        from error: KraftError, _ version: Epoch, _ pause: inout GrowingPause,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        var failure = error
        switch error.code {
        case .unavailable, .overloaded: break
        case .staleRoute, .notFound, .sessionExpired:
            failure = KraftError(
                .unavailable, error.message, group: error.group, leader: error.leader)
        default: throw error
        }
        if let end = access.transport.end { throw end }
        if error.code == .staleRoute {
            if table.version == version { try await refresh() }
            if table.version > version, deadline.timeLeft > .zero { return }
        }
        try await pause.wait(after: failure, deadline: deadline)
    }

    func refresh() async throws(KraftError) {
        guard table.beginRefresh() else { return }
        defer { table.endRefresh() }
        try await access.refresh()
    }
}
