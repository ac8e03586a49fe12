import KraftMultiRaft

/// Splits groups, and tells how far that is.
struct SplitHandler: Sendable {
    let manager: KraftMultiRaft
    let book: AddressBook
    let moves = MovePlans()
    private let recentSplits = RecentIDs<SplitID>(limit: PlanList.endedLimit)

    /// Answers when the split is applied. The rest happens by itself.
    func split(
        _ parent: GroupName, _ body: SplitBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let claim = try await claim(of: parent, deadline: deadline)
            let part = try await part(of: claim, at: body.key)
            let child = try SplitHandler.child(of: claim, wanted: body.name)
            try await manager.split(
                parent.string, off: part, into: child.string, at: claim.epoch,
                timeout: max(.zero, deadline - .now))
            await manager.learnClaims()
            let id = SplitID(parent: parent, child: child)
            recentSplits.add(id)
            return .json(
                ["plan": .string(id.description), "group": .string(child.string)], status: 202)
        } catch {
            throw await .ofGroup(error, parent, isRouted: manager.isRouted(parent), book)
        }
    }

    /// The keys that a group owns. A group that was never split begins to keep track of them now.
    func claim(
        of name: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Claim {
        let status = try await currentStatus(of: name, deadline: deadline)
        if let owned = status.owned {
            return Claim(group: name, epoch: status.epoch, part: owned)
        }
        guard let part = manager.router(of: name)?.part(of: name) else {
            throw KraftError(.conflict, "the group has no keys that could be divided", group: name)
        }
        try await manager.own(
            part, by: name.string, at: status.epoch, timeout: max(.zero, deadline - .now))
        return Claim(group: name, epoch: status.epoch, part: part)
    }

    /// The group's status when this node has applied all that is committed now. Before that, it may take
    /// an earlier owner of the keys for the current one: after a restart, for instance.
    private func currentStatus(
        of name: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupStatus {
        while true {
            let status = try await manager.status(of: name.string)
            guard status.role != .witness else {
                throw KraftError(
                    .notFound, "this node is a witness of the group, and has none of its keys",
                    group: name)
            }
            do throws(KraftError) {
                // The read waits for the log, and is refused if the group's keys have changed.
                try await manager.catchUp(
                    with: name, timeout: max(.milliseconds(1), deadline - .now))
                return try await manager.status(of: name.string)
            } catch {
                guard error.code == .staleRoute, deadline > .now else { throw error }
            }
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// What the new group gets: everything from a key's position on.
    private func part(
        of claim: Claim, at key: KeyBytes?
    ) async throws(KraftError) -> KeyPart {
        let placement = claim.part.placement
        let start: [UInt8]
        if let key {
            start = key.bytes.withUnsafeBytes { placement.position(of: $0) }
            guard claim.part.contains(position: start) else {
                throw KraftError(.conflict, objection(to: key, of: claim), group: claim.group)
            }
        } else {
            let middle = try await manager.middle(of: claim.part, in: claim.group.string)
            guard let middle else {
                throw KraftError(
                    .conflict, "the group has too few keys to find a median: say where",
                    group: claim.group)
            }
            start = middle
        }
        guard let rest = KeyPart(placement, from: start),
            case let part = claim.part.intersection(rest), part != claim.part
        else {
            throw KraftError(.conflict, "at: the group begins there already", group: claim.group)
        }
        return part
    }

    /// Why a group can't be split at a key that it doesn't own.
    private func objection(to key: KeyBytes, of claim: Claim) -> String {
        // Keys that are on their way have a route at epoch 0.
        let route = (manager.router(of: claim.group)?.route(key.bytes)).flatMap {
            $0.epoch > Epoch(0) ? $0 : nil
        }
        let words = "at: the key belongs to \(route.map { "\($0.group)" } ?? "another group")"
        guard claim.part.placement != .key else { return words }
        return words + "; groups have hashes here, not ranges of keys: leave it out, and each "
            + "gets half of the data"
    }

    /// The new group's name. If none is wanted, one that no other split gives: the parent's epoch rises
    /// each time.
    private static func child(
        of claim: Claim, wanted: GroupName?
    ) throws(KraftError) -> GroupName {
        if let wanted { return wanted }
        guard let name = GroupName("\(claim.group).\(claim.epoch.next)") else {
            throw KraftError(
                .badRequest, "name: must be given, since the group's own is too long",
                group: claim.group)
        }
        return name
    }

    // MARK: Plans

    /// The splits, merges and moves that this node knows of: those that aren't over, and the last ones that
    /// were begun through it.
    func plans() async -> [PlanView] {
        let groups = await manager.status().groups
        let here = Dictionary(groups.map { ($0.name, $0) }) { first, _ in first }
        var ids = recentSplits.ids
        for parent in groups {
            guard let id = parent.splitOff, let child = groups.first(where: { $0.id == id })
            else { continue }
            let split = SplitID(parent: parent.name, child: child.name)
            if !ids.contains(split) { ids.append(split) }
        }
        return moves.views
            + ids.compactMap { id in
                here[id.child].map { SplitHandler.view(id, child: $0, parent: here[id.parent]) }
            }
    }

    private static func view(
        _ id: SplitID, child: GroupStatus, parent: GroupStatus?
    ) -> PlanView {
        PlanView(id, isSafe: parent?.splitOff != child.id, isLed: !child.leader.isNone)
    }

    func plan(_ id: SplitID) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let child = try await manager.status(of: id.child.string)
            let parent = try? await manager.status(of: id.parent.string)
            return .json(SplitHandler.view(id, child: child, parent: parent).json)
        } catch {
            throw await .ofGroup(error, id.child, isRouted: manager.isRouted(id.child), book)
        }
    }
}
