/// One round of a report, for a group's leader. docs/decisions/0081-reads-reports-and-deadlines.md has the design.
package indirect enum ReportStep: Codable, Sendable {
    /// Waits until the group has a quorum, and its present locks are gone.
    case check
    /// Holds writes back until `answer` or `end`. Replies with a mark of the state once no key is locked.
    case pause(id: UInt64, milliseconds: UInt64)
    /// Runs the query, unless the group has been written since the mark.
    case answer(id: UInt64, mark: [UInt8])
    case end(id: UInt64)
}

extension Keyspace where Schema.Query: BinaryCodable, Schema.Answer: BinaryCodable {
    /// Like `readAll`, but all answers are from one moment, so they show each transaction wholly or not at all.
    ///
    /// Writes pause while the groups agree on that moment, and go on while the query runs.
    ///
    /// - Parameter query: The query that each group answers.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's `requestTimeout`.
    /// - Returns: One answer for each group, in the order of `groups`.
    /// - Throws: `unavailable` if some group doesn't answer in time, or keys stay locked.
    public func report(_ query: Schema.Query, timeout: Duration? = nil) async throws(KraftError)
        -> [Schema.Answer]
    {
        let deadline: ContinuousClock.Instant = deadline(timeout)
        let encoded: [UInt8] = ByteWriter.bytes(of: query) ?? []
        var pauses = Backoff(from: .milliseconds(100), upTo: .seconds(2))
        let replies: [[UInt8]] = try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<[[UInt8]]> in
            let version: Epoch = table.version
            do throws(KraftError) {
                let (owners, blockingError) = try table.owners(of: nil)
                if let blockingError { throw blockingError }
                // Writes aren't paused for an attempt that must fail.
                _ = try await ask(owners, timeout: deadline.timeLeft) { _ in .check }
                let pause: Duration = await extended(
                    pauses.next() + .microseconds(200) * owners.count)
                return .done(try await answers(to: encoded, of: owners, pause: pause, deadline))
            } catch {
                return try await recover(from: error, version, deadline)
            }
        }
        return try replies.map { bytes throws(KraftError) in try answer(encodedAs: bytes, by: nil) }
    }

    /// No group changes between its mark and its answer. So all had these states between the two rounds.
    private func answers(
        to query: [UInt8], of owners: [Router.Owner], pause: Duration,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [[UInt8]] {
        let id: UInt64 = Environment.randomNumber()
        do {
            let marks: [[UInt8]] = try await ask(owners, timeout: min(pause, deadline.timeLeft)) {
                _ in
                .pause(id: id, milliseconds: pause.wholeMilliseconds)
            }
            return try await ask(owners, query, timeout: deadline.timeLeft) {
                .answer(id: id, mark: marks[$0])
            }
        } catch {
            Environment.spawn {
                _ = try? await self.ask(owners, timeout: pause) { _ in .end(id: id) }
            }
            throw error
        }
    }

    private func ask(
        _ owners: [Router.Owner], _ query: [UInt8] = [], timeout: Duration,
        step: @escaping @Sendable (Int) -> ReportStep
    ) async throws(KraftError) -> [[UInt8]] {
        // A group stays paused until it is asked, so none waits for the query of another.
        let results: [Result<[UInt8], KraftError>] = await Array(owners.indices).mapAtOnce(
            limit: 8_192
        ) { [onLoop] index in
            let call = AwaitedGroupCall()
            call.attempt.payload = query
            call.read(.report(step(index)))
            if case .check = step(index) { call.keepsRetrying = true }
            let route = Route(group: owners[index].group, epoch: owners[index].epoch)
            do throws(KraftError) {
                return .success(
                    try await call.reply(by: onLoop.caller) {
                        onLoop.caller.start(
                            call, to: .route(route, ownerIndex: index), in: onLoop.table,
                            timeout: Nanoseconds(timeout))
                    })
            } catch { return .failure(error) }
        }
        return try results.map { result throws(KraftError) in try result.get() }
    }
}
