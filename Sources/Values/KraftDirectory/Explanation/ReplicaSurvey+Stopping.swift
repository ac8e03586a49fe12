import KraftEngineTypes
import RaftCore

/// Finds the groups that couldn't commit after an orderly stop of a node. A replica counts only if
/// both its own node and its leader say that it works.
extension ReplicaSurvey {
    /// A replica that is further behind, in entries or in time, would keep its group waiting.
    private static let lagLimitEntries: UInt64 = 1_000
    private static let lagLimitMilliseconds: UInt64 = 2_000

    /// Why the survey may miss groups that need the node; nil if it misses none.
    package func doubt(aboutStopping node: NodeID) -> String? {
        if isInMinority || own.problems.contains(where: \.isExclusion) {
            return "node \(own.node), which was asked, doesn't reach most of its cluster"
        }
        return reports[node] == nil && isHeard(node) ? "node \(node) runs, but doesn't answer" : nil
    }

    /// The groups that need the node, ascending, each with the reason.
    package func costs(ofStopping node: NodeID) -> [(group: String, reason: String)] {
        groups.compactMap { group in cost(ofStopping: node, to: group).map { (group.name, $0) } }
    }

    private func cost(ofStopping node: NodeID, to group: Group) -> String? {
        guard let leader = group.leader else {
            let isMember: Bool = group.views.contains { $0.hasVoter(node) }
            let mayBeMember: Bool = group.views.isEmpty && reports[node] == nil
            return isMember || mayBeMember ? "no leader answers" : nil
        }
        // A deposed leader may not know yet that the node has become a voter.
        let views: [View] = group.views.filter {
            $0.node == leader.node
                || $0.group.term >= leader.group.term && leader.member($0.node) != nil
        }
        guard views.contains(where: { $0.hasVoter(node) }) else { return nil }
        var (working, faults): ([View], [String]) = ([], [])
        for member in leader.group.members where member.node != node {
            let view: View? = group.view(of: member.node)
            if let fault = fault(of: member, view, leader.group) {
                faults.append("node \(member.node) \(fault)")
            } else if let view {
                working.append(view)
            }
        }
        func isQuorum(_ views: [View]) -> Bool { leader.isQuorum(views.map(\.node).contains) }
        guard isQuorum(working) else {
            return (["no majority would remain"] + faults).joined(separator: "; ")
        }
        let hasSuccessor: Bool = working.contains { view in
            leader.member(view.node)?.kind == "voter" && view.group.state == .running
                && !ReplicaSurvey.isFar(view.group.applied, behind: view.group.commit)
                && isQuorum(working.filter { reports[view.node]?.hears($0.node) == true })
        }
        return hasSuccessor ? nil : "no other replica could lead"
    }

    /// Why a member can't help to commit; nil if it can. A halted replica still stores and votes.
    private func fault(
        of member: NodeCondition.Member, _ view: View?, _ leader: NodeCondition.Group
    ) -> String? {
        guard let report = reports[member.node] else { return "doesn't answer" }
        let blocking: [Explanation.Code] = [.diskFull, .diskStalled, .diskFailed]
        for problem in report.problems
        where problem.isExclusion || blocking.contains(where: { $0.rawValue == problem.code }) {
            return problem.text
        }
        guard let replica = view?.group else { return "has no replica yet" }
        guard replica.state.helpsToCommit else {
            return "has a replica that is \(replica.state)"
        }
        if member.state.isLostToLeader {
            return "has a replica that is \(member.state)"
        }
        guard replica.term == leader.term else { return "is in another term" }
        let keepsUp: Bool =
            member.state == .replicate && member.lag <= ReplicaSurvey.lagLimitMilliseconds
            && !ReplicaSurvey.isFar(member.match, behind: leader.commit)
        return member.match > 0 && (keepsUp || member.match >= leader.commit) ? nil : "is behind"
    }

    private static func isFar(_ index: UInt64, behind other: UInt64) -> Bool {
        index < other && other - index > lagLimitEntries
    }
}
