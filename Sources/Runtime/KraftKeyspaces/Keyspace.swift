/// A named set of keys that is sharded over several Raft groups, typed by their state machine. Get
/// a keyspace from `KraftMultiRaft.keyspace` on a node, or from `KraftClient.keyspace` outside the
/// cluster.
///
/// Requests can be made on any node. Each goes to the group that owns the key, and is repeated
/// until the deadline if that group has no leader or its keys are moving. A command takes effect
/// once, however often it is repeated, even if its key changes groups meanwhile. Any error other
/// than `outcomeUnknown` guarantees that nothing took effect.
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
    /// The same keyspace for code that runs on the loop.
    public let onLoop: LoopKeyspace
    private let readerType: AnyClass = ViewReader<Schema>.self

    package init(_ table: KeyspaceTable, _ caller: Caller) { onLoop = LoopKeyspace(table, caller) }
    package init(_ onLoop: LoopKeyspace) { self.onLoop = onLoop }

    var table: KeyspaceTable { onLoop.table }

    /// The name with which the keyspace was opened.
    public var name: String { table.name }

    /// The groups that own keys and the keys that each owns, as far as this node knows. In the
    /// order of their first keys.
    public var groups: [Claim] { table.claims }

    /// The group that owns a key, as far as this node knows.
    public func owner(of key: String) -> GroupName { table.route(Array(key.utf8)).route.group }

    // MARK: Requests

    /// Replicates a command in the group that owns its key, and returns the state machine's reply.
    ///
    /// - Parameter command: The command. Its key selects the group.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: The reply from applying the command.
    /// - Throws: `outcomeUnknown` if the command may have taken effect. After any other error, it
    ///   did not and never will.
    public func propose(
        _ command: Schema.Command, timeout: Duration? = nil
    ) async throws(KraftError) -> Schema.Reply {
        let waiter = CommandWaiter()
        await waiter.wait(in: onLoop) { submit(command, timeout, for: waiter) }
        return try reply(to: command, from: waiter)
    }

    /// Proposes many commands concurrently, which costs less than a call for each. The
    /// commands take effect in any order, and each succeeds or fails on its own. At most 1,024
    /// commands, and about 4 MiB, are in flight at a time.
    ///
    /// - Parameter commands: The commands. Their keys may be in different groups.
    /// - Parameter timeout: The time for all attempts of one command. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: One result for each command, in order.
    public func propose(
        _ commands: [Schema.Command], timeout: Duration? = nil
    ) async -> [Result<Schema.Reply, KraftError>] {
        var results: [Result<Schema.Reply, KraftError>] = []
        results.reserveCapacity(commands.count)
        while results.count < commands.count {
            var requests = EncodedRequests(capacity: commands.count)
            for index in results.count..<commands.count {
                let command: Schema.Command = commands[index]
                requests.append(on: Schema.key(of: command)) { command.encode(into: &$0) }
                if requests.isFull { break }
            }
            let batch = AwaitedBatch(requests, in: onLoop, timeout: onLoop.span(timeout))
            await batch.run()
            for index in 0..<requests.count {
                do throws(KraftError) {
                    let reply = try batch.withReply(at: index) { bytes throws(KraftError) in
                        try Schema.Reply(reply: bytes, of: batch.group(at: index))
                    }
                    results.append(.success(reply))
                } catch {
                    results.append(.failure(error))
                }
            }
        }
        return results
    }

    /// Answers a query about one key, from the group that owns the key.
    ///
    /// - Parameter query: The query. It must have a key.
    /// - Parameter consistency: How fresh the answer must be.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: The state machine's answer.
    /// - Throws: `badRequest` if the query has no key; use `readAll` for such a query.
    ///   `unavailable` if no replica answers in time.
    @inlinable
    public func read(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        timeout: Duration? = nil
    ) async throws(KraftError) -> Schema.Answer {
        guard let key = Schema.key(of: query) else {
            throw KraftError(.badRequest, "the query is about all keys: use readAll")
        }
        // This function is specialized in the program, so a read from a view enters no generic `async` code.
        var isYieldDue: Bool = false
        let found: Schema.Answer? = withUnsafeTemporaryAllocation(
            of: Schema.Answer.self, capacity: 1
        ) { buffer in
            guard let answer = buffer.baseAddress,
                answerFromView(query, on: key, consistency, into: answer, &isYieldDue)
            else { return .none }
            return .some(answer.move())
        }
        guard let found else { return try await answerOnLoop(query, on: key, consistency, timeout) }
        if isYieldDue { await Task.yield() }
        return found
    }

    /// Answers many queries concurrently. Each succeeds or fails on its own, and the answers are not from one moment.
    ///
    /// - Parameter queries: The queries. Their keys may be in different groups.
    /// - Parameter consistency: How fresh each answer must be.
    /// - Parameter timeout: The time for all attempts of one query. Nil means the configuration's `requestTimeout`.
    /// - Returns: One result for each query, in order.
    @_disfavoredOverload
    public func read(
        _ queries: [Schema.Query], _ consistency: ReadConsistency = .linearizable,
        timeout: Duration? = nil
    ) async -> [Result<Schema.Answer, KraftError>] {
        await queries.mapAtOnce { query in
            do throws(KraftError) {
                return .success(try await self.read(query, consistency, timeout: timeout))
            } catch { return .failure(error) }
        }
    }

    /// Sends a query to all groups that own keys, and returns their answers as of one moment.
    ///
    /// Each key is covered by exactly one answer. The answers show each transaction wholly or not at
    /// all, and are for one time, so that equal deadlines have passed in all groups or in none.
    /// If several groups are asked, their writes pause while they agree on that moment.
    /// `readEachGroup` pauses nothing.
    ///
    /// - Parameter query: The query that each group answers. A long poll first waits in each group.
    /// - Parameter consistency: How fresh the answers must be. With `bounded` or `local`, they are
    ///   from different moments, like those of `readEachGroup`.
    /// - Parameter part: Restricts the query to the groups that own some of these keys. Nil means
    ///   all keys.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: One answer for each group that was asked, in the order of `groups`.
    /// - Throws: `unavailable` if some group doesn't answer in time, or keys stay locked.
    ///   `badRequest` if `part` is of another kind (range or hash) than the keyspace.
    public func readAll(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        in part: KeyPart? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Answer] {
        switch consistency {
        case .linearizable, .lease:
            try await readAtOneMoment(query, consistency, in: part, for: .read, deadline(timeout))
        case .bounded, .local:
            try await readEachGroup(query, consistency, in: part, timeout: timeout)
        }
    }

    /// Like `readAll`, but each group answers at a moment of its own, and no write pauses.
    ///
    /// Each key is covered by exactly one answer. But the answers may show half of a transaction, or
    /// only the later of two writes to different groups. Use it for searches and lists whose records
    /// don't depend on each other.
    public func readEachGroup(
        _ query: Schema.Query, _ consistency: ReadConsistency = .linearizable,
        in part: KeyPart? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Answer] {
        let deadline = self.deadline(timeout)
        // An answer counts as long as its group has the same epoch, and so the same keys.
        var answers: [Router.Owner: Schema.Answer] = [:]
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<[Schema.Answer]> in
            let version = table.version
            let (owners, blockingError) = try table.owners(of: part)
            var failure = blockingError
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
            guard let failure else { return .done(owners.compactMap { answers[$0] }) }
            return try await recover(from: failure, version, deadline)
        }
    }

    /// Like `readAll` without a merge, but folds the answers into `initial` with `merge`, in the
    /// order of `groups`.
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

    /// Extends a timeout by what slow links and disks need.
    package func extended(_ timeout: Duration) async -> Duration {
        await onLoop.caller.onLoop(or: timeout) { [onLoop] in
            $0(Duration(onLoop.extended(Nanoseconds(timeout))))
        }
    }

    /// False once the node has stopped serving, or the client is closed.
    package var isOpen: Bool {
        get async {
            await onLoop.caller.onLoop(or: false) { [onLoop] in
                $0(onLoop.caller.network.errorBlockingCalls == nil)
            }
        }
    }

    // MARK: Implementation

    func answer(
        of owner: Router.Owner, _ query: Schema.Query, _ consistency: ReadConsistency,
        _ deadline: ContinuousClock.Instant
    ) async -> Result<Schema.Answer, KraftError> {
        do throws(KraftError) {
            let route = Route(group: owner.group, epoch: owner.epoch)
            return .success(
                try await answer(
                    to: query, consistency, from: .route(route), Nanoseconds(deadline.timeLeft)))
        } catch {
            return .failure(error)
        }
    }

    // A generic function looks up all types that it uses when it begins, and an `async` one allocates
    // their values. So the steps below are functions of their own, which aren't inlined.

    @inline(never)
    private func submit(_ command: Schema.Command, _ timeout: Duration?, for waiter: CommandWaiter)
    {
        var writer = ByteWriter(capacity: 224)
        command.encode(into: &writer)
        onLoop.commands.add(
            writer.bytes, on: Schema.key(of: command), timeout: onLoop.span(timeout), for: waiter,
            in: onLoop)
    }

    @inline(never)
    private func reply(to command: Schema.Command, from waiter: CommandWaiter) throws(KraftError)
        -> Schema.Reply
    {
        try waiter.get().withBytes { bytes throws(KraftError) in
            try Schema.Reply(reply: bytes, of: table.route(Schema.key(of: command)).route.group)
        }
    }

    /// Initializes `answer` on this thread and returns true, if the replica's view is open.
    @usableFromInline
    func answerFromView(
        _ query: Schema.Query, on key: [UInt8], _ consistency: ReadConsistency,
        into answer: UnsafeMutablePointer<Schema.Answer>, _ isYieldDue: inout Bool
    ) -> Bool {
        guard ViewRoutes.allow(consistency) else { return false }
        var isAnswered: Bool = false
        onLoop.views.read(key, consistency) { access in
            guard let reader = access.reader, type(of: reader) == readerType else { return }
            isAnswered = unsafeDowncast(reader, to: ViewReader<Schema>.self).answer(
                access.machine, query, key, access.time, access.lastLock, answer)
        }
        guard isAnswered else { return false }
        if table.localAnswers.isDue() { check(local: answer.pointee) }
        isYieldDue = onLoop.views.isYieldDue()
        return true
    }

    /// Also has the loop open the replica's view, if that could have answered.
    @usableFromInline
    func answerOnLoop(
        _ query: Schema.Query, on key: [UInt8], _ consistency: ReadConsistency, _ timeout: Duration?
    ) async throws(KraftError) -> Schema.Answer {
        try await answer(
            to: query, consistency, from: .key(key), onLoop.span(timeout),
            ViewRoutes.allow(consistency) ? onLoop.views : nil)
    }

    @inline(__always)
    func answer(
        to query: Schema.Query, _ consistency: ReadConsistency, from target: Caller.Target,
        _ timeout: Nanoseconds, _ views: ViewRoutes? = nil
    ) async throws(KraftError) -> Schema.Answer {
        let read = KeyspaceRead<Schema>(query, consistency)
        read.attempt.views = views
        if case .route = target { read.attempt.isForAllGroups = Schema.key(of: query) != nil }
        let reply: ReplyBytes = try await read.run(by: onLoop.caller) {
            [onLoop, call = read as AwaitedGroupCall] in
            guard call.isAwaited else { return }
            onLoop.caller.start(call, to: target, in: onLoop.table, timeout: timeout)
        }
        return try answer(of: read, reply)
    }

    @inline(never)
    func answer(of read: KeyspaceRead<Schema>, _ reply: ReplyBytes) throws(KraftError)
        -> Schema.Answer
    {
        if let answer = read.answer {
            if table.localAnswers.isDue() { check(local: answer) }
            return answer
        }
        return try answer(encodedAs: reply.withBytes { Array($0) }, by: read.source)
    }

    /// Decodes an answer that another node has sent.
    func answer(encodedAs bytes: [UInt8], by group: GroupName?) throws(KraftError) -> Schema.Answer
    {
        if let answer = ByteReader.value(Schema.Answer.self, of: bytes, as: .reply) {
            return answer
        }
        let type: String = "\(Schema.Answer.self)"
        let isOfSQL: Bool =
            ByteReader.value(SQLiteAnswer<Schema.Answer>.self, of: bytes, as: .reply) != nil
        throw KraftError(
            .badRequest,
            "the answer of another node can't be read as \(type)"
                + (isOfSQL ? ": the Answer of a SQL keyspace is SQLiteAnswer<\(type)>" : ""),
            group: group)
    }

    @inline(never)
    private func check(local answer: Schema.Answer) {
        if let warning = table.localAnswers.check(answer, to: Schema.Query.self) { warn(warning) }
    }

    /// Writes to the node's log. A client has none.
    private func warn(_ warning: String) {
        let network: any CallNetwork = onLoop.caller.network
        _ = network.execute { [name] in (network as? any KeyspaceLog)?.warn(warning, about: name) }
    }

    func deadline(_ timeout: Duration?) -> ContinuousClock.Instant {
        Environment.now + (timeout ?? onLoop.caller.network.requestTimeout)
    }

    /// Decides whether a failed round over all groups is repeated at once or after a pause. Throws
    /// if a retry can't help.
    ///
    /// - Parameter version: The version of the table that the failed round used.
    func recover<Value>(
        from error: KraftError, _ version: Epoch, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Backoff.Outcome<Value> {
        // The next round uses a fresher table, so a stale route passes too.
        guard error.isSafeToRetry || error.code == .staleRoute else { throw error }
        let blockingError: KraftError? = await onLoop.caller.onLoop(or: .loopHasEnded) { [onLoop] in
            $0(onLoop.caller.network.errorBlockingCalls)
        }
        if let blockingError { throw blockingError }
        if table.version == version, error.code == .staleRoute { await onLoop.refresh() }
        if table.version > version, deadline.timeLeft > .zero { return .proceed }
        return .retry(after: error.code == .staleRoute ? error.with(code: .unavailable) : error)
    }
}
