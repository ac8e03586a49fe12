import KraftDirectory

/// Keyspaces that share a prefix and a state machine, such as one for each tenant. Any node can create,
/// open, list and delete them. Made by `KraftMultiRaft.keyspaceFamily(prefix:_:settings:options:_:)`.
///
/// The calls take a keyspace's *id*, which is its name without the prefix.
public struct KeyspaceFamily<Machine: KeyedStateMachine & Sendable>: Sendable {
    /// What the names of the family's keyspaces begin with.
    public var prefix: String { definition.prefix }

    let kraft: any ClusterHost
    let definition: FamilyDefinition

    /// Creates a keyspace unless it exists, and returns it once it serves. The other nodes open it by
    /// themselves.
    ///
    /// - Throws: `badRequest` for an illegal id; `unavailable` if a deletion of this keyspace isn't over;
    ///   `outcomeUnknown` if the keyspace doesn't serve in time. It may still be created then, so repeat
    ///   the call.
    @discardableResult
    public func create(_ id: String) async throws(KraftError) -> Keyspace<Machine> {
        Keyspace(try await kraft.create(definition.name(of: id), in: definition))
    }

    /// Returns a keyspace that exists, and never creates one. Once this node has opened the keyspace, the call
    /// is a look-up in its memory, so you can make it for each request.
    ///
    /// - Throws: `notFound` if there is no such keyspace; `unavailable` if the directory can't tell in time.
    public func open(_ id: String, timeout: Duration? = nil) async throws(KraftError)
        -> Keyspace<Machine>
    {
        let name: GroupName = try definition.name(of: id)
        return Keyspace(try await kraft.find(name, in: definition, kraft.cluster.deadline(timeout)))
    }

    /// Reads one page of the ids. See `KraftCluster.keyspaceNames(prefix:from:limit:timeout:)`.
    public func list(from start: String? = nil, limit: Int = 1_000, timeout: Duration? = nil)
        async throws(KraftError) -> KeyspacePage
    {
        let page: KeyspacePage = try await kraft.cluster.keyspaceNames(
            prefix: prefix, from: start.map { prefix + $0 }, limit: limit, timeout: timeout)
        let id: (String) -> String = { String($0.dropFirst(prefix.count)) }
        return KeyspacePage(
            names: page.names.filter(definition.contains).map(id), next: page.next.map(id))
    }

    /// Deletes a keyspace with all its data. See `KraftMultiRaft.deleteKeyspace(_:force:timeout:)`.
    @discardableResult
    public func delete(_ id: String, timeout: Duration? = nil) async throws(KraftError)
        -> ClusterPlan
    {
        try await kraft.deleteKeyspace(definition.name(of: id).string, timeout: timeout)
    }
}

extension KraftClusterNode {
    /// Declares that all keyspaces whose names begin with `prefix` have this state machine. Every node makes
    /// this call after each start, and then opens those keyspaces by itself. Needs automatic placement.
    ///
    /// Returns once the keyspaces that have replicas on this node are open.
    ///
    /// - Parameter prefix: The beginning of the keyspaces' names, such as `tenant-`.
    /// - Parameter routing: How each keyspace divides its keys at first.
    /// - Parameter settings: The settings that each keyspace is created with.
    /// - Parameter options: The options of each group.
    /// - Parameter make: Makes an empty state machine for each group. It must not block.
    /// - Throws: `badRequest` for an illegal or reserved prefix; `conflict` if the prefix overlaps with that of
    ///   another family, or covers a keyspace of another type; `notImplemented` with manual placement.
    ///   Also what `keyspace` throws if this program doesn't fit a keyspace on this node.
    public func keyspaceFamily<Machine: KeyedStateMachine & Sendable>(
        prefix: String, _ routing: KeyspaceRouting = .range(borders: []),
        settings: KeyspaceSettings = .init(), options: GroupOptions = .init(),
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> KeyspaceFamily<Machine> {
        try Machine.checkMigrations(of: make)
        let definition = try FamilyDefinition(
            prefix: prefix, routing, settings: settings, options: options, make)
        let adapter: AdapterControl = try await adapter(named: options.adapter)
        // The family's keyspaces may exist, so a fault refuses only `create`.
        _ = try await creationFault(of: Machine.self, named: prefix, on: adapter) { _ in false }
        return KeyspaceFamily(kraft: host, definition: try await register(definition))
    }
}
