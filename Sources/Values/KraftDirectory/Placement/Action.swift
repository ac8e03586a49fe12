import KraftRouting
import RaftCore

/// One thing that brings the cluster nearer to its wanted shape. Its description says why, in a sentence.
///
/// It may be ordered again, or too late: the group refuses what doesn't fit any more.
public struct Action: Hashable, Sendable {
    public var order: Order
    public var reason: Reason
    /// Where the group is in the view, and the one that it is merged into.
    var place: Int
    var otherPlace = 0
    /// Says more than a `Reason` can: programs switch over all its cases.
    var detail = ""

    public enum Order: Hashable, Sendable {
        case change(GroupName, MembershipChange)
        case transfer(GroupName, from: NodeID, to: NodeID)
        /// - `at`: the first position that the new group gets; nil for the median.
        /// - `into`: the new group's name; nil for any.
        case split(GroupName, at: [UInt8]? = nil, into: GroupName? = nil)
        /// All keys go to the other group.
        case merge(GroupName, into: GroupName)
        case move(KeyPart, from: GroupName, to: GroupName)
        /// The group has no keys any more, and its replicas can be deleted.
        case remove(GroupName, GroupID)
        /// The group keeps track of these keys, which are its own, from this epoch or a later one on.
        case own(GroupName, KeyPart, atLeast: Epoch)
        /// A split in which the new group gets these keys.
        case carve(KeyPart, from: GroupName, into: GroupName)
    }

    public enum Reason: Hashable, Sendable {
        /// The node has been silent for too long.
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
        /// The node has so many percent of the replicas' mean weight, and would get rid of some.
        case heavy(NodeID, percent: Int)
        case shortOfMemory(NodeID)
        /// The other node would be a better leader by so many points.
        case betterLeader(points: Int)
    }

    init(_ order: Order, because reason: Reason, at place: Int, and otherPlace: Int = 0) {
        self.order = order
        self.reason = reason
        self.place = place
        self.otherPlace = otherPlace
    }
}

extension Action: CustomStringConvertible {
    public var description: String { "\(order), because \(reason)\(detail)" }
}

extension Action.Order: CustomStringConvertible {
    public var description: String {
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
    public var description: String {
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
