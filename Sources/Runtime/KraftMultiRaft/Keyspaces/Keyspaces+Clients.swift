import KraftDirectory

/// Authorizes the requests of clients, which are programs outside the cluster.
///
/// Clients and nodes send the same `KeyspaceRequest`s, but only nodes are trusted. So each request
/// from the `ClientPort` passes `admit` first. It refuses the kinds of request that only nodes may
/// send, and has the `AccessGate` check the token's role, and all keys that the request can reach.
///
/// Without a partition key, only running a program's code shows which keys it uses. So the replica
/// checks those, by `KeyspaceRequest.allowedPrefixes`.
extension Keyspaces {
    /// Throws if a client must not make this request.
    func admit(
        _ request: KeyspaceRequest, from identity: AccessIdentity?, _ gate: AccessGate?
    ) throws(KraftError) {
        let host = host(forGroup: request.group)
        // Kraft's own groups store the access tokens, so clients must not reach them.
        let isOwn = gate != nil && GroupName(request.group)?.isInternal == true
        guard let role = request.work.role, host?.acceptsClients != false, !isOwn else {
            throw KraftError(.badRequest, "only nodes ask for that")
        }
        guard let gate, let identity = try gate.admit(identity, as: role) else { return }
        for (keyspace, keys) in try request.keys(in: host) {
            // A transaction with keys in a keyspace that isn't open to clients could never finish.
            if let keyspace,
                keyspace == Keyspaces.ownName || self.host(named: keyspace)?.acceptsClients != true
            {
                throw KraftError(.badRequest, "the keyspace \(keyspace) isn't open to clients here")
            }
            try gate.check(identity, AccessRequest(role, keys, in: keyspace ?? host?.table.name))
        }
    }
}

extension KeyspaceRequest.Work {
    /// The role that a client needs for this request. Nil if only nodes may send it.
    fileprivate var role: AccessRole? {
        switch self {
        case .claims, .track, .division, .clientAddress, .nodes, .read, .changes: .read
        case .open: .write
        case .transact(let command, _, _, _):
            // Sealing makes a group refuse all writes, before its keyspace is deleted.
            command == ByteWriter.bytes(of: TransactionCommand.seal) ? nil : .write
        // A command that begins with the marker bytes of transactions would be applied as a
        // transaction, without the checks on its keys.
        case .propose(let command, _, _, _):
            command.withUnsafeBytes { TransactionMark.begins($0) } ? nil : .write
        case .backup, .cluster, .openFor, .touch, .close, .begin, .hasBegun, .makeRoom, .migrations:
            nil
        }
    }
}

extension KeyspaceRequest {
    /// The keys that this request can read or change. A nil keyspace means that of the addressed
    /// group.
    fileprivate func keys(
        in host: HostedKeyspace?
    ) throws(KraftError) -> [(keyspace: String?, AccessRequest.Keys)] {
        switch work {
        case .propose(let command, _, _, _):
            guard let host else { throw Keyspaces.notOpen }
            return [(nil, host.reach(ofCallOn: host.key(ofCommand: command)))]
        case .read(_, .report(let step), _) where step.runsReport || !isForAllGroups:
            return [(nil, .all)]
        case .read(let query, _, _):
            guard let host else { throw Keyspaces.notOpen }
            if let listed = host.builtInType?.listedKeys(ofQuery: query) {
                return [(nil, AccessRequest.Keys(listed))]
            }
            // `readAll` shows a query its whole group, whatever its key.
            let isBound: Bool = !isForAllGroups || host.traits.isBoundByPositions
            return [(nil, isBound ? host.reach(ofCallOn: host.key(ofQuery: query)) : .all)]
        case .changes(let bytes, _):
            let poll = ByteReader.value(ChangePoll.self, of: bytes, as: .command)
            guard let poll, host?.hasClientKeys != false else { return [(nil, .all)] }
            return [(nil, AccessRequest.Keys(poll.interval))]
        case .transact(let bytes, _, _, _):
            let command = ByteReader.value(TransactionCommand.self, of: bytes, as: .command)
            // A group treats its own keys literally, even if they look like keys of another
            // keyspace. Such a command therefore needs access to all keys.
            guard let command, !command.ownKeys.contains(where: \.isQualified),
                host?.hasClientKeys != false
            else { return [(nil, .all)] }
            let named = command.namedKeys
            guard !named.isEmpty else { return [(nil, .none)] }
            let steps: [Transaction.Step] = command.share?.steps ?? []
            let held: [KeyInterval] = steps.compactMap(ReadStep.init).flatMap {
                KeySet(encoded: $0.footprint).intervals
            }
            let reached: [AccessRequest.Keys] =
                steps.compactMap { host?.reach(ofCallOn: $0.key.bytes) }
                + held.map { AccessRequest.Keys($0) }
            return named.map { ($0.keyspace, .one($0.key)) } + reached.map { (nil, $0) }
        case .claims, .track, .division, .clientAddress, .nodes, .open: return [(nil, .none)]
        case .backup, .cluster, .openFor, .touch, .close, .begin, .hasBegun, .makeRoom, .migrations:
            return [(nil, .all)]
        }
    }
}

extension HostedKeyspace {
    /// Whether a token's prefixes say anything about the keyspace's keys.
    fileprivate var hasClientKeys: Bool { builtInType?.hasClientKeys ?? true }

    /// The keys that a command or query with this key can use. Nil stands for a call without a key.
    fileprivate func reach(ofCallOn key: [UInt8]?) -> AccessRequest.Keys {
        guard let key, hasClientKeys else { return .all }
        return AccessRequest.Keys(traits.partitionKey.partition(of: key).interval)
    }
}
