import KraftDirectory

/// Opens keyspaces. A keyspace divides its keys among several Raft groups.
///
/// Who creates the groups depends on placement. With manual placement, each of the first voters
/// bootstraps them itself. With automatic placement, the node registers the keyspace with its
/// agent, and the directory (the Raft group that places replicas, like PD in TiKV) has the groups
/// created.
extension KraftClusterNode {
    /// Opens a keyspace: a named set of keys that several groups serve together. Every node makes
    /// the same call, in any order, and again after each restart. The keyspace is created if it
    /// doesn't exist.
    ///
    /// The groups are called `accounts.1`, `accounts.2` and so on for a keyspace `accounts`, and
    /// those that are split off them later `accounts.2.5`. Give no other group such a name, and
    /// don't remove these.
    ///
    /// Waits until the node has started, and the keyspace's groups here have read their snapshots. It
    /// doesn't wait for a new cluster to begin; the keyspace's calls do.
    /// With automatic placement in a cluster that has begun, the call also waits for the groups to be created, until no creation has
    /// advanced for `requestTimeout`. They are created when enough nodes have made the call.
    /// If the keyspace is being deleted, the call first waits for that to end, and then creates an empty one.
    ///
    /// - Parameter name: The keyspace's name.
    /// - Parameter routing: How the keys are divided at first. Later changes take precedence.
    /// - Parameter copies: How many replicas each group has, 1 to 8. With manual placement, the
    ///   groups are created on that many of the configuration's nodes. It overrides that of `settings`.
    /// - Parameter splitSizeBytes: Placement splits a group that has more data than this. At least
    ///   1 KiB. It overrides that of `settings`.
    /// - Parameter settings: What differs from the cluster's policy. The settings apply only when the
    ///   keyspace is created. `KraftCluster.setSettings` changes them later.
    /// - Parameter voters: The members of each group when the keyspace is created; nil means all
    ///   nodes of the configuration. Automatic placement chooses the members itself.
    /// - Parameter options: The options of each group.
    /// - Parameter make: Makes an empty state machine for each group. It must not block.
    /// - Returns: A handle that routes each request to the group that owns its key.
    ///
    /// - Throws: `badRequest` for an illegal name or impossible borders; `conflict` if one of the
    ///   groups is open with another type, the keyspace's groups contradict `routing`, or it was
    ///   created with other arguments, another key function or another `PartitionKey`;
    ///   `configuration` if the node can't listen for clients, this program can't decode a
    ///   group's snapshot, a SQL schema is wrong or older than a folder's, or a new keyspace's name
    ///   begins with `kraft-`; `unavailable` if a deletion of the keyspace isn't over after `requestTimeout`.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ routing: KeyspaceRouting, copies: Int? = nil,
        splitSizeBytes: UInt64? = nil, settings: KeyspaceSettings = .init(),
        voters: [NodeID]? = nil, options: GroupOptions = .init(),
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        var settings: KeyspaceSettings = settings
        settings.copies = copies ?? settings.copies
        settings.splitSizeBytes = splitSizeBytes ?? settings.splitSizeBytes
        let request = OpeningRequest(
            kind: .ordinary(voters: voters), settings: settings, options: options)
        return try await open(name, routing, request, make)
    }

    /// Opens a keyspace of machines that keep their own locks, like the key-value store.
    package func keyspace<Machine: LockingStateMachine>(
        locking name: String, _ routing: KeyspaceRouting, settings: KeyspaceSettings,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> LoopKeyspace {
        let table = try KeyspaceTable(
            name, routing: routing, lockedReply: Machine.lockedReply, owner: host.control.tableOwner
        )
        return try await open(table, settings: settings, make) { table, _, attachment in
            AdoptedKeyspace<Machine>(table, attachment: attachment)
        }
    }

    /// Like `keyspace`, but the groups are created only when some node first uses the keyspace.
    /// Until then the keyspace costs nothing, and isn't listed. This suits a service that many
    /// clusters never use.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        onDemand name: String, _ division: KeyDivision, _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> OnDemandKeyspace<Machine> {
        try await keyspace(onDemand: name, division, options: GroupOptions(), make)
    }

    package func keyspace<Machine: KeyedStateMachine & Sendable>(
        onDemand name: String, _ division: KeyDivision, options: GroupOptions,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> OnDemandKeyspace<Machine> {
        let dormancy = Dormancy { kraft throws(KraftError) in
            guard let hosted = kraft.keyspaces.host(named: name) else { return 0 }
            return try await kraft.foundAtFirstUse(hosted, options, make)
        }
        let request = OpeningRequest(kind: .onDemand(dormancy), options: options)
        let keyspace = try await open(name, KeyspaceRouting(division), request) {
            dormancy.noteReplica()
            return make()
        }
        return OnDemandKeyspace(host, keyspace, keyspaces.host(named: name)?.dormancy ?? dormancy)
    }

    /// The first voters of an on-demand keyspace in a cluster without a directory, as long as none of
    /// them has left: see `FirstUseProposal`.
    func onDemandVoters() async -> [NodeID] {
        // Prefer the recorded founders: the current peers may differ from node to node.
        let recorded: [NodeID] = await inspect { $0.founding.members } ?? []
        return Placement.firstVoters(among: recorded.isEmpty ? await founders() : recorded)
    }

    /// Opens the keyspace that Kraft keeps its tokens in. It has one group.
    package func ownKeyspace<Machine: KeyedStateMachine & Sendable>(
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        let request = OpeningRequest(kind: .own, settings: KeyspaceSettings(isDividing: false))
        return try await open(Keyspaces.ownName, .range(borders: []), request, make)
    }

    /// Opens a keyspace whose routing table the caller has made.
    package func open<Machine: StateMachine & Sendable>(
        _ table: KeyspaceTable, settings: KeyspaceSettings,
        _ make: @escaping @Sendable () -> Machine,
        hosted: (KeyspaceTable, _ adapterIndex: Int, KeyspaceAttachment) -> HostedKeyspace
    ) async throws(KraftError) -> LoopKeyspace {
        let request = OpeningRequest(kind: .ordinary(voters: nil), settings: settings)
        return try await open(table, request, make, hosted: hosted)
    }

    func open<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ routing: KeyspaceRouting, _ request: OpeningRequest,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        let table = try KeyspaceTable(
            name, routing: routing.declared(by: Machine.self), function: .of(Machine.self),
            owner: host.control.tableOwner)
        let opened: LoopKeyspace = try await open(table, request, make) {
            KeyedKeyspace<Machine>($0, adapterIndex: $1, attachment: $2)
        }
        return Keyspace<Machine>(opened.table, opened.caller)
    }
}
