import KraftDirectory
import Logging

/// Splits of groups. A group that can be split records in its log which keys it owns. Its epoch
/// rises when those keys change, so the group can refuse requests that were routed by a stale
/// table.
///
/// A `KeyPart` is a set of keys, given as intervals of positions. A key's position is the key
/// itself or its hash. These calls need a replica on this node; `KraftCluster.split` works from any
/// node.
extension KraftClusterNode {
    /// Makes a group track the keys that it owns, which a group must do before it can be split.
    ///
    /// From then on, the group refuses requests that don't carry the epoch of their route: pass
    /// `route`. Does nothing if the group owns exactly these keys already.
    ///
    /// - Throws: `conflict` if the group owns other keys, isn't at `epoch`, or its state machine
    ///   isn't a `SplittableStateMachine`.
    @_documentation(visibility: internal)
    public func own(
        _ part: KeyPart, by name: String, at epoch: Epoch = .first, timeout: Duration? = nil
    ) async throws(KraftError) {
        let name = try GroupName(checking: name)
        // No keys leave the group, so the first groups of a keyspace may share `wholeKeyspace`.
        if let reason = opened(name)?.box.traits.partitionKey.rejection(to: part) {
            throw KraftError(.conflict, reason, group: name)
        }
        try await adapter(of: name).own(
            part, by: name, at: epoch, timeout: timeout ?? configuration.requestTimeout)
    }

    /// Splits a group by one entry in its log. The child group gets the keys in `part`, with the
    /// same members and sessions, and both groups continue at the next epoch. Returns when the
    /// entry is applied. The child serves its keys as soon as it has a leader.
    ///
    /// - Parameter name: The group to split.
    /// - Parameter part: The keys for the child group.
    /// - Parameter child: The child group's name.
    /// - Parameter epoch: The epoch at which the group owned these keys.
    /// - Parameter timeout: How long to wait; nil for the node's `requestTimeout`.
    ///
    /// - Throws: `conflict` if the group isn't at that epoch, doesn't own the keys or would have
    ///   none left; if the child's name is in use; while the last split isn't over or the members
    ///   are being changed; or if the split would divide a partition.
    ///   After a conflict nothing has changed.
    public func split(
        _ name: String, off part: KeyPart, into child: String, at epoch: Epoch,
        timeout: Duration? = nil
    ) async throws(KraftError) {
        try await split(
            GroupName(checking: name), off: part, into: GroupName(checking: child), at: epoch,
            isForced: false, timeout: timeout)
    }

    func split(
        _ name: GroupName, off part: KeyPart, into child: GroupName, at epoch: Epoch,
        isForced: Bool,
        timeout: Duration?
    ) async throws(KraftError) {
        try checkUnreserved(child, besides: name)
        do throws(KraftError) {
            try await checkBorders(of: part, in: name)
            if !isForced { try await checkLinks(of: name, timeout: timeout) }
            try await adapter(of: name).changeKeys(
                of: name, child: child, timeout: timeout ?? configuration.requestTimeout
            ) {
                $0.split(
                    part, off: $1.slot, into: child, at: epoch, token: $1.token,
                    deadline: $1.deadline, now: $1.now)
            }
        } catch {
            let metadata: Logger.Metadata = ["group": "\(name)", "new": "\(child)"]
            configuration.logger.info(
                "the group isn't split", metadata: metadata.merging(error))
            throw error
        }
    }

    /// Throws `conflict` if taking these keys from a group would divide a partition of its machine.
    func checkBorders(of part: KeyPart, in name: GroupName) async throws(KraftError) {
        guard let declared = opened(name)?.box.traits.partitionKey, declared.isDeclared else {
            return
        }
        let owned: KeyPart =
            try await status(of: name.string).owned ?? KeyPart(allOf: part.placement)
        guard let reason = declared.rejection(toTaking: part, from: owned) else { return }
        throw KraftError(.conflict, reason, group: name)
    }

    /// Throws `conflict` if a group's commands are still judged by their links, and have linked keys.
    func checkLinks(of name: GroupName, timeout: Duration?) async throws(KraftError) {
        guard opened(name)?.box.traits.isAudited == true,
            await inspect({ $0.format < .wholeCalls }) == true
        else { return }
        try await catchUp(with: name, timeout: timeout ?? configuration.requestTimeout)
        guard try await adapter(of: name).withMachine(of: name, { $0.audited?.linkedKeys != nil })
        else { return }
        throw KraftError(
            .conflict,
            "commands have used several of the group's keys together, so it is divided only when all "
                + "nodes are upgraded", group: name)
    }

    /// Throws `badRequest` if another keyspace will claim a group of this name.
    func checkUnreserved(_ name: GroupName, besides keyspace: GroupName) throws(KraftError) {
        guard let reason = agent.table.reservation(of: name, besides: keyspace) else { return }
        throw KraftError(.badRequest, reason, group: name)
    }

