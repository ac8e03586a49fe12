import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct ExplanationTests {
    private func group(_ name: String, leader: NodeID) -> NodeCondition.Group {
        NodeCondition.Group(
            name: name, state: .running, leader: leader, term: 2, commit: 4, applied: 3, last: 5,
            members: [1, 2, 3].map {
                .init(node: NodeID(rawValue: $0), kind: "voter", state: .probe, match: 5, lag: 7)
            })
    }

    /// What node 1 concludes from its own report.
    private func diagnosis(_ groups: [NodeCondition.Group], othersLive: Bool) -> Diagnosis {
        var condition = NodeCondition(
            node: NodeID(rawValue: 1),
            peers: [2, 3].map {
                .init(node: NodeID(rawValue: $0), isAlive: othersLive, hasLeft: false)
            })
        condition.groups = groups
        return Diagnosis([condition], listed: [], unixMilliseconds: 0)
    }

    @Test func `a summary names its subject once`() {
        let lost = diagnosis([group("kv-0", leader: .none)], othersLive: false)
        #expect(
            lost.of(group: "kv-0")?.summary
                == "Group kv-0 is critical: it has no quorum without nodes 2 and 3.")
        #expect(lost.of(group: "kv-0")?.findings.first?.text.hasPrefix("group kv-0 has") == true)
    }

    @Test func `advice about a node that is refused names --join, and keeps its folder`() {
        for code: Explanation.Code in [.shutOut, .hasLeft, .foundingConflict, .outvoted] {
            let words = code.remedy.lowercased().split(separator: " ")
            #expect(code.remedy.contains("--join") && code.remedy.contains("aside"))
            #expect(!words.contains("empty") && !words.contains("delete"))
        }
    }

    @Test func `a node that is refused for its founding isn't said to be down`() {
        var refused = NodeCondition.Peer(node: NodeID(rawValue: 2), isAlive: false, hasLeft: false)
        refused.isFoundedDifferently = true
        let condition = NodeCondition(node: NodeID(rawValue: 1), peers: [refused])
        let findings = Diagnosis([condition], listed: [], unixMilliseconds: 0).ofCluster.findings
        #expect(findings.map(\.code) == [.foundingConflict])
    }

    @Test func `a remedy names its node, and a refused node isn't said to be down`() {
        var peers: [NodeCondition.Peer] = [2, 3].map {
            .init(node: $0, isAlive: false, hasLeft: false)
        }
        peers[1].refusal = .init(.nodeDown, "runs on a copy", remedy: "Replace it.")
        let condition = NodeCondition(node: 1, peers: peers)
        let findings = Diagnosis([condition], listed: [], unixMilliseconds: 0).ofCluster.findings
        #expect(findings.last?.text == "node 3 runs on a copy")
        #expect(findings.first?.remedy.contains("'kraft-node member leave 2 --timeout") == true)
        #expect(findings.last?.remedy == "Replace it.")
    }

    @Test func `no node is advised to leave while a group needs it for a quorum`() {
        let findings = diagnosis([group("a", leader: .none)], othersLive: false).ofCluster.findings
        #expect(findings.map(\.code) == [.noQuorum, .nodeDown, .nodeDown])
        #expect(!findings.contains { $0.remedy.contains("member leave") })
    }

    @Test func `a replica that applies late lags, and so does a read replica that is far behind`() {
        var late = group("a", leader: 1)
        (late.commit, late.last) = (5_000, 5_000)
        late.members.append(.init(node: 4, kind: "learner", state: .probe, match: 5, lag: 2_000))
        let findings = diagnosis([late], othersLive: true).ofCluster.findings
        #expect(
            findings.map(\.code) == [.lagging, .lagging] && findings.map(\.nodes) == [[4], [1]])
    }

    @Test(arguments: [Explanation.Code.memoryFull, .diskLow, .noQuorum])
    func `a group is listed with the status of its explanation`(code: Explanation.Code) {
        var condition = NodeCondition(node: 1, peers: [])
        condition.groups = [group("a", leader: 1), group("elsewhere", leader: 2)]
        condition.groups[1].members.removeFirst()
        condition.problems = [.init(code, "has trouble")]
        let found = Diagnosis([condition], listed: [], unixMilliseconds: 0)
        // A node's `noQuorum` is about a group that it has lost.
        let expected: [Explanation.Status] = [code == .noQuorum ? .healthy : .degraded, .healthy]
        #expect(found.groups.map(\.status) == expected)
        #expect(found.groups.map { found.of(group: $0.name)?.status } == expected)
    }

    @Test func `thousands of groups have a comma`() {
        let groups = (0..<1_005).map { group("kv-\($0)", leader: NodeID(rawValue: 1)) }
        #expect(
            diagnosis(groups, othersLive: true).ofCluster.summary
                == "The cluster is healthy: 3 nodes serve 1,005 groups.")
    }

    @Test func `a group without a leader has a follower's size, or none`() {
        var sized = group("a", leader: .none)
        sized.size = .init(keyCount: 3, byteCount: 40)
        let groups = diagnosis([sized, group("b", leader: .none)], othersLive: false).groups
        #expect(groups.map(\.size) == [sized.size, nil])
    }

    @Test func `a report's groups arrive as they were sent`() throws {
        struct Message: Codable, BinaryCodable { var condition: NodeCondition }
        var full = group("full", leader: NodeID(rawValue: 2))
        (full.faultReason, full.divergence, full.leaderless) = ("halted", "at 7", 9)
        (full.size, full.commandCount) = (.init(keyCount: 3, byteCount: 40), 12)
        for groups in [[], [full, group("plain", leader: .none)]] {
            var condition = NodeCondition(node: NodeID(rawValue: 1), peers: [])
            condition.groups = groups
            var writer = ByteWriter()
            Message(condition: condition).encode(into: &writer)
            let message = try writer.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try Message(from: &reader)
            }
            #expect(message.condition.groups == groups)
        }
    }
}
