import KraftEngineTypes
import RaftCore
import Testing

@testable import KraftDirectory

/// The reports of nodes 1, 2, … about one group, which node 1 leads.
private func reports(_ kinds: [String] = ["voter", "voter", "voter"]) -> [NodeCondition] {
    let nodes = kinds.indices.map { NodeID(UInt32($0 + 1)) }
    let group = NodeCondition.Group(
        name: "a", state: .running, leader: 1, term: 2, commit: 5_000, applied: 5_000, last: 5_000,
        members: zip(nodes, kinds).map {
            .init(node: $0, kind: $1, state: .replicate, match: 5_000, lag: 0)
        })
    return nodes.map { node in
        var report = NodeCondition(
            node: node,
            peers: nodes.filter { $0 != node }.map {
                .init(node: $0, isAlive: true, hasLeft: false)
            })
        (report.groups, report.changes) = ([group], [])
        return report
    }
}

@Suite struct ReplicaSurveyTests {
    private func stoppable(_ reports: [NodeCondition]) -> [NodeID] {
        let survey = ReplicaSurvey(reports, table: DirectoryTable())
        return reports.map(\.node).filter {
            survey.costs(ofStopping: $0).isEmpty && survey.doubt(aboutStopping: $0) == nil
        }
    }

    /// Whether the last node's lack is certain; nil if it lacks nothing.
    private func lack(_ reports: [NodeCondition]) -> Bool? {
        ReplicaSurvey(reports.reversed(), table: DirectoryTable())
            .lack(hasDirectory: false)?.isCertain
    }

    @Test func `only the node whose replica doesn't work can be stopped`() {
        #expect(stoppable(reports()) == [1, 2, 3])
        let faults: [(inout [NodeCondition]) -> Void] = [
            { $0[0].groups[0].members[2].match = 10 },
            { ($0[0].groups[0].members[2].match, $0[0].groups[0].members[2].lag) = (4_999, 9_000) },
            { $0[0].groups[0].members[2].state = .damaged },
            { $0[2].groups[0].state = .damaged },
            { $0[2].groups[0].term = 3 },
            { $0[2].groups = [] },
            { $0[2].problems = [.init(.diskFull, "has a full disk")] },
        ]
        for (number, fault) in faults.enumerated() {
            var all = reports()
            fault(&all)
            #expect(stoppable(all) == [3], "fault \(number)")
        }
    }

    @Test func `a witness votes and can't lead, and a learner does neither`() {
        #expect(stoppable(reports(["voter", "voter", "learner"])) == [3])
        var all = reports(["voter", "voter", "witness"])
        #expect(stoppable(all) == [1, 2, 3])
        all[1].groups[0].state = .halted
        #expect(stoppable(all) == [2, 3])
    }

    @Test func `a joint configuration needs both majorities`() {
        var all = reports()
        all[0].changes = [.init(group: "a", voterSets: [[1, 2], [1, 2, 3]], returning: [])]
        #expect(stoppable(all) == [3])
        #expect(lack(all) != nil)
    }

    @Test func `in doubt no node can be stopped`() {
        let all = reports()
        let survey = ReplicaSurvey(Array(all.dropFirst()), table: DirectoryTable())
        #expect(survey.doubt(aboutStopping: 1) == "node 1 runs, but doesn't answer")
        #expect(survey.costs(ofStopping: 2).map(\.reason) == ["no leader answers"])
    }

    @Test func `a refill waits for a replacement's vote, and not for a read replica's`() {
        var all = reports(["voter", "voter", "learner"])
        #expect(lack(all) == nil)
        all[0].changes = [.init(group: "a", voterSets: [[1, 2]], returning: [3])]
        #expect(lack(all) == true)
        all[2].groups[0].state = .recovering
        #expect(lack(all) == false, "the program may never open the group")
    }

    @Test func `a refill outlasts a second failure, unless the group is lost for good`() {
        var all = reports()
        all[0].groups[0].leader = .none
        all[2].groups[0].state = .damaged
        #expect(lack([all[0], all[2]]) == true)
        all[1].groups[0].state = .damaged
        #expect(lack(all) == nil)
    }
}