    /// Splits a group of a keyspace in two. The child group gets `key` and all later keys that the
    /// parent owns. The child's name is the parent's with a further number, such as `accounts.2.5`.
    ///
    /// - Parameter name: The group to split.
    /// - Parameter key: The child's first key. In a keyspace that is divided by hashes, the hash of
    ///   this key is the border. Nil divides the data evenly, if the state machine can find the
    ///   median (`middle(of:)`).
    /// - Parameter timeout: How long to wait; nil for the node's `requestTimeout`.
    ///
    /// - Returns: A handle, as soon as the split has taken effect. The handle is finished when the
    ///   child has a leader and both groups can be split again.
    /// - Throws: `badRequest` if the group doesn't own the key, and the errors of
    ///   `split(_:off:into:at:)`.
    package func beginSplit(
        _ name: String, at key: String? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> KeyMove {
        let parent = try GroupName(checking: name)
        let deadline = Environment.now + (timeout ?? configuration.requestTimeout)
        var refusal: (error: KraftError, epoch: Epoch)?
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<KeyMove> in
            // Retry after a conflict only if the group's epoch has risen since. In that case the
            // conflict may have come from this node's stale view of the keys.
            if let refusal, try await self.status(of: name).epoch <= refusal.epoch {
                throw refusal.error
            }
            let status = try await trackedStatus(of: parent, deadline: deadline)
            guard let owned = status.owned else { throw SlicedMove.isUnaccounted(parent) }
            let part = try await part(of: owned, from: key.map { Array($0.utf8) }, in: parent)
            // The parent's epoch rises with each split, so no other child has this name.
            let child = try GroupName(checking: "\(parent).\(status.epoch.next)")
            do throws(KraftError) {
                try await split(
                    name, off: part, into: child.string, at: status.epoch,
                    timeout: deadline.timeLeft)
                return .done(awaitEnd(of: status, child))
            } catch {
                guard error.code == .conflict else { throw error }
                refusal = (error, status.epoch)
                return .retry(after: error)
            }
        }
    }

    /// The keys that the child of a split gets: all owned keys from `key` on, or from the median if
    /// `key` is nil.
    func part(
        of owned: KeyPart, from key: [UInt8]?, in name: GroupName
    ) async throws(KraftError) -> KeyPart {
        let start: [UInt8]
        if let key {
            guard owned.canLookUpKeys else { throw .noSuchGroup(name) }
            start = key.withUnsafeBytes { owned.position(ofKey: $0) }
            guard owned.contains(position: start) else {
                throw KraftError(.badRequest, "at: the group doesn't own this key", group: name)
            }
        } else if let middle = try await middle(of: owned, in: name.string) {
            start = middle
        } else if let partition = try await adapter(of: name).withMachine(
            of: name, { $0.mainPartition })
        {
            let reason = "the group's data is in the partition \(partition), which is never divided"
            throw KraftError(.conflict, reason, group: name)
        } else {
            throw KraftError(
                .conflict, "the group has too few keys to find a median: say where", group: name)
        }
        guard let rest = KeyPart(owned.placement, from: start),
            case let part = owned.intersection(rest), part != owned
        else { throw KraftError(.conflict, "at: the group begins there already", group: name) }
        return part
    }

    /// Returns a handle that polls both groups until the split is over.
    ///
    /// - `parent`: the parent's status before the split.
    private func awaitEnd(of parent: GroupStatus, _ child: GroupName) -> KeyMove {
        let move = KeyMove()
        move.run { [self] move in
            var end: KeyMove.State?
            await Backoff(every: .milliseconds(5)).poll {
                let new = try? await status(of: child.string)
                let old = try? await status(of: parent.name.string)
                let state: KeyMove.State =
                    host.adapters == nil
                    ? .failed(.notRunning(child))
                    : KeyMove.stateOfSplit(parent, old, into: child, new)
                if case .running = state { move.set(state) } else { end = state }
                return end != nil
            }
            return end ?? .done
        }
        return move
    }

    /// Finds the position that divides a part of a group's keys evenly, by the data on this node.
    ///
    /// - Returns: Nil if there is no such position, or the state machine can't tell.
    @_documentation(visibility: internal)
    public func middle(of part: KeyPart, in name: String) async throws(KraftError) -> [UInt8]? {
        let name = try GroupName(checking: name)
        return try await adapter(of: name).withMachine(of: name) { $0.middle(of: part) }
    }

    /// The keys that each group on this node owns, and at which epoch. Pass them to
    /// `Router.learning`.
    @_documentation(visibility: internal)
    public func claims() async -> [Claim] {
        await host.adapters?.run { $0.host.claims() }?.flatMap { $0 } ?? []
    }

    func claims(in table: KeyspaceTable) async -> [Claim] {
        await host.adapters?.run { $0.host.claims(near: table) }?.joined().filter {
            table.contains($0.group)
        } ?? []
    }
}
