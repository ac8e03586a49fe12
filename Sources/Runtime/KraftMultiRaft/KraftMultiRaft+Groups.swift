/// Creates and finds groups on this node, as handles for proposals and reads.
///
/// Each call finds the adapter (an event loop with its own log) that holds the group, and passes
/// the request to that adapter's `NodeDriver`. `cluster` has the calls that act on the whole
/// cluster.
extension KraftMultiRaft {
    /// Creates a group on this node, or opens the one with this name in the data folder (its
    /// members on disk then take precedence over `voters`). Every voter has to do the same, in any
    /// order. A group that is already open is left as it is.
    ///
    /// Waits until the node has started and the group has read its snapshot, and with
    /// `awaitsInitialization` until the cluster has begun. Otherwise the group's calls wait for that.
    ///
    /// - Parameter name: The group's name, which must be the same on all nodes.
    /// - Parameter voters: The first voters; nil means all nodes of the configuration, or of the
    ///   adapter.
    /// - Parameter options: The group's options on this node.
    /// - Parameter make: Makes an empty state machine, which is filled from the log.
    /// - Returns: A handle for proposals and reads.
    /// - Throws: `badRequest` for an illegal name or an unknown adapter; `conflict` if the group is
    ///   open with another type, is on another adapter, or is in use and `voters` could found a second
    ///   one; `configuration` if this program can't decode the group's snapshot, a SQL schema is
    ///   wrong or older than the folder's, or the group was lost (see `GroupOptions.acceptsLoss`).
    public func createGroup<S: StateMachine & Sendable>(
        _ name: String, voters: [NodeID]? = nil, options: GroupOptions = .init(),
        _ make: @Sendable () -> S
    ) async throws(KraftError) -> Group<S> {
        try await checkFirstVoters(voters, of: [GroupName(checking: name)], options)
        let group: Group<S> = try await openGroup(name, voters: voters, options: options, make)
        try await runtime(adapter: options.adapter).control
            .checkSnapshots(of: [GroupName(checking: name)], for: S.self)
        return group
    }

    /// Like `createGroup`, for a caller that has stored the first voters, or got them from the
    /// directory. It doesn't wait for the group's snapshot.
    package func openGroup<S: StateMachine & Sendable>(
        _ name: String, voters: [NodeID]?, options: GroupOptions = .init(),
        _ make: @Sendable () -> S
    ) async throws(KraftError) -> Group<S> {
        let opened = try await openReplica(GroupName(checking: name), voters, options, make)
        return try group(opened, on: await runtime(adapter: options.adapter))
    }

    /// Like `createGroup`, for many groups at once. They share syncs, so that a hundred thousand
    /// take seconds. The groups are returned in the order of their names.
    ///
    /// - Parameter names: The groups' names.
    /// - Parameter voters: As for `createGroup`.
    /// - Parameter options: The options of each group on this node.
    /// - Parameter make: Makes the state machine of the group with this name.
    /// - Throws: What `createGroup` throws for the first group that can't be created. Others may
    ///   have been created.
    public func createGroups<S: StateMachine & Sendable>(
        _ names: [String], voters: [NodeID]? = nil, options: GroupOptions = .init(),
        _ make: @escaping @Sendable (_ name: String) -> S
    ) async throws(KraftError) -> [Group<S>] {
        try await checkFirstVoters(voters, of: names.compactMap { GroupName($0) }, options)
        let results = await names.mapAtOnce { name -> Result<Group<S>, KraftError> in
            do throws(KraftError) {
                return .success(
                    try await self.openGroup(name, voters: voters, options: options) {
                        make(name)
                    })
            } catch {
                return .failure(error)
            }
        }
        let groups: [Group<S>] = try results.map { result throws(KraftError) in try result.get() }
        try await runtime(adapter: options.adapter).control
            .checkSnapshots(of: names.compactMap { GroupName($0) }, for: S.self)
        return groups
    }

    /// Returns the group with this name that was opened on this node.
    ///
    /// - Throws: `notFound` if there is no such group or the node isn't running; `conflict` if its
    ///   state machine isn't an `S`.
    public func group<S: StateMachine & Sendable>(
        _ name: String, of type: S.Type = S.self
    ) throws(KraftError) -> Group<S> {
        try group(GroupName(checking: name), of: type)
    }

    func group<S: StateMachine & Sendable>(
        _ name: GroupName, of type: S.Type
    ) throws(KraftError) -> Group<S> {
        guard let runtime = try running?.runtime(of: name) else { throw .noSuchGroup(name) }
        guard let entry = runtime.registry.find(name) else { throw .noSuchGroup(name) }
        return try group(entry, on: runtime)
    }

    /// Like `group(_:of:)`, by id.
    public func group<S: StateMachine & Sendable>(
        id: GroupID, of type: S.Type = S.self
    ) throws(KraftError) -> Group<S> {
        for runtime in running?.runtimes ?? [] {
            if let entry = runtime.registry.find(id) { return try group(entry, on: runtime) }
        }
        throw KraftError(.notFound, "no group with id \(id) is open on this node")
    }

    private func group<S: StateMachine & Sendable>(
        _ entry: OpenedGroup, on runtime: NodeRuntime
    ) throws(KraftError) -> Group<S> {
        guard let access = BoxAccess<S>(to: entry.box) else {
            throw .otherMachine(entry.name)
        }
        return Group(
            name: entry.name, id: entry.id, slot: entry.slot, queue: runtime.queue,
            requestTimeout: configuration.requestTimeout,
            access: access)
    }

    /// Stops a group on this node: it doesn't lead, vote or apply here until `startGroup`.
    public func stopGroup(_ name: String) async throws(KraftError) {
        try await setStopped(name, true)
    }

    /// Resumes a stopped group, or one that doesn't serve because its state machine crashed. The
    /// machine gets the same command or snapshot again, so install a fixed version first.
    public func startGroup(_ name: String) async throws(KraftError) {
        try await setStopped(name, false)
    }

    private func setStopped(_ name: String, _ isStopped: Bool) async throws(KraftError) {
        let name = try GroupName(checking: name)
        try await runtime(of: name).onDriver(name) { driver throws(KraftError) in
            try driver.setStopped(name, isStopped)
        }
    }

    /// The hash of a group's whole content, and the index up to which it was applied.
    ///
    /// - Throws: `notFound` if the group isn't open here or this node is its witness, `unavailable`
    ///   while its state is being restored from a snapshot.
    public func digest(
        of name: String
    ) async throws(KraftError) -> (digest: UInt64, appliedIndex: LogIndex) {
        let name = try GroupName(checking: name)
        let (digest, index) = try await runtime(of: name).onDriver(name) {
            driver throws(KraftError) in try driver.digest(of: name)
        }
        return (try await digest.value(), index)
    }

    /// Whether a group's state is on disk, so that its digest takes long.
    package func isOnDisk(_ name: GroupName) async -> Bool {
        (try? await runtime(of: name))?.registry.find(name)?.box.traits.kind == .onDisk
    }
}
