extension Keyspace where Schema.Query: BinaryCodable, Schema.Answer: BinaryCodable {
    /// Like a linearizable `readAll`, for a query that takes long. Each group's leader runs it on a
    /// copy of the records, or on another connection to the database, while writes go on.
    ///
    /// Writes pause while the groups agree on the moment, also if there is only one group.
    ///
    /// - Parameter query: The query that each group answers. A long poll doesn't wait.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's `requestTimeout`.
    /// - Returns: One answer for each group, in the order of `groups`.
    /// - Throws: `unavailable` if some group doesn't answer in time, or keys stay locked.
    public func report(_ query: Schema.Query, timeout: Duration? = nil) async throws(KraftError)
        -> [Schema.Answer]
    {
        try await readAtOneMoment(query, .linearizable, in: nil, for: .report, deadline(timeout))
    }
}

extension Keyspace {
    /// Answers a query from the states that the groups of `part` had at one moment.
    func readAtOneMoment(
        _ query: Schema.Query, _ consistency: ReadConsistency, in part: KeyPart?,
        for purpose: ReportStep.Purpose, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [Schema.Answer] {
        var purpose: ReportStep.Purpose = purpose
        var pauses = Backoff(from: .milliseconds(100), upTo: .seconds(2))
        func eachGroup() async throws(KraftError) -> [Schema.Answer] {
            try await readEachGroup(query, consistency, in: part, timeout: deadline.timeLeft)
        }
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<[Schema.Answer]> in
            let version: Epoch = table.version
            do throws(KraftError) {
                let (owners, blockingError) = try table.owners(of: part)
                if let blockingError { throw blockingError }
                guard owners.count > 1 || purpose == .report else {
                    guard let only = owners.first else { return .done([]) }
                    return .done([try await answer(of: only, query, consistency, deadline).get()])
                }
                let attempt = ReportAttempt(
                    keyspace: onLoop, owners: owners,
                    admittedQuery: purpose == .report ? nil : ByteWriter.bytes(of: query) ?? [],
                    deadline: deadline)
                // Writes aren't paused for an attempt that must fail.
                let hasMoments: Bool = try await attempt.check()
                guard hasMoments || purpose == .report else { return .done(try await eachGroup()) }
                let pause: Duration = await extended(
                    pauses.next() + .microseconds(200) * owners.count)
                return .done(
                    try await answers(
                        to: query, by: attempt, pause: pause, for: hasMoments ? purpose : nil))
            } catch {
                guard error.reason == .wouldWait, purpose == .read else {
                    return try await recover(from: error, version, deadline)
                }
                // A long poll waits while writes go on, and is then answered at a later moment.
                _ = try await eachGroup()
                purpose = .readAfterWait
                return .proceed
            }
        }
    }

    /// - Parameter purpose: Nil for a report below `FormatVersion.wholeCalls`.
    private func answers(
        to query: Schema.Query, by attempt: ReportAttempt, pause: Duration,
        for purpose: ReportStep.Purpose?
    ) async throws(KraftError) -> [Schema.Answer] {
        do {
            let marks: [[UInt8]] = try await attempt.pause(for: pause)
            let steps: [ReportStep]
            if let purpose {
                steps = try await attempt.moments(after: marks, pause: pause).map {
                    .query(id: attempt.id, index: $0.index, time: $0.time, purpose: purpose)
                }
            } else {
                steps = marks.map { .answer(id: attempt.id, mark: $0) }
            }
            return try await Array(steps.indices).mapAtOnce(limit: ReportAttempt.callLimit) {
                await self.answer(to: query, by: steps[$0], of: attempt, in: $0)
            }
            .map { result throws(KraftError) in try result.get() }
        } catch {
            attempt.end(within: pause)
            throw error
        }
    }

    private func answer(
        to query: Schema.Query, by step: ReportStep, of attempt: ReportAttempt, in index: Int
    ) async -> Result<Schema.Answer, KraftError> {
        let read = KeyspaceRead<Schema>(query, step.consistency)
        read.read(.report(step))
        // A group that has gone on never has this state again.
        read.keepsRetrying = false
        let timeout: Duration = attempt.deadline.timeLeft
        do throws(KraftError) {
            let reply: ReplyBytes = try await read.run(by: onLoop.caller) {
                [call = read as AwaitedGroupCall] in
                guard call.isAwaited else { return }
                attempt.start(call, in: index, timeout: timeout, isRepeated: !step.runsReport)
            }
            return .success(try answer(of: read, reply))
        } catch { return .failure(error) }
    }
}
