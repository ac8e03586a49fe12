import KraftRouting
import RaftCore

/// One change that `Placement` wants, like an operator in PD: an order to a group, and its reason.
/// The description gives both in a sentence.
///
/// An order may arrive twice or too late. The group refuses an order that no longer fits its state.
package struct Action: Hashable, Sendable {
    package var order: Order
    package var reason: Reason
    /// The group's index in `ClusterView.groups`.
    var place: Int
    /// For a merge, the index of the receiving group.
    var otherPlace = 0
    /// Extra text for the description. `Reason` can't gain cases, because programs switch over it
    /// exhaustively.
    var detail = ""

    /// A change to one group, which the scheduler sends to a node that has the group.
    package enum Order: Hashable, Sendable {
        /// Adds or removes replicas.
        case change(GroupName, MembershipChange)
        /// Transfers the leadership.
        case transfer(GroupName, from: NodeID, to: NodeID)
        /// Splits the group in two.
        ///
        /// - Parameter at: The first position that the new group gets; nil for the median.
        /// - Parameter into: The new group's name; nil for any.
        case split(GroupName, at: [UInt8]? = nil, into: GroupName? = nil)
        /// All keys go to the other group.
        case merge(GroupName, into: GroupName)
        /// These keys go to the other group, with their data.
        case move(KeyPart, from: GroupName, to: GroupName)
        /// The group has no keys any more, and its replicas can be deleted.
        case remove(GroupName, GroupID)
        /// The group records in its log that it owns these keys, which it already serves. Its epoch
        /// rises to at least `atLeast`.
        case own(GroupName, KeyPart, atLeast: Epoch)
        /// A split in which the new group gets these keys.
        case carve(KeyPart, from: GroupName, into: GroupName)
    }

    /// Why placement wants an action.
    package enum Reason: Hashable, Sendable {
        /// A replica's node has been silent for too long.
        case lost(NodeID, for: Nanoseconds, living: Int, wanted: Int)
        /// The group has fewer replicas than it should.
        case incomplete(count: Int, wanted: Int)
        case surplus(count: Int, wanted: Int)
        case leaving(NodeID)
        case maintenance(NodeID)
        /// Another datacenter has fewer replicas of the group.
        case crowded(datacenter: String)
        /// The group has no replica in the datacenter of its clients.
        case home(String)
        case large(sizeBytes: UInt64)
        case hot(requestsPerSecond: UInt64)
        case small(sizeBytes: UInt64)
        /// The node's weight is `percent` percent of the mean, so it should give replicas away.
        case heavy(NodeID, percent: Int)
        case shortOfMemory(NodeID)
        /// The other node would be a better leader by this many points: see
        /// `PlacementPolicy.LeaderWeights`.
        case betterLeader(points: Int)
    }

    init(_ order: Order, because reason: Reason, at index: Int, and otherIndex: Int = 0) {
        self.order = order
        self.reason = reason
        self.place = index
        self.otherPlace = otherIndex
    }
}

extension Action: CustomStringConvertible {
    package var description: String { "\(order), because \(reason)\(detail)" }
}

extension Action.Order: CustomStringConvertible {
    package var description: String {
        switch self {
        case .change(let group, let change):
            let added = change.add.map { "node \($0.node)" }.joined(separator: " and ")
            let removed = change.remove.map { "node \($0)" }.joined(separator: " and ")
            return switch (change.add.isEmpty, change.remove.isEmpty) {
            case (false, false): "\(group) moves from \(removed) to \(added)"
            case (false, true): "\(group) gets a replica on \(added)"
            default: "\(group) gives up its replica on \(removed)"
            }
        case .transfer(let group, let from, let to):
            return "node \(to) takes over the lead of \(group) from node \(from)"
        case .split(let group, _, let new):
            return "\(group) is split" + (new.map { " into \(group) and \($0)" } ?? "")
        case .merge(let group, let other): return "\(group) is merged into \(other)"
        case .move(_, let from, let to): return "\(from) gives keys to \(to)"
        case .remove(let group, _): return "\(group) is removed"
        case .own(let group, _, let epoch): return "\(group) tracks its keys from epoch \(epoch) on"
        case .carve(_, let group, let new): return "\(new) is split off \(group)"
        }
    }
}

extension Action.Reason: CustomStringConvertible {
    package var description: String {
        switch self {
        case .lost(let node, let silence, let living, let wanted):
            "node \(node) has been silent for \(silence.rawValue / 1_000_000_000) s, "
                + "and only \(living) of \(wanted) replicas are alive"
        case .incomplete(let count, let wanted): "it has \(count) of \(wanted) replicas"
        case .surplus(let count, let wanted): "it has \(count) replicas and needs \(wanted)"
        case .leaving(let node): "node \(node) leaves the cluster"
        case .maintenance(let node): "node \(node) is in maintenance"
        case .crowded(let datacenter):
            "too many of its replicas are in datacenter \(datacenter.isEmpty ? "\"\"" : datacenter)"
        case .home(let datacenter): "its clients are in datacenter \(datacenter)"
        case .large(let size): "it has grown to \(size >> 20) MiB"
        case .hot(let load): "it gets \(load) requests a second"
        case .small(let size): "both are small, with \(size >> 10) KiB and little load"
        case .heavy(let node, let percent): "node \(node) bears \(percent) % of the mean weight"
        case .shortOfMemory(let node): "node \(node) is short of memory"
        case .betterLeader(let points): "that node's score is better by \(points)"
        }
    }
}
