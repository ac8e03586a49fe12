import KraftRouting
import RaftCore

/// Derives explanations of the health of the cluster, its nodes and its groups from what the nodes
/// report. It is a pure function of the reports, the directory's list of groups, and the time.
///
/// `KraftCluster` collects a `NodeCondition` from each node that answers, and builds a diagnosis on
/// the node that was asked. The initializer finds the problems of nodes, and `GroupDiagnosis` finds
/// the problems of each group. `ofCluster`, `of(node:)` and `of(group:)` then select the findings
/// about one subject.
package struct Diagnosis: Sendable {
    typealias Finding = Explanation.Finding

    private static let findingLimit = 20
    /// Smaller clock offsets aren't reported, because the offsets that heartbeats measure include
    /// the network's delay.
    private static let clockLimitMilliseconds: Int64 = 2_000

    /// The users' groups, sorted by name. Kraft's internal groups are left out.
    package private(set) var groups: [GroupDiagnosis] = []
    private var internalGroups: [GroupDiagnosis] = []
    private var nodeFindings: [Finding] = []
    /// The findings that the nodes have passed on from their own health.
    private var passedOn: [Finding] = []
    /// Why the asking node can't judge the other nodes; nil if it can. Nodes that refuse to talk to
    /// the asking node only seem to be down.
    package private(set) var blockingReason: String?
    /// The nodes that have left the cluster.
    package let departed: [NodeID]
    private let members: [NodeID]
    /// The node that asks, if it reaches none of the others.
    private var isolated: NodeID?
    private let unixMilliseconds: UInt64

    /// Diagnoses the cluster.
    ///
    /// - `conditions`: the reports of the nodes that have answered, with the asking node first. A
    ///   node may omit a healthy replica whose leader it hears.
    /// - `expected`: the nodes whose reports should be among them, unless they are down.
    /// - `listed`: the groups that should exist, and how many replicas each should have.
    /// - `directoryVoters`: as the asking node last heard of them.
    package init(
        _ conditions: [NodeCondition], expected: [NodeID] = [],
        listed: [(name: GroupName, copies: Int)],
        alerts: [GroupAlert] = [], directoryVoters: [NodeID] = [],
        table: DirectoryTable = DirectoryTable(), unixMilliseconds: UInt64
    ) {
        self.unixMilliseconds = unixMilliseconds
        let peers = conditions.flatMap(\.peers)
        let (answered, left) = (conditions.map(\.node), peers.filter(\.hasLeft).map(\.node))
        departed = left
        if let own = conditions.first, let problem = own.problems.first(where: \.isExclusion) {
            let text = "node \(own.node) \(problem.text)"
            (members, blockingReason) = ([own.node], text)
            let causes = own.problems.filter { $0.code == Explanation.Code.certificate.rawValue }
            nodeFindings = ([problem] + causes).map { finding($0, of: own.node) }
            return
        }
        members = Set(answered + peers.map(\.node)).subtracting(left).sorted()  // ordered: sorted
        let down = members.filter { node in
            !answered.contains(node) && !Diagnosis.isHeard(peers.filter { $0.node == node })
        }
        if down.count == members.count - 1 { isolated = answered.first }
        for condition in conditions
        where condition.node == answered[0] || !left.contains(condition.node) {
            nodeFindings += condition.problems.map { finding($0, of: condition.node) }
        }
        passedOn = Diagnosis.merged(conditions.filter { !left.contains($0.node) })
        findUnreachableNodes(conditions, down: down)
        for node in members
        where expected.contains(node) && !answered.contains(node) && !down.contains(node) {
            let text = "the report of node \(node) is missing, so its groups may be left out"
            nodeFindings.append(finding(.noReport, text, [node], age: nil))
        }
        findClockSkew(conditions)
        var views: [String: [GroupDiagnosis.View]] = [:]  // ordered: sorted below
        views.reserveCapacity(conditions.first?.groups.count ?? 0)
        for condition in conditions {
            for group in condition.groups {
                views[group.name, default: []].append((condition.node, group))
            }
        }
        // ordered: looked up only
        let copies = Dictionary(listed.map { ($0.name.string, $0.copies) }) { first, _ in first }
        // Nobody has reported this group, and enough nodes are down to hold all its replicas. It is
        // diagnosed without reports, as a group that can't be reached.
        for (name, count) in listed where down.count >= count && views[name.string] == nil {
            views[name.string] = []
        }
        let cluster = GroupDiagnosis.Cluster(
            answered: answered, down: down, departed: left,
            silence: { node in peers.filter { $0.node == node }.compactMap(\.silence).min() })
        let alerts = Dictionary(grouping: alerts, by: \.group)  // ordered: looked up only
        let layout = LayoutCheck(table)
        // ordered: looked up only
        let changing = Set(conditions.flatMap { $0.changes ?? [] }.map(\.group))
        for (name, views) in views.sorted(by: { $0.key < $1.key }) {
            // A cluster of one node isn't warned that it has too few replicas.
            var group = GroupDiagnosis(
                name, views, copies: peers.isEmpty ? nil : copies[name], in: cluster)
            for alert in alerts[name] ?? [] { group.add(alert) }
            if !changing.contains(name) { group.add(warningsOf: layout) }
            if GroupName(name)?.isInternal == true {
                internalGroups.append(group)
            } else {
                groups.append(group)
            }
        }
        let directory: GroupDiagnosis? = internalGroups.first {
            $0.name == GroupName.directory.string
        }
        if let problem = directory?.problems.first(where: { $0.code == .noQuorum }) {
            let known: [NodeID] =
                directory?.best == nil ? directoryVoters.filter(down.contains) : []
            // The remedies of the other findings need the directory.
            nodeFindings.insert(
                finding(
                    .noDirectory, "the directory has no quorum",
                    known.isEmpty ? problem.nodes : known, age: problem.age), at: 0)
        }
        findRestoredVolumes(peers)
        withdrawAdviceToLeave()
        for index in groups.indices {
            let found: [Finding] =
                causes(for: groups[index]) + findingsPassedOn(about: groups[index])
            groups[index].statusOfCauses = found.map(\.status).max() ?? .healthy
        }
    }

    /// The findings about nodes that concern a group.
    private func causes(for group: GroupDiagnosis) -> [Finding] {
        nodeFindings.filter { finding in
            // A node that has lost one group serves its others.
            finding.code != .noDirectory && (finding.code != .noQuorum || group.leader.isNone)
                && finding.nodes.allSatisfy(group.nodes.contains)
        }
    }

    private func findingsPassedOn(about group: GroupDiagnosis) -> [Finding] {
        passedOn.filter { $0.group == group.name }
    }

    /// A finding that several nodes have passed on is listed once, with all nodes at fault.
    private static func merged(_ conditions: [NodeCondition]) -> [Finding] {
        var all: [Finding] = []
        var indexes: [[String]: Int] = [:]  // ordered: looked up only
        for found in conditions.flatMap({ $0.findings ?? [] }) {
            let key: [String] = [found.code, found.group ?? found.text]
            if let index = indexes[key] {
                all[index].nodes = Set(all[index].nodes + found.nodes).sorted()  // ordered: sorted
            } else {
                indexes[key] = all.count
                all.append(
                    Finding(
                        code: .init(rawValue: found.code), text: found.text, nodes: found.nodes,
                        group: found.group))
            }
        }
        return all
    }

    /// A node can't leave while a group needs it for a quorum. The remedy of that group says what to do if
    /// the node is lost.
    private mutating func withdrawAdviceToLeave() {
        let needed: [NodeID] = [groups, internalGroups].joined().flatMap(\.problems)
            .filter { $0.code == .noQuorum }.flatMap(\.nodes)
        for (index, finding) in nodeFindings.enumerated()
        where finding.code == .nodeDown && finding.ownRemedy == nil
            && finding.nodes.contains(where: needed.contains)
        {
            nodeFindings[index].ownRemedy =
                "Start it again on its folder, or check the network to it. See docs/runbook.md#a-node-is-down"
        }
    }

    /// Older copies of folders are readmitted by themselves, unless a group needs them for its
    /// quorum. Then they are the cause of all other findings, and come first.
    private mutating func findRestoredVolumes(_ peers: [NodeCondition.Peer]) {
        let copies: [NodeID] = members.filter { node in
            peers.contains { $0.node == node && $0.isOnCopy == true }
        }
        let isNeeded: Bool = [groups, internalGroups].joined().flatMap(\.problems).contains {
            $0.code == .noQuorum && $0.nodes.contains(where: copies.contains)
        }
        guard isNeeded else { return }
        let text: String =
            "groups have no quorum, with older copies of data folders on \(copies.named)"
        nodeFindings.insert(finding(.restoredVolumes, text, copies, age: nil), at: 0)
    }

    /// Whether a node is running, judging by its peers' reports. The peers don't all notice a stop
    /// at the same moment. So a peer counts only if it has heard the node well after the other
    /// peers lost contact.
    private static func isHeard(_ opinions: [NodeCondition.Peer]) -> Bool {
        let silence = opinions.filter { !$0.isAlive }.compactMap(\.silence).min() ?? .max
        return opinions.contains { $0.isAlive && $0.silence ?? 0 <= silence / 2 }
    }

    private func finding(_ code: Explanation.Code, _ text: String, _ nodes: [NodeID], age: UInt64?)
        -> Finding
    {
        Finding(
            code: code, text: text, nodes: nodes,
            sinceUnixMilliseconds: age.map { unixMilliseconds - min($0, unixMilliseconds) })
    }

    private func finding(_ problem: NodeCondition.Problem, of node: NodeID) -> Finding {
        var found: Finding = finding(
            .init(rawValue: problem.code), "node \(node) \(problem.text)", [node], age: problem.age)
        found.ownRemedy = problem.remedy
        return found
    }

    /// Adds a finding for each member that some node doesn't hear. The member was founded with
    /// other settings, or is refused, or is down, or is running behind a cut link.
    private mutating func findUnreachableNodes(_ conditions: [NodeCondition], down: [NodeID]) {
        let isAlone = down.count > 1 && down.count == members.count - 1
        for node in members {
            let complaints = conditions.filter { members.contains($0.node) }.compactMap {
                condition in
                condition.peers.first { $0.node == node && !$0.isAlive }.map {
                    (node: condition.node, peer: $0)
                }
            }
            guard !complaints.isEmpty else { continue }
            let why = complaints.compactMap(\.peer.failure).first.map { " (\($0))" } ?? ""
            let age = complaints.compactMap(\.peer.silence).min()
            if complaints.contains(where: { $0.peer.isFoundedDifferently == true }) {
                let text = "node \(node) was founded differently, and is refused"
                nodeFindings.append(finding(.foundingConflict, text, [node], age: age))
                continue
            }
            if down.contains(node), var refusal = complaints.compactMap(\.peer.refusal).first {
                refusal.age = age
                nodeFindings.append(finding(refusal, of: node))
                continue
            }
            if down.contains(node) {
                // A node that reaches no peer can't tell whether they are down or it is cut off
                // itself.
                let state = isAlone ? "can't be reached from node \(complaints[0].node)" : "is down"
                nodeFindings.append(
                    finding(.nodeDown, "node \(node) \(state)\(why)", [node], age: age))
                continue
            }
            // Both ends of a cut link may complain, but the link is reported once.
            let others = complaints.map(\.node).filter { other in
                !nodeFindings.contains {
                    $0.code == .linkDown && $0.nodes.contains(node) && $0.nodes.contains(other)
                }
            }
            guard !others.isEmpty else { continue }
            let text =
                "node \(node) runs, but isn't heard by \(others.named): the link between them is cut\(why)"
            nodeFindings.append(finding(.linkDown, text, (others + [node]).sorted(), age: age))
        }
    }

    /// Blames the clocks that are far from the median.
    private mutating func findClockSkew(_ conditions: [NodeCondition]) {
        guard let own = conditions.first else { return }
        let offsets: [(NodeID, Int64)] =
            [(own.node, 0)]
            + own.peers.filter(\.isAlive).compactMap { peer in
                peer.clockOffset.map { (peer.node, $0) }
            }
        let median = offsets.map(\.1).sorted()[offsets.count / 2]
        for (node, offset) in offsets where abs(offset - median) > Diagnosis.clockLimitMilliseconds
        {
            let text =
                "the clock of node \(node) is \(abs(offset - median) / 1_000) s \(offset > median ? "ahead" : "behind")"
            nodeFindings.append(finding(.clock, text, [node], age: nil))
        }
    }

    // MARK: Explanations

    /// The findings about nodes that seem to run, but haven't reported.
    package var missingReports: [Explanation.Finding] {
        nodeFindings.filter { $0.code == .noReport }
    }

    /// The explanation of the whole cluster.
    package var ofCluster: Explanation {
        let nodes = members.count == 1 ? "1 node serves" : "\(members.count) nodes serve"
        let count = groups.count
        return explain(
            "cluster", "The cluster", nodeFindings + findings(of: groups) + passedOn,
            healthyReason: "\(nodes) \(count.withCommas) group\(count == 1 ? "" : "s")")
    }

    /// The explanation of one node and the groups that it holds. Nil if there is no such member.
    package func of(node: NodeID) -> Explanation? {
        let held = groups.filter { group in
            guard !group.problems.isEmpty else { return false }
            return group.nodes.contains(node) || group.problems.contains { $0.nodes.contains(node) }
        }
        // The node can't serve a group that is critical, whichever node is at fault. It
        // shares the warnings of its groups too.
        let all =
            nodeFindings.filter {
                $0.nodes.contains(node)
                    || node == isolated && $0.code == .nodeDown
            }
            + findings(of: held).filter { $0.nodes.contains(node) || $0.status != .degraded }
            + passedOn.filter { $0.nodes.contains(node) }
        guard members.contains(node) || all.contains(where: { $0.nodes.contains(node) }) else {
            return nil
        }
        return explain(
            "node \(node)", "Node \(node)", all,
            healthyReason: members.count == 1
                ? "it is the only node" : "the others hear it, and its replicas keep up")
    }

    /// The explanation of one group, with the state of each replica. Nil if no node has the group.
    package func of(group name: String) -> Explanation? {
        guard let group = [groups, internalGroups].joined().first(where: { $0.name == name })
        else { return nil }
        var explanation = explain(
            "group \(name)", "Group \(name)",
            causes(for: group) + findings(of: [group]) + findingsPassedOn(about: group),
            healthyReason: "node \(group.leader) leads, and no replica is behind")
        (explanation.group, explanation.leader) = (name, group.leader.isNone ? nil : group.leader)
        (explanation.term, explanation.commitIndex) = (group.best?.term, group.best?.commit)
        explanation.replicas = group.replicas
        return explanation
    }

    /// Orders the findings, the critical ones first, and builds the summary from the first fault.
    private func explain(
        _ subject: String, _ name: String, _ findings: [Finding], healthyReason: String
    ) -> Explanation {
        let sorted: [Finding] = findings.sorted { $0.status > $1.status }
        let status = sorted.first?.status ?? .healthy
        var clause: String = sorted.first { $0.status != .healthy }?.text ?? healthyReason
        if status == .healthy, !sorted.isEmpty {
            clause += ", with \(sorted.count) warning\(sorted.count == 1 ? "" : "s")"
        }
        // The sentence has named its subject already.
        if clause.hasPrefix("\(subject) ") { clause = "it" + clause.dropFirst(subject.count) }
        return Explanation(
            subject: subject, status: status,
            summary: "\(name) is \(status.rawValue): \(clause).",
            findings: Diagnosis.limited(sorted))
    }

    /// Drops the last findings whose code is listed already, so that one kind can't hide another.
    private static func limited(_ findings: [Finding]) -> [Finding] {
        // ordered: only counted
        var spareCount: Int = findingLimit - Set(findings.map(\.code)).count
        var seen: Set<Explanation.Code> = []  // ordered: looked up only
        let kept: [Finding] = findings.filter { finding in
            if seen.insert(finding.code).inserted { return true }
            spareCount -= 1
            return spareCount >= 0
        }
        return Array(kept.prefix(findingLimit))
    }

    /// The groups' findings. Groups with the same problem on the same nodes share one finding.
    private func findings(of groups: [GroupDiagnosis]) -> [Finding] {
        struct Kind: Hashable {
            var code: Explanation.Code
            var nodes: [NodeID]
        }
        var indexes: [Kind: Int] = [:]  // ordered: looked up only
        var found: [(problem: GroupDiagnosis.Problem, example: String, count: Int)] = []
        for group in groups {
            for problem in group.problems {
                let index = indexes[Kind(code: problem.code, nodes: problem.nodes)] ?? found.count
                indexes[Kind(code: problem.code, nodes: problem.nodes)] = index
                if index == found.count { found.append((problem, group.name, 0)) }
                found[index].count += 1
                found[index].problem.age = [found[index].problem.age, problem.age].compactMap { $0 }
                    .max()
            }
        }
        return found.map { problem, example, count in
            let subject = count == 1 ? "group \(example) has" : "\(count.withCommas) groups have"
            var finding = finding(
                problem.code, "\(subject) \(problem.text)", problem.nodes, age: problem.age)
            (finding.group, finding.groupCount) = (example, count)
            return finding
        }
    }
}

extension Int {
    /// `10,000`. For counts, which aren't negative.
    fileprivate var withCommas: String {
        guard self >= 1_000 else { return "\(self)" }
        return "\((self / 1_000).withCommas),\(String(1_000 + self % 1_000).dropFirst())"
    }
}

extension [NodeID] {
    /// `node 1`, `nodes 1 and 2`, `nodes 1, 2 and 3`.
    package var named: String {
        guard let last, count > 1 else { return "node \(first ?? .none)" }
        return "nodes \(dropLast().map(\.description).joined(separator: ", ")) and \(last)"
    }
}
