import KraftDirectory

/// Whether a node can be stopped now, and which groups that would cost.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let check = try await kraft.cluster.checkStop(of: 2)
/// for cost in check.costs { print(cost.group, cost.reason) }
/// ```
public struct StopCheck: Hashable, Sendable {
    /// A group that isn't known to go on without the node.
    public struct Cost: Hashable, Sendable {
        /// The group's name.
        public let group: String
        /// Why the group needs the node, in words.
        public let reason: String
    }

    /// The groups that need the node, by name. Kraft's own groups count too.
    public let costs: [Cost]
    /// Why further groups may need the node; nil if `costs` is complete.
    public let doubt: String?

    /// Whether all groups of the node are known to go on without it.
    public var canStop: Bool { costs.isEmpty && doubt == nil }
}

extension KraftCluster {
    /// Whether all groups of a node would keep a working majority after its orderly stop. Asks all
    /// live nodes, and needs no quorum. The answer reserves nothing, so stop one node at a time.
    ///
    /// - Throws: `notFound` if the node has never been a member.
    public func checkStop(of node: NodeID) async throws(KraftError) -> StopCheck {
        let survey: ReplicaSurvey = try await survey()
        let hasLeft: Bool? =
            node == kraft.node
            ? await kraft.inspect { $0.hasLeft }
            : await kraft.peers().first { $0.node == node }?.hasLeft
        guard let hasLeft else { throw KraftError(.notFound, "node \(node) is not a member") }
        if hasLeft { return StopCheck(costs: [], doubt: nil) }
        return StopCheck(
            costs: survey.costs(ofStopping: node).map { .init(group: $0.group, reason: $0.reason) },
            doubt: survey.doubt(aboutStopping: node))
    }

    func survey() async throws(KraftError) -> ReplicaSurvey {
        let bulletins: [NodeBulletin] = try await bulletins(.all, timeout: .seconds(3))
        return ReplicaSurvey(bulletins.map(\.condition), table: await table())
    }
}
