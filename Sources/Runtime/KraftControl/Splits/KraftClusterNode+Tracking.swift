/// Prepares a group of a keyspace for its first split or move of keys.
///
/// A new group doesn't track its keys: only the keyspace's initial division says which keys it
/// owns. Before those keys can change, the group must record them in its own log (`own`).
extension KraftClusterNode {
    /// Returns the status of a group. If the group belongs to a keyspace and doesn't track its keys
    /// yet, first makes it record the keys that it was created with.
    func trackedStatus(
        of name: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupStatus {
        var hasCaughtUp = false
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<GroupStatus> in
            let status = try await status(of: name.string)
            // A witness applies no entries, so it never learns the keys. Another node must be asked.
            guard status.role != .witness else { throw .witness(of: name) }
            guard status.owned == nil, let table = keyspaces.table(of: name) else {
                return .done(status)
            }
            var failure = KraftError(.unavailable, "the group's keys aren't known yet", group: name)
            // The entries that a restart replays may name the keys, and need no majority.
            guard status.appliedIndex >= status.commitIndex else { return .retry(after: failure) }
            if let part = table.firstPart(of: name) {
                // A group's incarnation rises each time its name is reused. Only the first is sure
                // to own the original keys: they may have moved to other groups before the group
                // was removed and created again. A recovered group is a later incarnation too, but
                // it knows its keys once it has applied its log.
                guard status.incarnation == 1 || !hasCaughtUp else {
                    throw KraftError(
                        .conflict, "the group was removed and made again, so nobody knows its keys",
                        group: name)
                }
                let unverified: UnverifiedKeyspace? = keyspaces.host(named: table.name)?.unverified
                // After a restart, a group that knows its keys shows them once it has caught up.
                let mayOwn: Bool = hasCaughtUp || unverified?.isVerified != false
                if status.incarnation == 1, hasCaughtUp {
                    do throws(KraftError) {
                        try await unverified?.verify(on: host, until: deadline)
                    } catch {
                        guard error.code == .unavailable else { throw error }
                        return .retry(after: error)
                    }
                }
                do throws(KraftError) {
                    if status.incarnation == 1, mayOwn {
                        try await own(part, by: name.string, timeout: deadline.timeLeft)
                    } else {
                        try await catchUp(with: name, timeout: deadline.timeLeft)
                        hasCaughtUp = true
                    }
                } catch { failure = error.knownToHaveNoEffect }
            }
            // Retry until this node's replica shows the keys. It may lag behind the group's leader.
            return .retry(after: failure)
        }
    }
}

extension GroupStatus {
    /// What the group says about its keys; nil if it doesn't keep track of them.
    var claim: Claim? { owned.map { Claim(group: name, epoch: epoch, part: $0) } }
}

extension KraftError {
    static func witness(of group: GroupName) -> KraftError {
        KraftError(
            .notFound, "this node is a witness of the group, and has none of its keys", group: group
        )
    }
}
