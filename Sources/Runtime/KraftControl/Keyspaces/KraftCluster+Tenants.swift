import KraftDirectory

/// Gives the keys with a prefix a group of their own, and deletes them with it.
extension KraftCluster {
    /// Gives the keys with a prefix, such as a tenant's, a group of their own while they are served.
    /// Returns when the group has the keys. Any node may make the call, any number of times.
    ///
    /// - Parameter prefix: What the keys begin with.
    /// - Parameter keyspace: A keyspace with a prefix or range router that is open on this node.
    /// - Parameter timeout: How long to wait. The group's creation goes on after that.
    /// - Returns: The group's name.
    /// - Throws: `badRequest` if the keyspace doesn't keep keys in order; `conflict` if the prefix
    ///   covers all keys of another group and more.
    @discardableResult
    public func isolate(prefix: String, in keyspace: String, timeout: Duration = .seconds(60))
        async throws(KraftError) -> String
    {
        let (name, part) = try GroupName.isolating(prefix, in: keyspace)
        guard let routing = kraft.keyspaces.table(named: keyspace) else {
            throw KraftError(.notFound, "the keyspace \(keyspace) isn't open on this node")
        }
        guard routing.first.placement == .key else {
            throw KraftError(
                .badRequest,
                "\(keyspace) doesn't keep the keys of a prefix together: that takes a prefix or range router"
            )
        }
        let (space, deadline) = (try GroupName(checking: keyspace), deadline(timeout))
        // Once an attempt may have taken effect, the timeout's error must say so.
        var doubt: KraftError?
        func retry(after error: KraftError) -> Backoff.Outcome<String> {
            if error.code == .outcomeUnknown { doubt = error }
            return .retry(after: doubt ?? error.afterPartialEffect)
        }
        return try await KraftCluster.backoff.retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<String> in
            await kraft.agent.catchUp(until: deadline)
            let table: DirectoryTable = kraft.agent.table
            // The plan pins the group in its last step. A tenant's group may have been split since.
            let owner: GroupName? =
                table.group(name)?.isPinned == true
                ? name : table.claims(of: space).first { $0.part == part }?.group
            if let owner {
                // The plan may have been cancelled before that step.
                if table.group(owner)?.isPinned == false {
                    do throws(KraftError) {
                        try await propose(.pin(owner, anchors: 0), attemptTimeout(deadline))
                    } catch {
                        guard error.mayPass else { throw error }
                        return retry(after: error)
                    }
                }
                try routing.learn(table.claims(of: space))
                return .done(owner.string)
            }
            let inner: Claim? = table.claims(of: space).first {
                $0.group != name && !$0.part.isEmpty && $0.part.isSubset(of: part)
            }
            if let inner {
                throw KraftError(
                    .conflict,
                    "the prefix covers \(inner.group), which has \(inner.part): merge that group away first"
                )
            }
            do throws(KraftError) {
                let plan = try await createGroup(
                    name.string, owning: part, timeout: attemptTimeout(deadline))
                try await plan.wait(timeout: deadline.timeLeft)
                return .proceed
            } catch {
                // Another node, or an earlier attempt, may have begun the same plan.
                guard error.mayPass || error.reason == .groupExists else { throw error }
                return retry(after: error)
            }
        }
    }

    /// Deletes all keys with a prefix that has groups of its own, and then these groups. Stop writing to
    /// the keys first: what is written meanwhile may stay, in a neighbouring group. If the call fails,
    /// some keys may be gone, and repeating it deletes the rest.
    ///
    /// - Parameter prefix: A prefix that was given to `isolate`, or to the keyspace's router.
    /// - Parameter keyspace: A keyspace that is open on this node.
    /// - Parameter timeout: How long the call may take.
    /// - Throws: `notFound` unless the prefix has groups of its own. Then nothing is deleted.
    public func discard(prefix: String, in keyspace: String, timeout: Duration = .seconds(60))
        async throws(KraftError)
    {
        let part: KeyPart = try GroupName.isolating(prefix, in: keyspace).part
        guard let hosted = kraft.keyspaces.host(named: keyspace) else {
            throw KraftError(.notFound, "the keyspace \(keyspace) isn't open on this node")
        }
        guard hosted.migratingType != nil else {
            throw KraftError(
                .notImplemented,
                "delete the keys of a cache with its own calls, and then call deleteGroup")
        }
        guard await hasDirectory() else { throw .noDirectory }
        try await kraft.require(.withNodeHistories, for: "discarding a prefix")
        let (space, deadline) = (try GroupName(checking: keyspace), deadline(timeout))
        // The groups that this call has emptied.
        var emptied: [GroupID] = []
        try await KraftCluster.backoff.retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            await kraft.agent.catchUp(until: deadline)
            let table: DirectoryTable = kraft.agent.table
            // Once they are gone, keys with the prefix are those of a later tenant.
            if !emptied.isEmpty, emptied.allSatisfy(table.isRemoved) { return .done(()) }
            let claims: [Claim] = table.claims(of: space)
            guard !claims.isEmpty else {
                return .retry(
                    after: KraftError(.unavailable, "the directory doesn't answer")
                        .afterPartialEffect)
            }
            let owners: [Claim] = claims.filter {
                $0.part.placement == .key && !$0.part.isDisjoint(with: part)
            }
            let own: [Claim] = owners.filter { $0.part.isSubset(of: part) }
            guard !emptied.isEmpty || !own.isEmpty && own.count == owners.count else {
                throw KraftError(.notFound, "the prefix has no group of its own in \(keyspace)")
            }

            do throws(KraftError) {
                for owner in own { try await empty(owner, of: Array(prefix.utf8), deadline) }
                emptied = own.compactMap { table.group($0.group)?.id }
                guard let last = own.last?.group.string else { return .done(()) }
                let limit: Duration = attemptTimeout(deadline)
                // The prefix stays isolated until the last step, so that the call can be repeated.
                let plan: ClusterPlan =
                    own.count > 1
                    ? try await merge(last, into: own[0].group.string, timeout: limit)
                    : try await begin(.delete(last, .emptied), .directory, limit)
                try await plan.wait(timeout: deadline.timeLeft)
                return .proceed
            } catch {
                // A group may have been merged or deleted meanwhile. The next attempt reads the table again.
                guard error.mayPass || error.code == .staleRoute || error.code == .notFound else {
                    throw error
                }
                return .retry(after: error.with(code: .outcomeUnknown))
            }
        }
    }

    /// A request that is lost with the directory's leader must leave time for another.
    private func attemptTimeout(_ deadline: ContinuousClock.Instant) -> Duration {
        min(deadline.timeLeft, kraft.extended(.seconds(5)))
    }

    private func empty(_ owner: Claim, of prefix: [UInt8], _ deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        let call = ClusterCall.discard(
            prefix: prefix, group: owner.group.string, epoch: owner.epoch.rawValue)
        let isEmpty: Bool = try await Backoff(every: .milliseconds(5)).poll(until: deadline) {
            () async throws(KraftError) -> Bool in
            try await attempt(call, .holder(owner.group), min(deadline, self.deadline(nil)))
        }
        guard isEmpty else {
            throw KraftError(.unavailable, "some keys are left, or locked", group: owner.group)
        }
    }
}

extension ReplicaCalls {
    /// Answers `ClusterCall.discard`.
    func discard(_ prefix: [UInt8], at route: Route) async throws(KraftError) -> Bool {
        try await kraft.adapter(of: route.group).propose(
            KeyRuleEntry.discard(prefix: prefix).entry, to: route.group, at: route.epoch,
            timeout: deadline.timeLeft)
    }
}

extension KraftError {
    /// Whether a step that is safe to repeat may succeed later. Another plan will end.
    /// `closed` passes too, because the timeout's error tells whether earlier steps may have taken effect.
    fileprivate var mayPass: Bool {
        isSafeToRetryIfIdempotent || reason == .planInTheWay || reason == .closed
    }
}
