import KraftEngineTypes
import KraftRouting
import RaftCore

/// The health of one group, derived from what its replicas report.
///
/// `Diagnosis` creates one for each group. The leader's report is preferred, because only the
/// leader knows how far the followers are. The initializer first checks whether the group can elect
/// a leader and commit, then the state of each replica, and last the number of replicas.
package struct GroupDiagnosis: Sendable {
    /// One node's report of the group.
    typealias View = (node: NodeID, group: NodeCondition.Group)

    struct Problem {
        var code: Explanation.Code
        /// What follows "the group has".
        var text: String
        var nodes: [NodeID]
        var age: UInt64?
    }

    /// What `Diagnosis` has found out about the nodes.
    struct Cluster {
        var answered: [NodeID]
        var down: [NodeID]
        /// Expelled nodes may still be members of groups.
        var departed: [NodeID]
        /// The milliseconds since any peer last heard a node; nil if no peer ever has.
        var silence: (NodeID) -> UInt64?
    }

    /// A voter lags if it has lacked entries for this long. An election counts as normal for twice
    /// this time.
    private static let lagLimitMilliseconds: UInt64 = 1_000

    /// Any replica lags if it is more than this many entries behind.
    private static let lagLimitEntries: UInt64 = 1_000

    package let name: String
    /// The leader's report of the group, or else the newest report.
    package let best: NodeCondition.Group?
    package private(set) var leader = NodeID.none
    private(set) var problems: [Problem] = []
    private let views: [View]
    private let down: [NodeID]
    /// The voters that keep the group from committing.
    private var holdingUp: [NodeID] = []

    /// The nodes of the group's members, according to `best`.
    package let nodes: [NodeID]

    /// The group's size according to its leader, or else according to the replica that has applied
    /// most. Nil if no replica has reported a size.
    package var size: NodeCondition.Size? {
        best?.size
            ?? views.filter { $0.group.size != nil }.max { $0.group.applied < $1.group.applied }?
            .group.size
    }

    /// The status of the worst finding that concerns the group, besides its own problems.
    var statusOfCauses: Explanation.Status = .healthy

    package var status: Explanation.Status {
        problems.map(\.code.status).reduce(
            max(statusOfCauses, nodes.contains(where: down.contains) ? .degraded : .healthy), max)
    }

    init(_ name: String, _ views: [View], copies: Int?, in cluster: Cluster) {
        func rank(_ view: View) -> (Int, UInt64, UInt64) {
            (view.group.leader == view.node ? 1 : 0, view.group.term, view.group.commit)
        }
        let newest = views.max { rank($0) < rank($1) }
        down = cluster.down + cluster.departed
        (self.name, self.views, best) = (name, views, newest?.group)
        nodes = newest?.group.members.map(\.node) ?? []
        guard let (reporter, group) = newest else {
            problems = [
                Problem(
                    code: .noQuorum, text: "no replica that can be reached", nodes: cluster.down)
            ]
            return
        }
        // Trust the reported leader unless it is down. The leader's own report may be missing,
        // because its node omitted the group or didn't answer in time.
        if !down.contains(group.leader) { leader = group.leader }
        judgeQuorum(group, isFromLeader: reporter == group.leader, cluster)
        judgeStates(group)
        let voterCount = group.members.count(where: \.votes)
        if let copies, voterCount < copies, !leader.isNone {
            problems.append(
                Problem(
                    code: .tooFewCopies, text: "only \(voterCount) of \(copies) replicas", nodes: []
                ))
        }
    }

    mutating func add(_ alert: GroupAlert) {
        let code = Explanation.Code(rawValue: alert.code)
        problems.append(Problem(code: code, text: alert.text(showsKeys: true), nodes: []))
    }

    mutating func add(warningsOf layout: LayoutCheck) {
        guard let members = best?.members, let name = GroupName(name) else { return }
        let voters: [NodeID] = members.filter(\.votes).map(\.node)
        problems += layout.warnings(
            about: name, voters: voters, learnerCount: members.count - voters.count
        ).map { Problem(code: $0.code, text: $0.text, nodes: []) }
    }

    /// The state of the replica on a node. The replica counts as damaged if `best` says so,
    /// whatever it reports itself.
    private func state(on node: NodeID) -> ReplicaState? {
        if best?.members.contains(where: { $0.node == node && $0.state == .damaged }) == true {
            return .damaged
        }
        return views.first { $0.node == node }?.group.state
    }

    /// Finds out why a group has no leader, or which voters its leader is waiting for.
    private mutating func judgeQuorum(
        _ group: NodeCondition.Group, isFromLeader: Bool, _ cluster: Cluster
    ) {
        let voters = group.members.filter(\.votes)
        let lost = voters.compactMap { voter in
            let isLost = down.contains(voter.node) || state(on: voter.node)?.isOutOfService == true
            return isLost ? voter.node : nil
        }
        // A replica that hasn't learned its members yet knows nothing.
        guard !voters.isEmpty else { return }
        let limit = GroupDiagnosis.lagLimitMilliseconds
        if leader.isNone {
            let age = views.compactMap(\.group.leaderless).min()
            if 2 * lost.count >= voters.count {
                holdingUp = lost
                let text = "no quorum without \(lost.named)"
                problems.append(
                    Problem(
                        code: .noQuorum, text: text, nodes: lost,
                        age: lost.compactMap(cluster.silence).min() ?? age))
            } else if age ?? 0 < 2 * limit {
                problems.append(
                    Problem(code: .electing, text: "an election under way", nodes: [], age: age))
            } else {
                problems.append(Problem(code: .noLeader, text: "no leader", nodes: [], age: age))
            }
            return
        }
        guard isFromLeader else { return }
        let late = voters.filter { $0.lag >= limit }
        let blocking = late.filter { $0.match <= group.commit }
        if group.commit < group.last, 2 * blocking.count >= voters.count {
            holdingUp = blocking.map(\.node)
            let text = "writes that wait for \(holdingUp.named)"
            return problems.append(
                Problem(
                    code: .commitHeld, text: text, nodes: holdingUp, age: blocking.map(\.lag).min())
            )
        }
        let lateLearners: [NodeCondition.Member] = group.members.filter {
            !$0.votes && $0.lag >= limit && !down.contains($0.node)
                && GroupDiagnosis.isFar($0.match, behind: group.last)
        }
        for member in late + lateLearners where !lost.contains(member.node) {
            let text = "a replica that is behind on node \(member.node)"
            problems.append(
                Problem(code: .lagging, text: text, nodes: [member.node], age: member.lag))
        }
    }

    package static func isFar(_ index: UInt64, behind other: UInt64) -> Bool {
        index < other && other - index > lagLimitEntries
    }

    /// Adds a problem for each replica that isn't running or applies late, and one if replicas have diverged.
    private mutating func judgeStates(_ group: NodeCondition.Group) {
        for (node, own) in views
        where own.state == .running && GroupDiagnosis.isFar(own.applied, behind: own.commit) {
            let text = "a replica that is far behind in applying entries on node \(node)"
            problems.append(Problem(code: .lagging, text: text, nodes: [node]))
        }
        for node in nodes {
            guard let state = state(on: node), state != .running else { continue }
            let why = views.first { $0.node == node }?.group.faultReason.map { " (\($0))" } ?? ""
            let code = state == .recovering ? .stopped : Explanation.Code(rawValue: state.rawValue)
            problems.append(
                Problem(
                    code: code, text: "a replica that is \(state) on node \(node)\(why)",
                    nodes: [node]))
        }
        if let divergence = group.divergence {
            problems.append(
                Problem(code: .diverged, text: "replicas that differ (\(divergence))", nodes: []))
        }
    }

    /// The state of each member, for the explanation of this group.
    var replicas: [Explanation.Replica] {
        guard let best else { return [] }
        let isFromLeader = views.contains { $0.node == leader && $0.group.leader == leader }
        return best.members.map { member in
            let own = views.first { $0.node == member.node }?.group
            var word = member.node == leader ? "leader" : "follower"
            if [.unreachable, .snapshot].contains(member.state) { word = member.state.rawValue }
            if let state = state(on: member.node), state != .running { word = state.rawValue }
            // A leader has 0 for a replica that hasn't answered it yet.
            let match = isFromLeader && member.match > 0 ? member.match : own?.last
            return Explanation.Replica(
                node: member.node, kind: member.kind,
                state: down.contains(member.node) ? "down" : word,
                matchIndex: match, appliedIndex: own?.applied,
                lagEntries: isFromLeader ? match.map { best.last - min(best.last, $0) } : nil,
                lagMilliseconds: isFromLeader ? member.lag : nil,
                holdsUpCommit: holdingUp.contains(member.node))
        }
    }
}
