/// The first step of deleting a keyspace.
///
/// A transaction can span keyspaces, and one of its groups records the decision to commit. If that
/// group were deleted too early, the other groups could never learn the outcome for their locks.
extension LoopKeyspace {
    /// Seals the keyspace before its deletion: its groups refuse all writes from now on. Returns
    /// once every transaction that these groups committed has finished in the other keyspaces.
    /// After that no participant needs their decisions, and the groups can be deleted.
    ///
    /// - Parameter limit: Groups at this epoch and above belong to a later keyspace of the same name.
    package func seal(below limit: Epoch = Epoch(.max), deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        var isRetry: Bool = false
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            if isRetry { await refresh() }
            isRetry = true
            // Decisions move between groups with their keys. So all groups must confirm in the same
            // round, at the epochs of one routing table.
            let (owners, blockingError) = try table.owners(of: nil)
            guard owners.allSatisfy({ $0.epoch < limit }) else { throw table.deletion }
            let failures = await owners.mapAtOnce { owner in
                await self.seal(Route(group: owner.group, epoch: owner.epoch), deadline)
            }
            guard let failure = blockingError ?? failures.lazy.compactMap({ $0 }).first else {
                return .done(())
            }
            let reason =
                "\(table.name) isn't deleted, and may refuse writes: \(failure.message). "
                + "Try again, or force it"
            return .retry(after: KraftError(.unavailable, reason, group: failure.group))
        }
    }

    /// Seals one group. Returns nil if the group has no unfinished decision, and otherwise the
    /// reason to retry.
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
