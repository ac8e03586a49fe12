import RaftCore

/// Forgets the nodes that have left, but for the latest ones. See `Roster.Horizon`.
extension Engine {
    /// Raises the horizon if too many nodes have left, and drops the nodes behind it. The peers' indexes
    /// change, so no caller may hold one.
    mutating func forgetFormerNodes() {
        let before: Roster.Horizon = links.roster.horizon
        links.forgetFormerNodes(keeping: configuration.retention.formerNodes, founding)
        if links.roster.horizon != before { horizonChanged() }
    }

    /// A peer has said what it has forgotten. It has sent its whole roster before.
    mutating func onHorizon(_ horizon: Roster.Horizon, members: [NodeID], now: Instant) {
        // This node was away when those nodes left.
        for entry in links.missedDepartures(behind: horizon, members: members, founding) {
            _ = learn(entry, now: now)
        }
        let before: Roster.Horizon = links.roster.horizon
        links.roster.learn(horizon)
        if links.roster.horizon != before { horizonChanged() }
    }

    private mutating func horizonChanged() {
        var lists = NodeLists()
        lists.horizon = links.roster.horizon
        _ = writeRecord(.nodeLists, lists)
        for index in links.peers.indices where links.peers[index].isReady { tellHorizon(to: index) }
    }

    /// The peer must have got the whole roster, and the format in use, on this connection.
    mutating func tellHorizon(to index: Int) {
        guard links.roster.horizon != Roster.Horizon() else { return }
        let members: [NodeID] = links.members + [configuration.node]
        var writer = ByteWriter()
        writer.write(MessageTag.horizon.rawValue)
        links.roster.horizon.encode(into: &writer)
        writer.write(UInt16(members.count))
        for member in members { writer.write(member.rawValue) }
        send(writer, to: index)
    }
}
