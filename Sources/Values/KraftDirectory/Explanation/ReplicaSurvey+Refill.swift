import KraftEngineTypes
import KraftRouting
import RaftCore

/// Finds what the node that has asked still lacks after the loss of its disk. That node can't know
/// which replicas it had, so the groups' other members decide.
extension ReplicaSurvey {
    /// Something that keeps a node from having made up for its disk.
    package struct Lack: Equatable, Sendable {
        package let reason: String
        /// False if the node may have nothing to do: placement may pass it over, or its program may
        /// never open the group. The wait for such a lack must be bounded.
        package let isCertain: Bool
    }

    /// Nil if the node lacks nothing.
    package func lack(hasDirectory: Bool) -> Lack? {
        if isInMinority { return Lack(reason: "most nodes can't be reached", isCertain: true) }
        let waiting: [(name: String, need: Need)] = groups.compactMap { group in
            need(of: group).map { (group.name, $0) }
        }
        if let first = waiting.first(where: { $0.need == .certain }) ?? waiting.first {
            let subject: String =
                waiting.count == 1
                ? "group \(first.name) waits"
                : "\(waiting.count) groups, such as \(first.name), wait"
            return Lack(reason: "\(subject) for a replica", isCertain: first.need == .certain)
        }
        for peer in own.peers where reports[peer.node] == nil && isHeard(peer.node) {
            return Lack(reason: "node \(peer.node) hasn't listed its groups", isCertain: false)
        }
        guard hasDirectory, table.version == Epoch(0) else { return nil }
        return Lack(reason: "the directory hasn't listed the groups", isCertain: false)
    }

    private enum Need { case certain, possible }

    private func need(of group: Group) -> Need? {
        guard let leader = group.leader else { return need(ofLeaderless: group) }
        let isShort: Bool = isShort(leader)
        guard let member = leader.member(own.node) else { return isShort ? .possible : nil }
        let isReturning: Bool = leader.change?.returning.contains(own.node) ?? false
        let votes: Bool = leader.voterSets.allSatisfy { $0.contains(own.node) }
        let replica: NodeCondition.Group? = group.view(of: own.node)?.group
        if member.state == .damaged || replica?.state == .damaged { return .certain }
        guard votes || isReturning || isShort else {
            // The group has its copies. Only the last step of a change may be left, which is brief.
            return member.votes ? .possible : nil
        }
        if member.state == .snapshot { return .certain }
        guard let replica, replica.last > 0 else { return .possible }
        if votes { return nil }
        return replica.state == .running && (isReturning || leader.hasVoter(own.node))
            ? .certain : .possible
    }

    /// A group without a leader is waited for if it can get one, at least when absent nodes return.
    /// Otherwise a second failure would make the node ready, and let a roll-out cause a third.
    private func need(ofLeaderless group: Group) -> Need? {
        let sound: [View] = group.views.filter { $0.group.state != .damaged && $0.group.last > 0 }
        guard let newest = sound.max(by: { $0.group.commit < $1.group.commit }) ?? group.views.first
        else { return nil }
        let member: NodeCondition.Member? = newest.member(own.node)
        let isReturning: Bool = newest.change?.returning.contains(own.node) ?? false
        if member?.votes == true, !isReturning, sound.contains(where: { $0.node == own.node }) {
            return nil
        }
        guard member?.votes == true || isReturning || isShort(newest) else { return nil }
        func mayElect(with states: [ReplicaState]) -> Bool {
            newest.isQuorum { voter in
                reports[voter] == nil
                    ? own.peers.contains { $0.node == voter && !$0.hasLeft }
                    : states.contains { $0 == group.view(of: voter)?.group.state }
            }
        }
        if member != nil, mayElect(with: [.running]) { return .certain }
        return mayElect(with: [.running, .recovering]) ? .possible : nil
    }

    /// Whether a group has fewer voters than placement wants, and placement may choose this node.
    private func isShort(_ view: View) -> Bool {
        guard let record = GroupName(view.group.name).flatMap(table.group),
            ![.maintenance, .leaving].contains(table.node(own.node)?.mode)
        else { return false }
        let wanted: Int = record.copies + (table.wantedWitnesses(of: record.name) ?? 0)
        return view.voterSets.contains { $0.count < wanted }
    }
}
