/// One attempt to stop some groups at the same moment, so that a query can see them all as they are then.
struct ReportAttempt: Sendable {
    /// A group stays paused until it is asked, so none waits for the query of another.
    static let callLimit: Int = 8_192
    /// Groups whose clocks differ by more than this don't share a time. A clock that far ahead was once set
    /// wrong, and the other groups must not run their deadlines by it.
    private static let clockTolerance: Duration = .seconds(1)

    let keyspace: LoopKeyspace
    let owners: [Router.Owner]
    /// The encoded query of a `readAll`, by which a node admits a token with prefixes. Nil for a report.
    let admittedQuery: [UInt8]?
    let deadline: ContinuousClock.Instant
    let id: UInt64 = Environment.randomNumber()

    /// Waits until a pause can succeed. Returns whether the cluster uses `FormatVersion.wholeCalls`.
    func check() async throws(KraftError) -> Bool {
        do {
            return try await ask { _ in .check }.contains { !$0.isEmpty }
        } catch {
            // A node of 0.8.0 refuses these steps to each token with prefixes. A later node refuses
            // them only if it refuses the query too.
            guard error.code == .forbidden, admittedQuery != nil else { throw error }
            return false
        }
    }

    /// Pauses the groups, and returns their marks.
    func pause(for length: Duration) async throws(KraftError) -> [[UInt8]] {
        try await ask(timeout: min(length, deadline.timeLeft)) { [id] _ in
            .pause(id: id, milliseconds: length.wholeMilliseconds)
        }
    }

    /// Finds the index and the time at which each group must answer.
    ///
    /// No group has been written between its mark and its confirmation. So all had these states between
    /// the two rounds. After that, only the deadlines up to the common time may change them.
    func moments(after marks: [[UInt8]], pause: Duration) async throws(KraftError) -> [GroupMoment]
    {
        let confirmed: [GroupMoment] = try await atCommonTime { .confirm(mark: marks[$0]) }
        guard confirmed.contains(where: { $0.deadline <= $0.time + pause }) else {
            return confirmed
        }
        // A linearizable read waits for held deadlines. So they are held only after the last such
        // read, or two attempts could wait for each other.
        let held: [GroupMoment] = try await atCommonTime { [id] _ in .hold(id: id) }
        return try await moments { [id] in .advance(id: id, mark: marks[$0], time: held[$0].time) }
    }

    /// Lets the groups go on after a failure.
    func end(within timeout: Duration) {
        Environment.spawn { _ = try? await ask(timeout: timeout) { [id] _ in .end(id: id) } }
    }

    /// Starts a call that takes a step in one of the groups. Call it on the loop.
    func start(_ call: GroupCall, in index: Int, timeout: Duration, isRepeated: Bool) {
        let route = Route(group: owners[index].group, epoch: owners[index].epoch)
        call.attempt.isForAllGroups = admittedQuery != nil
        keyspace.caller.start(
            call, to: .route(route, ownerIndex: index), in: keyspace.table,
            timeout: Nanoseconds(timeout), isRepeated: isRepeated)
    }

    /// Takes a step, and gives each group the latest time of any group.
    private func atCommonTime(_ step: @escaping @Sendable (Int) -> ReportStep)
        async throws(KraftError) -> [GroupMoment]
    {
        let start: ContinuousClock.Instant = Environment.now
        var moments: [GroupMoment] = try await moments(step)
        // The clocks weren't read at the same instant.
        let tolerance: Duration = Self.clockTolerance + (Environment.now - start)
        var latest: GroupTime = .never
        for index in moments.indices.sorted(by: { moments[$0].time > moments[$1].time }) {
            if moments[index].time + tolerance < latest { latest = moments[index].time }
            moments[index].time = latest
        }
        return moments
    }

    private func moments(_ step: @escaping @Sendable (Int) -> ReportStep) async throws(KraftError)
        -> [GroupMoment]
    {
        try await ask(step: step).map { reply throws(KraftError) in
            guard let moment = ByteReader.value(GroupMoment.self, of: reply, as: .reply) else {
                throw KraftError(.unavailable, "a node's reply has no moment of its group")
            }
            return moment
        }
    }

    /// Takes a step in all groups.
    ///
    /// - Parameter timeout: Nil for the rest of the time, of which a silent node gets only a part.
    private func ask(timeout: Duration? = nil, step: @escaping @Sendable (Int) -> ReportStep)
        async throws(KraftError) -> [[UInt8]]
    {
        let results: [Result<[UInt8], KraftError>] = await Array(owners.indices).mapAtOnce(
            limit: Self.callLimit
        ) { index in
            let call = AwaitedGroupCall()
            call.attempt.payload = admittedQuery ?? []
            call.read(.report(step(index)))
            if case .check = step(index) { call.keepsRetrying = true }
            let span: Duration = timeout ?? deadline.timeLeft
            do throws(KraftError) {
                return .success(
                    try await call.reply(by: keyspace.caller) {
                        start(call, in: index, timeout: span, isRepeated: timeout == nil)
                    })
            } catch { return .failure(error) }
        }
        return try results.map { result throws(KraftError) in try result.get() }
    }
}
