import KraftMultiRaft

/// Answers requests that change a group's members or leader, and requests about the progress of
/// such changes.
struct MembershipHandler: Sendable {
    let manager: KraftMultiRaft
    let book: AddressBook
    /// The changes that were cancelled through this node. The log only tells that they were given up.
    private let cancelled = RecentIDs<ChangeID>(limit: 1_024)

    /// Begins a change of a group's members.
    func change(
        _ name: GroupName, _ body: MembersBody, timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let change = try await manager.changeMembers(
                of: name.string, add: body.add, remove: body.remove, timeout: timeout)
            return .json(["plan": .string(change.description)], status: 202)
        } catch {
            guard error.code == .badRequest else { throw await fault(error, of: name) }
            if let change = await changeBefore(body, name) {
                return .json(["plan": .string(change.description)], status: 202)
            }
            throw .inGroup(name, .badRequest, await objection(to: body, name) ?? error.message)
        }
    }

    /// The change that has made the group as `body` wants it. Nil if there is none.
    private func changeBefore(_ body: MembersBody, _ name: GroupName) async -> ChangeID? {
        guard let group = try? await manager.status(of: name.string), !group.isJoint,
            body.isDone(in: group.members)
        else { return nil }
        // Somebody else can't have removed a node that doesn't exist.
        let nodes = await manager.peers().map(\.node) + [manager.node]
        guard body.remove.allSatisfy(nodes.contains) else { return nil }
        return await manager.changes().last { $0.id.group == name && $0.state == .done }?.id
    }

    /// Why the group refused the change, according to what this node knows.
    private func objection(to body: MembersBody, _ name: GroupName) async -> String? {
        guard let group = try? await manager.status(of: name.string) else { return nil }
        let nodes = await manager.peers().filter { !$0.hasLeft }.map(\.node) + [manager.node]
        return body.objection(members: group.members, nodes: nodes)
    }

    // MARK: Plans

    func plans() async -> [PlanView] { await manager.changes().compactMap(view) }

    private func view(_ change: ChangeStatus) -> PlanView? {
        PlanView(change, isCancelled: cancelled.ids.contains(change.id))
    }

    func plan(_ id: String, isForwarded: Bool) async throws(HTTPFault) -> HTTPAnswer {
        guard let change = ChangeID(id) else { throw .notFound("no such plan") }
        var leader = NodeID.none
        do throws(KraftError) {
            let status = try await manager.status(of: change)
            guard let plan = view(status) else {
                throw KraftError(
                    .notFound, "the plan ended so long ago that its outcome is no longer known")
            }
            if status.state == .abandoned, plan.state != .cancelled, !isForwarded {
                leader = try await manager.status(of: change.group.string).leader
            }
            guard !leader.isNone, leader != manager.node else { return .json(plan.json) }
        } catch {
            // Other nodes are asked only if this one doesn't know the group.
            guard error.group != nil else { throw await book.fault(error) }
            throw await fault(error, of: change.group)
        }
        // Only the leader that was told to give up a change knows that somebody wanted it.
        throw elsewhere(leader, change.group)
    }

    /// Gives up a change while its new members are catching up. The group stays as it was.
    func cancel(
        _ change: ChangeID, timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        var leader = manager.node
        do throws(KraftError) {
            leader = try await manager.status(of: change.group.string).leader
            guard !leader.isNone else {
                throw KraftError(.unavailable, "the group has no leader", group: change.group)
            }
            if leader == manager.node {
                try await manager.cancel(change, timeout: timeout)
                cancelled.add(change)
            }
        } catch {
            throw await fault(error, of: change.group)
        }
        guard leader == manager.node else { throw elsewhere(leader, change.group) }
        return .json(["plan": .string(change.description), "state": "cancelled"])
    }

    // MARK: Leadership

    /// Makes the current leader step down, whichever node that is. Answers once the leader has
    /// begun to.
    func stepDown(_ name: GroupName) async throws(HTTPFault) -> HTTPAnswer {
        var leader = manager.node
        do throws(KraftError) {
            leader = try await manager.status(of: name.string).leader
            guard !leader.isNone else {
                throw KraftError(.unavailable, "the group has no leader", group: name)
            }
            if leader == manager.node { try await manager.stepDown(name.string) }
        } catch {
            throw await fault(error, of: name)
        }
        guard leader == manager.node else { throw elsewhere(leader, name) }
        return .json(["group": .string(name.string), "node": .node(leader)])
    }

    /// Makes a node campaign: this one, unless another is named. Answers once the node has begun
    /// to. If the node leads the group, it steps down instead and lets others campaign first.
    func elect(_ name: GroupName, _ node: NodeID?) async throws(HTTPFault) -> HTTPAnswer {
        if let node, node != manager.node { throw elsewhere(node, name) }
        do throws(KraftError) {
            try await manager.forceElection(name.string)
        } catch {
            throw await fault(error, of: name)
        }
        return .json(["group": .string(name.string), "node": .node(manager.node)])
    }

    private func elsewhere(_ node: NodeID, _ name: GroupName) -> HTTPFault {
        var fault = HTTPFault.inGroup(name, .unavailable, "only node \(node) can do this")
        fault.elsewhere = .node(node)
        return fault
    }

    /// A group that isn't here may be on other nodes.
    private func fault(_ error: KraftError, of name: GroupName) async -> HTTPFault {
        await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
    }
}

extension HTTPFault {
    /// The answer to an error of a request about a group. A group in the routing is never
    /// `not_found`, because it must exist somewhere. If this node doesn't hold it, others may.
    package static func ofGroup(
        _ error: KraftError, _ name: GroupName, isRouted: Bool, _ book: AddressBook
    ) async -> HTTPFault {
        var error = error
        if error.group == nil { error.group = name }
        guard error.code == .notFound else { return await book.fault(error) }
        var fault = HTTPFault.inGroup(name, .notFound, error.message)
        if isRouted { fault = .inGroup(name, .unavailable, error.message) }
        fault.elsewhere = .anyHolder
        return fault
    }
}
