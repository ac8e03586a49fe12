import KraftEngine
import KraftRouting
import RaftCore

/// A change of the directory.
public enum DirectoryCommand: Hashable, Sendable {
    /// Adds a node, or changes its addresses or datacenter. Its mode stays.
    case join(NodeRecord)
    case setMode(NodeID, NodeMode)
    case setPolicy(PlacementPolicy)
    /// A keyspace begins with groups that own all positions. They may exist already.
    case createKeyspace(KeyspaceRecord, [GroupShape], copies: Int)
    /// A group that belongs to no keyspace.
    case createGroup(GroupShape, copies: Int)
    /// Its replicas may be deleted everywhere. Refused while it owns keys.
    case removeGroup(GroupName, GroupID)
    /// What groups have decided in their own logs about the keys that they own. Older news have no effect.
    ///
    /// - `isPinned`: a person has chosen the new borders.
    case publish([GroupShape], isPinned: Bool)
    /// The same, but a group that is pinned stays so, whichever borders it gets. Needs format 4.
    case publishKeepingPins([GroupShape], isPinned: Bool)
    /// The group was made anew, from one replica that was left, say, and has another id now. Its keys stay.
    case renew(GroupName, GroupID, incarnation: UInt64)
    /// The datacenter of a group's clients; empty if there is none.
    case setHome(GroupName, String)
    case begin(Goal)
    case end(PlanID, Plan.Outcome)
    /// If the number of copies changes, all groups of the keyspace get it.
    case setKeyspace(GroupName, KeyspaceSettings)
    /// Lists a keyspace, for `Goal.createKeyspace`.
    ///
    /// - `founders`: the first voters of each group; empty if the groups exist.
    case foundKeyspace(NewKeyspace, founders: [[NodeID]])
    /// All members of one of a keyspace's first groups have it.
    case endFounding(GroupName)
    /// Removes a keyspace with all its groups, for `Goal.deleteKeyspace`.
    case removeKeyspace(GroupName)
    /// Placement doesn't merge the group away, for `Goal.create`.
    ///
    /// - `anchors`: if not 0, the group keeps so many replicas where they are.
    case pin(GroupName, anchors: Int)

    /// The format that the cluster must have before this is proposed.
    public var format: FormatVersion {
        switch self {
        case .begin(let goal): goal.format
        case .publishKeepingPins, .setKeyspace, .foundKeyspace, .endFounding, .removeKeyspace, .pin:
            .withCreationPlans
        // Nodes of format 3 would place its replicas on nodes that can't open it.
        case .createGroup(let group, _) where !group.name.isInternal: .withCreationPlans
        default: FormatVersion(3)
        }
    }
}

public enum DirectoryReply: Hashable, Sendable {
    /// The command has taken effect, or nothing was left to do. A plan that it began has this number.
    case done(at: Epoch)
    case refused(Refusal)
}

/// Why a command had no effect.
public struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Code: UInt8, CaseIterable, Hashable, Sendable {
        case badRequest = 1
        case notFound, conflict
    }

    public var code: Code
    public var message: String

    public init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }
    public var description: String { message }
}
