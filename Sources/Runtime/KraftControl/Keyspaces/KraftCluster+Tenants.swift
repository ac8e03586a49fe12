import KraftDirectory

/// Gives the keys with a prefix a group of their own, and deletes them with it. `Tenant` says which keys those are.
extension KraftCluster {
    /// Gives the keys with a prefix, such as a tenant's, a group of their own while they are served.
    /// Returns when the group has the keys. Any node may make the call, any number of times.
    ///
    /// - Parameter prefix: What the keys begin with. If the machine declares a `PartitionKey`, this is the key of
    ///   one partition. A partition that is a single key includes no longer keys.
    /// - Parameter keyspace: A keyspace with a prefix or range router that is open on this node.
    /// - Parameter timeout: How long to wait. The group's creation goes on after that.
    /// - Returns: The group's name.
    /// - Throws: `badRequest` if the keyspace doesn't keep keys in order or is one partition, or if `prefix` is a
    ///   misspelled partition key; `conflict` if the prefix covers all keys of another group and more.
    @discardableResult
    public func isolate(prefix: String, in keyspace: String, timeout: Duration = .seconds(60))
        async throws(KraftError) -> String
    {
        var tenant = try Tenant(prefix, in: keyspace)
        guard let routing = kraft.keyspaces.table(named: keyspace) else {
            throw KraftError(.notFound, "the keyspace \(keyspace) isn't open on this node")
        }
        guard routing.first.placement == .key else {
            throw KraftError(
                .badRequest,
                "\(keyspace) doesn't keep the keys of a prefix together: that takes a prefix or range router"
            )
        }
        guard !routing.declaration.isWholeKeyspace else {
            throw KraftError(.badRequest, "\(keyspace) is one partition, which is never divided")
        }
        try tenant.narrow(to: routing.declaration)
        let (name, part) = (tenant.groupName, tenant.part)
        let (space, deadline) = (try GroupName(checking: keyspace), deadline(timeout))
        var begun: ClusterPlan?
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
                // A whole prefix may well get its group before its first key.
                if tenant.isOneKey, begun == nil {
                    try await checkSpelling(of: tenant, table.claims(of: space), until: deadline)
                }
                // A call may link the keys after the plan has begun. Asking for it again finds that out.
                if begun == nil || table.group(name) == nil {
                    begun = try await createGroup(
                        name.string, owning: part, timeout: attemptTimeout(deadline))
                }
                try await begun?.wait(timeout: attemptTimeout(deadline))
                return .proceed
            } catch {
                // Another node, or an earlier attempt, may have begun the same plan.
                guard error.mayPass || error.reason == .groupExists else {
                    if error.code == .conflict { try? await begun?.cancel() }
                    throw error
                }
                return retry(after: error)
            }
        }
    }

    /// Deletes all keys with a prefix that has groups of its own, and then these groups. Any other keys that
    /// were merged into them move to another group. Stop writing to the keys first: what is written meanwhile
    /// may stay. If the call fails, some keys may be gone, and repeating it deletes the rest.
    ///
    /// - Parameter prefix: A prefix that was given to `isolate`, or to the keyspace's router. If the machine
    ///   declares a `PartitionKey`, this is the key of one partition, and no other partition loses a key.
    /// - Parameter keyspace: A keyspace that is open on this node.
    /// - Parameter timeout: How long the call may take.
    /// - Throws: `notFound` unless the prefix has groups of its own; `badRequest` if it is a misspelled
    ///   partition key. Then nothing is deleted.
    public func discard(prefix: String, in keyspace: String, timeout: Duration = .seconds(60))
        async throws(KraftError)
    {
        var tenant = try Tenant(prefix, in: keyspace)
        guard let hosted = kraft.keyspaces.host(named: keyspace) else {
            throw KraftError(.notFound, "the keyspace \(keyspace) isn't open on this node")
        }
        guard hosted.migratingType != nil else {
            throw KraftError(
                .notImplemented,
                "delete the keys of a cache with its own calls, and then call deleteGroup")
        }
        try tenant.narrow(to: hosted.table.declaration)
        guard await hasDirectory() else { throw .noDirectory }
        let (space, deadline) = (try GroupName(checking: keyspace), deadline(timeout))
        // The groups that this call has emptied.
        var emptied: [GroupID] = []
        // Whether a partition had keys before this call has deleted any.
        var hadKeys: Bool?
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
            if hadKeys == nil, tenant.partition != nil, claims[0].part.placement == .key {
                do throws(KraftError) {
                    hadKeys = try await checkSpelling(of: tenant, claims, until: deadline)
                } catch {
                    guard error.mayPass else { throw error }
                    return .retry(after: error)
                }
            }
            // A prefix router gives a single key a group together with all longer keys that begin with it.
            let reach: KeyPart = hadKeys == true ? tenant.keysWithPrefix : tenant.part
            let own: [Claim] = tenant.groups(
                among: claims, within: reach, router: hosted.table.first)
            guard let main = own.first, let last = own.last?.group.string else {
                guard emptied.isEmpty else { return .done(()) }
                throw KraftError(
                    .notFound,
                    "the prefix has no group of its own in \(keyspace): isolate it first if it has keys"
                )
            }

            do throws(KraftError) {
                // Each group deletes only the keys with the prefix, so it may have others too.
                for owner in claims.owners(of: tenant.part) {
                    try await empty(owner, of: Array(prefix.utf8), deadline)
                }
                emptied = own.compactMap { table.group($0.group)?.id }
                // A keyspace keeps its last group.
                guard main.part != KeyPart(allOf: .key) else { return .done(()) }
                let limit: Duration = attemptTimeout(deadline)
                if !main.part.isSubset(of: tenant.part),
                    main.part.isSubset(of: tenant.keysWithPrefix)
                {
                    let count: Int? = try await attempt(
                        .keyCount(main.group.string), .holder(main.group), self.deadline(limit))
                    guard count == 0 else { return .done(()) }
                }
                // The prefix stays isolated until the last step, so that the call can be repeated.
                let plan: ClusterPlan =
                    own.count > 1
                    ? try await merge(last, into: main.group.string, timeout: limit)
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
    func attemptTimeout(_ deadline: ContinuousClock.Instant) -> Duration {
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
        guard let partitionKey = kraft.opened(route.group)?.box.traits.partitionKey else {
            throw .noSuchGroup(route.group)
        }
        let isOneKey: Bool = partitionKey.isDeclared && !partitionKey.partition(of: prefix).isPrefix
        let rule: KeyRuleEntry = isOneKey ? .discardKey(prefix) : .discard(prefix: prefix)
        return try await kraft.adapter(of: route.group).propose(
            rule.entry, to: route.group, at: route.epoch,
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
