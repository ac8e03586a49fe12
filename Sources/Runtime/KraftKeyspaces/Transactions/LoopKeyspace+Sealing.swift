extension LoopKeyspace {
    /// Ends all writes to the keyspace, for good. Returns when no transaction that was committed in
    /// its groups is unfinished in another keyspace. Then the groups can be deleted.
    package func seal(deadline: ContinuousClock.Instant) async throws(KraftError) {
        var isRetry: Bool = false
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            if isRetry { await refresh() }
            isRetry = true
            // Decisions move with their keys. So all groups must agree in one round, at these epochs.
            let (owners, obstacle) = try table.owners(of: nil)
            let failures = await owners.mapAtOnce { owner in
                await self.seal(Route(group: owner.group, epoch: owner.epoch), deadline)
            }
            guard let failure = obstacle ?? failures.lazy.compactMap({ $0 }).first else {
                return .done(())
            }
            let reason =
                "\(table.name) isn't deleted, and may refuse writes: \(failure.message). "
                + "Try again, or force it"
            return .retry(after: KraftError(.unavailable, reason, group: failure.group))
        }
    }

    private func seal(_ route: Route, _ deadline: ContinuousClock.Instant) async -> KraftError? {
        let call = AwaitedGroupCall()
        call.attempt.work = .transact
        call.attempt.payload = ByteWriter.bytes(of: TransactionCommand.seal) ?? []
        let timeout = Nanoseconds(deadline.timeLeft)
        do throws(KraftError) {
            let reply = try await call.reply(by: caller) { [self] in
                caller.start(call, to: .route(route), in: table, timeout: timeout)
            }
            guard reply != ByteWriter.bytes(of: TransactionReply.finished) else { return nil }
            return KraftError(
                .unavailable, "a transaction is unfinished in another keyspace", group: route.group)
        } catch {
            return error
        }
    }
}
