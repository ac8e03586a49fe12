import KraftEngineTypes
import KraftRouting
import RaftCore

/// A change to the directory, the cluster's replicated metadata: one entry in the log of the group
/// `kraft.directory`. `Directory.apply` executes it.
///
/// Commands only edit records. "Listing" a group adds it to the directory's table, and creates no
/// replica. Work that takes several steps, such as a split, is a plan, which `begin` starts.
package enum DirectoryCommand: Hashable, Sendable {
    /// Adds a node, or changes its addresses or datacenter. A known node keeps its mode, except
    /// that a node that has left becomes active again.
    case join(NodeRecord)
    /// Sets a node's administrative state, such as `maintenance`.
    case setMode(NodeID, NodeMode)
    /// Replaces the cluster's placement policy. A policy with `RebalanceLimits` replaces nothing,
    /// but begins a rebalancing with these limits.
    case setPolicy(PlacementPolicy)
    /// Lists a keyspace with groups that together own all its positions. The groups may exist
    /// already.
    case createKeyspace(KeyspaceRecord, [GroupDescriptor], copies: Int)
    /// Lists a group that belongs to no keyspace.
    case createGroup(GroupDescriptor, copies: Int)
    /// Removes a group, so that nodes may delete its replicas. Refused while the group owns keys.
    case removeGroup(GroupName, GroupID)
    /// An old entry, which nothing proposes: see `Directory.replayPublication`.
    case publish([GroupDescriptor], isPinned: Bool)
    /// Records the key ranges that groups have committed in their own logs. Stale entries have no
    /// effect. A pinned group (one that placement must not merge away) stays pinned, whichever
    /// borders it gets.
    ///
    /// - `isPinned`: an operator has chosen the new borders, so placement must not merge them away.
    case publishKeepingPins([GroupDescriptor], isPinned: Bool)
    /// Records the new id of a group that was recreated, for example from its last surviving
    /// replica. The group keeps its keys.
    case renew(GroupName, GroupID, incarnation: UInt64)
    /// Sets a group's leader preference: the datacenter of its clients. Empty for no preference.
    case setHome(GroupName, String)
    /// Starts a plan. The version in the reply is the plan's id.
    case begin(Goal)
    /// Records a plan's outcome. Has no effect if the plan has ended already.
    case end(PlanID, Plan.Outcome)
    /// Replaces a keyspace's settings. A changed number of copies applies to all its groups, except
    /// the groups whose nodes were chosen by hand.
    case setKeyspace(GroupName, KeyspaceSettings)
    /// Lists a keyspace, for `Goal.createKeyspace`.
    ///
    /// - `founders`: the first voters of each group; empty if the groups exist.
    case foundKeyspace(NewKeyspace, founders: [[NodeID]])
    /// Clears the list of nodes that must create one of a keyspace's first groups, once all members
    /// have the group.
    case endFounding(GroupName)
    /// Removes a keyspace with all its groups, for `Goal.deleteKeyspace`.
    case removeKeyspace(GroupName)
    /// Keeps placement from merging the group away, for `Goal.create`.
    ///
    /// - `anchors`: if not 0, the group has this many replicas, and they move only if they must.
    case pin(GroupName, anchors: Int)
}

/// The directory's answer to a command.
package enum DirectoryReply: Hashable, Sendable {
    /// The command has taken effect, or nothing was left to do. The value is the table's version.
    /// If the command began a plan, that version is also the plan's id.
    case done(at: Epoch)
    case refused(Refusal)
}

/// Why a command had no effect.
package struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Code: UInt8, CaseIterable, Hashable, Sendable {
        case badRequest = 1
        case notFound, conflict
    }

    package var code: Code
    package var message: String

    package init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }
    package var description: String { message }
}
