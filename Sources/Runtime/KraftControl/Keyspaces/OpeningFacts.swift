/// All that an `OpeningPlan` depends on. A node must wait for several of these facts, so it
/// collects them first, and the choice itself needs no node.
struct OpeningFacts: Sendable {
    enum DirectoryState: Sendable {
        /// Placement is manual.
        case unused
        /// Placement is `asOthers`: the node uses a directory if the others have one, and hasn't heard of one.
        case unknown
        case known
    }

    var node: NodeID
    var directory: DirectoryState
    var isOnDemand: Bool
    /// Where the keyspace's routing and first voters come from.
    var source: KeyspaceOrigin.Source
    /// Whether the node had met no majority of the cluster, but enough of the keyspace's voters to run its
    /// groups. Those few could found a keyspace that the others have already. See `couldFoundUnnoticed`.
    /// Also set while the node waits to be initialized, or to be let into its cluster.
    var wasAlone: Bool
    /// Whether this call has registered the keyspace. A program may open a keyspace many times.
    var isFirstCall: Bool
    /// Whether the first call has found groups without a description, and has left an `UnverifiedKeyspace`.
    var wasUnverified: Bool
    /// The keyspace's groups that have a replica on this node.
    var heldGroups: [GroupName]

    /// The voters with which the first groups are founded. Empty if they aren't known, or if this
    /// node was added to a running cluster, which may have a directory.
    var voters: [NodeID] = []
    /// The keyspace's first groups, without those that were removed from this node for good.
    var creatableGroups: [GroupName] = []
    /// Whether this node has lost its data folder, and other nodes have used groups of the keyspace. Those groups
    /// may have moved to nodes that were added later. So even if all first voters are empty, they must found nothing.
    var hasBegunElsewhere: Bool = false

    /// See `OpeningRequest.Kind.member`. It implies `isOnDemand`.
    var isMember: Bool = false

    /// Whether the groups here must confirm the program's arguments before any other is founded.
    var isUnverified: Bool { wasUnverified || source == .unverified }
}
