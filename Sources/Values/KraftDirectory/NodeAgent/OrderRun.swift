import KraftEngineTypes
import KraftRouting
import RaftCore

extension Action.Order {
    /// The group whose leader executes the order.
    package var group: GroupName {
        switch self {
        case .change(let group, _), .transfer(let group, _, _), .split(let group, _, _),
            .merge(let group, _), .move(_, let group, _), .remove(let group, _),
            .own(let group, _, _), .carve(_, let group, _):
            group
        }
    }

    /// The groups that a node must have to execute the order.
    package var groups: [GroupName] {
        switch self {
        case .merge(let giver, let receiver), .move(_, let giver, let receiver): [giver, receiver]
        default: [group]
        }
    }
}

/// Turns an order (an instruction of the cluster's scheduler, such as a split) into calls of the
/// engine, on a node that has the order's groups. It does no I/O: the caller asks `next` for a step
/// and executes it.
///
/// The node's replicas may lag behind. A step that splits or assigns keys therefore names the epoch
/// that the node has seen, and the group refuses the step if that epoch is stale.
package struct OrderRun: Sendable {
    package let order: Action.Order
    /// The split position: from the order, or the median once it is known.
    private var start: [UInt8]?

    /// `track` and `findMiddle` are followed by more steps. Any other step is the last.
    package enum Step: Hashable, Sendable {
        /// Record in the group's log which keys it owns, and wait until this node has applied that.
        /// A group must track its keys in this way before it can split or move them.
        case track(GroupName, KeyPart, at: Epoch)
        /// Ask the state machine for the middle of these keys, and call `take(middle:)`.
        case findMiddle(KeyPart)
        case change(MembershipChange)
        case transfer(to: NodeID)
        /// Like `track`, but the group's epoch rises to at least `atLeast`.
        case own(KeyPart, at: Epoch, atLeast: Epoch)
        case split(KeyPart, into: GroupName, at: Epoch)
        /// Begin a `SlicedMove`, which moves the keys in slices, and stop it after `moveTime`.
        case move(KeyPart, to: GroupName)
    }

    /// For how long an order to move keys is valid. The scheduler repeats the order while the plan
    /// is running, so keys stop moving soon after the plan is cancelled.
    package static let moveTime = DirectoryScheduler.retry

    package init(_ order: Action.Order) {
        self.order = order
        if case .split(_, let position, _) = order { start = position }
    }

    /// The next step to execute. Throws if this node or the groups' state doesn't allow the order.
    ///
    /// - `groups`: the status of each of the order's `groups` on this node.
    /// - `firstPart`: the keys of a group that doesn't track its keys yet.
    package func next(
        _ groups: [GroupStatus], firstPart: (GroupName) -> KeyPart?
    ) throws(KraftError) -> Step {
        precondition(groups.map(\.name) == order.groups, "the status of other groups")
        let group = groups[0]
        switch order {
        case .change(_, let change): return .change(change)
        case .transfer(_, _, let heir): return .transfer(to: heir)

        case .remove: throw fault(.badRequest, "only the directory removes groups")
        case .own, .split, .carve, .merge, .move: break
        }
        for group in groups where group.role == .witness {
            throw KraftError(
                .notFound, "this node is a witness of the group, and has none of its keys",
                group: group.name)
        }
        if case .own(_, let part, let least) = order {
            return .own(part, at: group.epoch, atLeast: least)
        }
        guard let owned = group.owned, groups.allSatisfy({ $0.owned != nil }) else {
            let untracked = groups.first { $0.owned == nil } ?? group
            guard let part = firstPart(untracked.name) else {
                throw KraftError(
                    .conflict, "the group has no keys that could be divided", group: untracked.name)
            }
            return .track(untracked.name, part, at: untracked.epoch)
        }
        switch order {
        case .merge(_, let receiver): return .move(owned, to: receiver)
        case .move(let part, _, let receiver):
            return .move(try share(part, of: owned), to: receiver)
        case .carve(let part, _, let child):
            return .split(try share(part, of: owned), into: child, at: group.epoch)
        case .split(_, _, let child): return try split(owned, at: group.epoch, into: child)
        case .change, .transfer, .own, .remove: preconditionFailure("handled above")
        }
    }

    /// Records the result of `findMiddle`. Throws for nil, which means that the state machine found
    /// no median.
    package mutating func take(middle: [UInt8]?) throws(KraftError) {
        guard let middle else {
            throw fault(.conflict, "the group has too few keys to find a median: say where")
        }
        start = middle
    }

    /// The step that splits off the keys from `start` on, or that first finds the median.
    private func split(
        _ owned: KeyPart, at epoch: Epoch, into wanted: GroupName?
    ) throws(KraftError) -> Step {
        guard let start else { return .findMiddle(owned) }
        guard owned.contains(position: start), let rest = KeyPart(owned.placement, from: start)
        else { throw fault(.conflict, "at: the group doesn't own this key") }
        let part = owned.intersection(rest)
        guard part != owned else { throw fault(.conflict, "at: the group begins there already") }
        // The parent's epoch rises with each split, so no other child has this name.
        guard let child = wanted ?? GroupName("\(order.group).\(epoch.next)") else {
            throw fault(.badRequest, "name: must be given, since the group's own is too long")
        }
        return .split(part, into: child, at: epoch)
    }

    /// The keys of `part` that the group owns.
    private func share(_ part: KeyPart, of owned: KeyPart) throws(KraftError) -> KeyPart {
        guard part.placement == owned.placement else {
            throw fault(.badRequest, "the part isn't one of that keyspace")
        }
        return owned.intersection(part)
    }

    private func fault(_ code: KraftError.Code, _ message: String) -> KraftError {
        KraftError(code, message, group: order.group)
    }
}
