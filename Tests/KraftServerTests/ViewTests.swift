import Foundation
import Testing

@testable import KraftControl
@testable import struct KraftDirectory.Diagnosis
@testable import struct KraftDirectory.NodeCondition
@testable import struct KraftDirectory.Shortage
@testable import KraftEngine
@testable import KraftMultiRaft
@testable import KraftServer

private func group(
    _ name: String, role: GroupStatus.Role = .follower, leader: NodeID = 2, commit: UInt64 = 10,
    applied: UInt64 = 10, replicas: [GroupStatus.Replica] = []
) -> GroupStatus {
    GroupStatus(
        slot: GroupSlot(rawValue: 0), name: GroupName(name)!, id: GroupID(0xAB), incarnation: 1,
        epoch: .first, state: .running, role: role, term: Term(3), leader: leader,
        commitIndex: LogIndex(commit), appliedIndex: LogIndex(applied), firstIndex: LogIndex(1),
        lastIndex: LogIndex(commit), members: [1, 2, 3].map { .init(node: $0, kind: .voter) },
        isJoint: false, isMembershipCommitted: true, committedConfiguration: .zero,
        replicas: replicas, isQuiesced: false)
}

private func peer(
    _ node: NodeID, alive: Bool = true, sinceHeard: Nanoseconds? = .milliseconds(40),
    hasLeft: Bool = false
) -> PeerStatus {
    PeerStatus(
        node: node, address: "10.0.0.\(node):7001", isConnected: alive, isAlive: alive,
        sinceHeard: sinceHeard, queuedBytes: 0, hasLeft: hasLeft, groupsLed: 4, groups: 8,
        info: "http=10.0.0.\(node):8001")
}

private func node(
    groups: [GroupStatus] = [], peers: [PeerStatus] = [peer(2), peer(3)], fenced: Bool = false,
    hasLeft: Bool = false
) -> NodeStatus {
    NodeStatus(
        node: 1, clusterID: "kraft", bootID: 1, listen: "127.0.0.1:7001", advertise: nil,
        isFenced: fenced, hasLeft: hasLeft,
        groupsLed: groups.filter { $0.role == .leader }.count, peers: peers,
        groups: groups, metrics: NodeMetrics())
}

@Suite("Health")
struct HealthTests {
    @Test func `each rare fault moves its series`() {
        let conflict = FoundingConflict(
            own: Founding(members: [1, 2]), other: Founding(members: [1]), node: 2,
            isOutvoted: false)
        let faults: [String: (inout NodeStatus) -> Void] = [
            "kraft_fenced": { $0.isFenced = true },
            #"kraft_peer_queued_bytes{peer="2"}"#: { $0.peers[0].queuedBytes = 1 },
            "kraft_clock_ahead_seconds": { $0.clockLead = ($0.groups[0].name, 1_500) },
            "kraft_disk_full": { $0.disk = .full },
            "kraft_disk_slow": { $0.disk = .slow },
            "kraft_disk_stalled": { $0.disk = .stalled },
            "kraft_founding_conflict": { $0.foundingConflict = conflict },
            #"kraft_group_unrestored{group="a"}"#: { $0.groups[0].state = .unrestored },
            #"kraft_group_divided{group="a"}"#: { $0.groups[0].state = .divided },
            #"kraft_peer_clock_offset_seconds{peer="2"}"#: {
                $0.peers[0].clockOffsetMilliseconds = 1_000
            },
        ]
        for (series, cause) in faults {
            var status = node(groups: [group("a")])
            cause(&status)
            let text = MetricsText(status, groups: [:]).text
            #expect(faults.keys.filter { text.contains("\n\($0) 1\n") } == [series])
        }
    }

    @Test func `warns of a group whose clock is ahead`() {
        var status = node(groups: [group("a")])
        status.clockLead = (status.groups[0].name, 7_200_000)
        let health = ClusterHealth(status)
        #expect(health.warnings.contains { $0.hasPrefix("the clock of group a is 7200 s ahead") })
        #expect(health.verdict == .healthy && health.isReady)
    }

    @Test func `what only one node knows is explained by another`() {
        var status = node(
            groups: [group("a")], peers: [peer(2), peer(3, alive: false, hasLeft: true)])
        status.clockLead = (status.groups[0].name, 7_200_000)
        status.refill = "this node makes up for a lost disk"
        (status.info, status.peers[0].info) = ("auth=2;tls=1;ca=2.aa", "auth=0;tls=1;ca=1.bb")
        status.refusals = Refusals(
            of: 1, among: status.peers, folders: [3: .otherFolder], failures: [])
        var security = SecurityFindings()
        security.exposures = (0..<30).map { "port \($0) is open" }
        security.certificateWarning = ("it expires in 20 days", false)
        let health = ClusterHealth(status, security: security)
        #expect(health.reasons.last == "it expires in 20 days" && health.warnings.count == 33)
        var report = NodeCondition(node: 1, peers: [])
        report.findings = health.findings.filter(\.code.isPassedOn).map { .init($0, of: 1) }
        let explanation: Explanation = Diagnosis(
            [NodeCondition(node: 2, peers: []), report], listed: [], unixMilliseconds: 0
        ).ofCluster
        #expect(
            Set(explanation.findings.map(\.code)) == [
                .clockAhead, .refilling, .otherProtection, .otherAuthorities, .formerNode,
                .openPort,
                .certificateExpiring,
            ])
        #expect(explanation.summary == "The cluster is degraded: node 1 makes up for a lost disk.")
        #expect(explanation.findings.count == 20)
    }

    @Test func `a single node has no incomplete groups`() {
        let status = node(groups: [group("a", role: .leader, leader: 1)], peers: [])
        let shortage = Shortage(group: status.groups[0].name, living: 1, wanted: 3, since: .zero)
        let health = ClusterHealth(status, shortages: [shortage])
        #expect(health.incomplete == 0 && health.incompleteSinceUnixMilliseconds == nil)
    }

    @Test func `a small uneven keyspace doesn't make a large even one seem uneven`() {
        #expect(KraftMultiRaft.largestUneven(among: [[1_200, 800], [9, 0], []]) == 9)
        #expect(KraftMultiRaft.largestUneven(among: [[1_210, 790], [9, 0]]) == 1_210)
    }

    @Test("is good when every group has a living leader and everybody keeps up")
    func healthy() {
        let health = ClusterHealth(
            node(groups: [group("a"), group("b", role: .leader, leader: 1)]))
        #expect(health.verdict == .healthy)
        #expect((health.total, health.healthy, health.leading) == (2, 2, 1))
        #expect(health.isReady)
        #expect(health.reasons.isEmpty)
    }

    @Test("is critical when a group has no leader, or one that is dead")
    func leaderless() {
        let unknown = ClusterHealth(node(groups: [group("a", leader: .none)]))
        #expect(unknown.verdict == .critical)
        #expect(!unknown.isReady)
        let dead = ClusterHealth(
            node(groups: [group("a")], peers: [peer(2, alive: false), peer(3)]))
        #expect(dead.leaderless == 1)
        #expect(dead.verdict == .critical)
    }

    @Test("is critical on a node that has lost its data, until it is let in")
    func shutOut() {
        var status = node(groups: [group("a")])
        status.isShutOut = true
        #expect(!ClusterHealth(status).isReady)
        #expect(ClusterHealth(status).reasons.first?.contains("lost its data") == true)
    }

    /// The health of node 1, whose dials to both peers end with `answer`.
    private func reasons(_ folders: [NodeID: NodeRefusal], answer: String, told: NodeRefusal? = nil)
        -> String
    {
        var status = node(
            groups: [group("a")], peers: [peer(2, alive: false), peer(3, alive: false)])
        let failures: [DialFailure] = status.peers.map {
            DialFailure(
                address: $0.address, reason: answer, isRefusal: answer.hasPrefix("refused"),
                ownRefusal: told)
        }
        status.refusals = Refusals(of: 1, among: status.peers, folders: folders, failures: failures)
        return ClusterHealth(status).reasons.joined(separator: "\n")
    }

    @Test func `a refused node blames no peer, and names a recovery only without a majority`() {
        let other: String = "refused: " + HandshakeRefusal.otherFolder.text(about: 1)
        let moved: String = "refused: node 1 " + NodeRefusal.movedCopy.text
        #expect(
            reasons([1: .olderCopy], answer: moved, told: .movedCopy)
                == NodeRefusal.movedCopy.reason(on: 1))
        #expect(
            reasons([:], answer: other, told: .otherFolder) == NodeRefusal.otherFolder.reason(on: 1)
        )
        for answer in ["refused: node 1 is not a member", "TLS: tlsv1 alert unknown ca"] {
            #expect(reasons([:], answer: answer) == NodeRefusal.connection(answer).reason(on: 1))
        }
        #expect(!reasons([1: .olderCopy], answer: other, told: .otherFolder).contains("recover"))
        #expect(
            reasons([1: .olderCopy, 2: .olderCopy], answer: other, told: .otherFolder).contains(
                "recover"))
        #expect(reasons([1: .olderCopy], answer: "connection refused").contains("recover"))
        #expect(
            reasons([2: .otherFolder, 3: .olderCopy], answer: other, told: .otherFolder).hasPrefix(
                "node 2 has"))
    }

    @Test func `warns of a node that trusts other CAs`() {
        var status = node()
        status.info = "auth=2;tls=1;ca=2.aa"
        status.peers[0].info = status.info
        status.peers[1].info = "auth=2;tls=1;ca=1.bb"
        let health = ClusterHealth(status)
        #expect(health.verdict == .healthy && health.warnings.count == 1)
        #expect(health.warnings.joined().hasPrefix("node 3 trusts other CAs"))
    }

    @Test func `names a dead node once, and a cut link as such`() {
        let lost = GroupStatus.Replica(
            node: 3, kind: .voter, matchIndex: .zero, state: .unreachable)
        let groups = ["a", "b", "c"].map { group($0, role: .leader, leader: 1, replicas: [lost]) }
        var status = node(groups: groups, peers: [peer(2), peer(3, alive: false)])
        #expect(ClusterHealth(status).reasons == ["nothing is heard from node 3"])
        #expect(ClusterHealth(status).lagging == 3)
        status.peers[1].isLinkCut = true
        #expect(
            ClusterHealth(status).reasons == [
                "the link between nodes 1 and 3 is cut; others hear both"
            ])
    }

    @Test func `a short election among living nodes leaves a ready node ready`() {
        let (led, electing) = (
            node(groups: [group("a")]), node(groups: [group("a", leader: .none)])
        )
        var readiness = Readiness()
        func isReady(_ status: NodeStatus, at seconds: UInt64) -> Bool {
            readiness.reason(.init(status), at: .zero + .seconds(seconds)) == nil
        }
        #expect(!isReady(electing, at: 0))
        #expect(isReady(led, at: 1) && isReady(electing, at: 2) && isReady(electing, at: 4))
        #expect(!isReady(electing, at: 5) && !isReady(electing, at: 6) && isReady(led, at: 7))
        var bereft = electing
        bereft.peers[0].isConnected = false
        #expect(!isReady(bereft, at: 8))
    }

    @Test func `one group without a leader unreadies only a node that others would outdo`() {
        var status = node(groups: [group("a", leader: .none), group("b")])
        var readiness = Readiness()
        func isReady(at seconds: UInt64) -> Bool {
            readiness.reason(.init(status), at: .zero + .seconds(seconds)) == nil
        }
        #expect(!isReady(at: 0) && !isReady(at: 14), "a starting node waits for its elections")
        #expect(isReady(at: 15) && isReady(at: 30))
        (status.peers[1].isAlive, status.peers[1].isLinkCut) = (false, true)
        #expect(!isReady(at: 31))
    }

    @Test func `a node serves keys while it can reach a leader of any of their groups`() {
        let (dead, both): ([PeerStatus], [GroupName]) = (
            [peer(2, alive: false), peer(3, alive: false)], ["a", "b"].compactMap { GroupName($0) }
        )
        func serves(_ status: NodeStatus, holds: Bool = true) -> Bool {
            Readiness.Observation(status).serves(anyOf: both) { _ in holds }
        }
        let electing: [GroupStatus] = [group("a", leader: .none), group("b", leader: .none)]
        #expect(serves(node()) && serves(node(), holds: false) && serves(node(peers: [])))
        #expect(serves(node(groups: [electing[0], group("b")])))
        #expect(!serves(node(groups: electing + [group("other")])))
        #expect(!serves(node(groups: [group("a"), group("b")], peers: dead)))
        #expect(!serves(node(peers: dead), holds: false) && !serves(node(hasLeft: true)))
    }

    @Test func `advises no founding to a node that its cluster remembers`() {
        var status = node()
        (status.isShutOut, status.awaitsInitialization) = (true, true)
        #expect(ClusterHealth(status).reasons == [NodeRefusal.otherFolder.reason(on: 1)])
        #expect(ClusterHealth(status).reasons[0].contains("kraft-node member leave 1 "))
    }

    @Test("is degraded, yet ready, when a node is down or behind")
    func degraded() {
        let down = ClusterHealth(
            node(groups: [group("a")], peers: [peer(2), peer(3, alive: false)]))
        #expect(down.verdict == .degraded)
        #expect(down.isReady)
        let lagging = GroupStatus.Replica(
            node: 3, kind: .voter, matchIndex: LogIndex(1), state: .replicate)
        let behind = ClusterHealth(
            node(groups: [
                group(
                    "a", role: .leader, leader: 1, commit: 5_000, applied: 5_000,
                    replicas: [lagging])
            ]))
        #expect(behind.lagging == 1)
        #expect(behind.verdict == .degraded)
        #expect(ClusterHealth(node(groups: [group("a", commit: 5_000, applied: 10)])).lagging == 1)
    }

    @Test(
        "is degraded when this node can't restore a state, and critical when nobody leads the group"
    )
    func unrestored() {
        var led = group("a", applied: 0)
        led.state = .unrestored
        let one = ClusterHealth(node(groups: [led, group("b")]))
        #expect(one.verdict == .degraded)
        #expect(one.isReady)
        #expect((one.lagging, one.healthy) == (1, 1))
        #expect(one.reasons == ["group a: this node can't restore its state"])
        led.leader = .none
        let all = ClusterHealth(node(groups: [led]))
        #expect(all.verdict == .critical)
        #expect(all.leaderless == 1)
        #expect(all.reasons.count == 2)
    }

    @Test("names the command at which a group has halted, and the replicas that differ")
    func halted() {
        let halt = Halt(
            cause: .undecodable, index: LogIndex(7), command: "Command.archive of Flags")
        var stopped = group("a", applied: 6)
        (stopped.state, stopped.halt, stopped.faultReason) = (.halted, halt, halt.description)
        var diverged = group("b", role: .leader, leader: 1)
        diverged.divergence = Divergence(index: LogIndex(9), nodes: [3])
        let health = ClusterHealth(node(groups: [stopped, diverged]))
        #expect(health.verdict == .degraded && health.isReady && health.lagging == 1)
        #expect(
            health.reasons == [
                "group a: this node can't decode entry 7, a Command.archive of Flags; "
                    + "start a newer version here",
                "group b: the replicas differ at entry 9: node 3; "
                    + "the majority can be the wrong side",
            ])
        let text = MetricsText(node(groups: [stopped, diverged]), groups: [:]).text
        #expect(text.contains("kraft_group_halted{group=\"a\"} 1\n"))
        #expect(text.contains("kraft_group_diverged{group=\"b\"} 1\n"))
    }

    @Test("is critical where nodes disagree about how the cluster or a group began")
    func conflicts() {
        var divided = group("a")
        (divided.state, divided.faultReason) = (.divided, "conflict: it began with …")
        let view = ClusterHealth(node(groups: [divided, group("b")]))
        #expect(view.verdict == .critical && !view.isReady)
        #expect(view.reasons == ["group a: conflict: it began with …"])
        var status = node(groups: [group("a")])
        status.foundingConflict = FoundingConflict(
            own: Founding(members: [1, 2], settings: "8 groups"), other: Founding(members: [1]),
            node: 2, isOutvoted: false)
        #expect(ClusterHealth(status).verdict == .degraded, "the majority goes on")
        status.foundingConflict?.isOutvoted = true
        let outvoted = ClusterHealth(status)
        #expect(outvoted.verdict == .critical && !outvoted.isReady)
        #expect(
            outvoted.reasons == [
                "conflict: this node was founded with nodes 1, 2; 8 groups, "
                    + "but node 2 with nodes 1; this node serves nothing"
            ])
    }

    @Test("former members aren't missed; a node that has left serves nothing")
    func left() {
        let gone = peer(3, alive: false, hasLeft: true)
        #expect(
            ClusterHealth(node(groups: [group("a")], peers: [peer(2), gone])).verdict == .healthy)
        let view = ClusterHealth(node(hasLeft: true))
        #expect(view.verdict == .critical)
        #expect(!view.isReady)
    }

    @Test("is critical when the disk failed, and names a bounded number of reasons")
    func bounds() {
        #expect(ClusterHealth(node(fenced: true)).verdict == .critical)
        let many = ClusterHealth(node(groups: (0..<100).map { group("g\($0)", leader: .none) }))
        #expect(many.leaderless == 100)
        #expect(many.reasons.count == ClusterHealth.reasonLimit + 1)
        #expect(many.reasons.last == "and 80 more")
    }
}

@Suite struct ReadinessTests {
    @Test func `a node isn't ready before it has applied what was in its log`() {
        let begun = [group("a", commit: 100, applied: 0), group("b", commit: 7, applied: 7)]
        var logs = Readiness(begun)
        // The leader hasn't said yet how much is committed.
        var a = group("a", commit: 0, applied: 0)
        a.lastIndex = LogIndex(100)
        #expect(
            logs.unappliedLog([a, begun[1]])
                == "this node is still applying its log: group a is at entry 0 of 100")
        // What came later doesn't count.
        let later = group("a", commit: 900, applied: 99)
        #expect(logs.unappliedLog([later])?.hasSuffix("99 of 100") == true)
        #expect(logs.unappliedLog([group("a", commit: 900, applied: 100)]) == nil)
        #expect(logs.unappliedLog([group("a", commit: 2_000, applied: 100)]) == nil)
        #expect(logs == Readiness())
    }

    @Test func `a group that gets its first state from another is waited for`() {
        var group = group("a", commit: 100, applied: 0)
        var logs = Readiness([group])
        group.state = .recovering
        #expect(logs.unappliedLog([group]) != nil)
        group.state = .running
        #expect(logs.unappliedLog([group]) != nil)
        group.appliedIndex = LogIndex(100)
        #expect(logs.unappliedLog([group]) == nil)
    }

    @Test func `a group that nobody opens doesn't keep a node from being ready for ever`() {
        var group = group("a", commit: 100, applied: 0)
        var (unopened, slow) = (Readiness([group]), Readiness([group]))
        let later = Instant.zero + Readiness.openingTime
        #expect(slow.unappliedLog([group], at: later) != nil)
        group.state = .recovering
        #expect(unopened.unappliedLog([group], at: later) == nil)
    }

    @Test func `entries that will never be applied here don't keep a node from being ready`() {
        let begun = group("a", commit: 100, applied: 0)
        // Entries that were never committed were replaced by fewer others.
        var logs = Readiness([begun])
        #expect(logs.unappliedLog([group("a", commit: 96, applied: 96)]) == nil)
        for state in [GroupStatus.State.damaged, .halted, .unrestored, .divided, .stopped] {
            logs = Readiness([begun])
            var group = begun
            group.state = state
            #expect(logs.unappliedLog([group]) == nil, "\(state)")
        }
        logs = Readiness([begun])
        #expect(logs.unappliedLog([group("a", role: .witness, commit: 100, applied: 0)]) == nil)
        logs = Readiness([begun])
        #expect(logs.unappliedLog([]) == nil, "it was removed")
    }
}

@Suite("Views of the cluster")
struct ClusterViewTests {
    private func view(_ status: NodeStatus) -> ClusterView {
        ClusterView(
            status: status, http: "127.0.0.1:8001", epoch: .first, nowUnixMilliseconds: 9_000)
    }

    @Test("list all nodes by id, with how each is doing")
    func members() {
        let status = node(peers: [
            peer(3, alive: false, sinceHeard: nil), peer(2, alive: false, sinceHeard: .seconds(4)),
        ])
        let text = view(status).members.text
        #expect(
            text.contains(
                #"{"id":1,"addr":"127.0.0.1:7001","http":"127.0.0.1:8001","status":"alive""#))
        #expect(text.contains(#""status":"suspect","last_seen_unix_ms":5000"#))
        #expect(text.contains(#""status":"dead","last_seen_unix_ms":null"#))
    }

    @Test("former members are listed as left, and no longer counted")
    func left() {
        let status = node(peers: [peer(2), peer(3, hasLeft: true)])
        let text = view(status).members.text
        #expect(text.contains(#""http":"10.0.0.2:8001","status":"alive""#))
        #expect(text.contains(#""http":"10.0.0.3:8001","status":"left""#))
        #expect(text.contains(#""leads":0,"replicas":0"#))
        #expect(view(status).info.text.contains(#""member_count":2"#))
        #expect(view(node(hasLeft: true)).members.text.contains(#""status":"left""#))
    }

    @Test("the cluster's info counts this node too")
    func info() {
        #expect(
            view(node()).info.text.hasPrefix(
                #"{"cluster_id":"kraft","local_id":1,"member_count":3,"meta_leader":null,"epoch":1,"#
            ))
    }

    @Test func `who leads the directory is known without a replica of it, too`() {
        var cluster = view(node(groups: [group("a")]))
        cluster.directoryLeader = 3
        #expect(cluster.info.text.contains(#""meta_leader":3"#))
        cluster.status = node(groups: [group("kraft.directory", leader: 2)])
        #expect(cluster.info.text.contains(#""meta_leader":2"#))
    }

    @Test("a group's digest speaks of its own applied index")
    func groupView() {
        let view = GroupView(
            status: group("a", commit: 10, applied: 9), digest: (0xFF, LogIndex(12)))
        let text = view.json.text
        #expect(text.contains(#""digest":"00000000000000ff""#))
        #expect(text.contains(#""commit_index":12,"applied_index":12"#))
        #expect(text.contains(#""leader":2"#))
        #expect(GroupView(status: group("a"), digest: nil).json.text.contains(#""digest":null"#))
    }

    @Test("a group shows what each replica is, and the change that is under way")
    func groupMembers() {
        var status = group(
            "a",
            replicas: [
                .init(node: 4, kind: .learner, matchIndex: LogIndex(3), state: .replicate),
                .init(node: 5, kind: .witness, matchIndex: LogIndex(4), state: .probe),
            ])
        let calm = GroupView(status: status, digest: nil).json.text
        #expect(calm.contains(#"{"node":4,"kind":"learner","match_index":3,"state":"replicate"}"#))
        #expect(calm.contains(#"{"node":5,"kind":"witness","match_index":4,"state":"probe"}"#))
        #expect(calm.contains(#""joint":false,"change":null,"members_committed":true"#))
        status.isJoint = true
        status.change = EntryPosition(index: LogIndex(9), term: Term(2))
        status.isMembershipCommitted = false
        status.role = .witness
        let joint = GroupView(status: status, digest: nil).json.text
        #expect(joint.contains(#""joint":true,"change":"a@2.9","members_committed":false"#))
        #expect(joint.contains(#""role":"witness""#))
    }

    @Test("a plan shows its step and outcome")
    func plans() throws {
        let id = try #require(ChangeID("a@2.9"))
        func text(_ state: ChangeState, _ step: ChangeStatus.Step) -> String? {
            ClusterPlan.Status(ChangeStatus(id: id, state: state, step: step))?.json.text
        }
        #expect(
            text(.running, .joint)
                == #"{"id":"a@2.9","kind":"members","group":"a","step":"joint","percent":null,"#
                + #""state":"running"}"#)
        var change = ChangeStatus(id: id, state: .running, step: .staging)
        change.waitsFor = "node 3 to catch up"
        #expect(
            ClusterPlan.Status(change)?.json.text.contains(#""waits_for":"node 3 to catch up""#)
                == true)
        change.moved = MovedBytes(512, of: 2_048)
        let moving = try #require(ClusterPlan.Status(change))
        let json = moving.json.text
        #expect(json.contains(#""percent":25,"bytes_moved":512,"bytes_total":2048,"state""#))
        #expect(
            text(.done, .final)
                == #"{"id":"a@2.9","kind":"members","group":"a","step":"final","percent":100,"#
                + #""state":"done"}"#)
        #expect(text(.abandoned, .staging)?.contains(#""state":"failed","error":"the new"#) == true)
        #expect(text(.lost, .staging)?.contains(#""state":"failed","error":"the leader"#) == true)
        #expect(text(.forgotten, .final) == nil)
    }

    @Test("a change's step follows from what the group's replica says")
    func steps() throws {
        let id = try #require(ChangeID("a@3.9"))
        var status = group("a", commit: 9)
        func step(_ state: ChangeState) -> ChangeStatus.Step {
            ChangeStatus(id: id, state: state, group: status).step
        }
        status.change = id.position
        #expect(step(.running) == .staging)
        status.isJoint = true
        #expect(step(.running) == .joint)
        status.isJoint = false
        status.change = nil
        #expect(step(.running) == .final)
        status.commitIndex = LogIndex(8)
        #expect(step(.running) == .staging)
        #expect(step(.done) == .final)
        #expect(step(.abandoned) == .staging)
    }

    @Test("sharding lists shares and the imbalance of the largest group")
    func sharding() throws {
        let names = ["a", "b"].map { GroupName($0)! }
        func shard(_ bytes: Int) -> ShardingView.Shard {
            .init(
                leader: 1, replicas: [1], size: StateSize(keyCount: 1, byteCount: bytes),
                writesPerSecond: 0)
        }
        let view = ShardingView(
            router: try .hash(groups: names, hashing: .tags),
            groups: [names[0]: shard(150), names[1]: shard(50)])
        #expect(view.imbalance == 0.5)
        #expect(view.json.text.contains(#""name":"a","ring_share":0.5,"leader":1,"replicas":[1]"#))
        let empty = ShardingView(router: try .hash(groups: names, hashing: .tags), groups: [:])
        #expect(empty.imbalance == 0)
        let ranges = try Router.range([
            KeyRange("", to: "m/", group: names[0]), KeyRange("m/", to: nil, group: names[1]),
        ])
        let text = ShardingView(router: ranges, groups: [:]).json.text
        #expect(text.contains(#""name":"a","start":"","end":"m%2F""#))
        #expect(text.contains(#""name":"b","start":"m%2F","end":null"#))
    }

    @Test func `other nodes fill in what this one doesn't have, a group's leader best`() throws {
        let names = ["a", "b", "c"].map { GroupName($0)! }
        let router = try Router.hash(groups: names, hashing: .tags)
        func shard(_ bytes: Int?) -> ShardingView.Shard {
            .init(
                leader: 2, replicas: [1, 2, 3],
                size: bytes.map { StateSize(keyCount: 5, byteCount: $0) },
                writesPerSecond: 0.5)
        }
        func answer(_ node: NodeID, _ groups: [GroupName: ShardingView.Shard]) -> HTTPAnswer {
            var answer = HTTPAnswer.json(ShardingView(router: router, groups: groups).json)
            answer.headers.append(.init(name: "Kraft-Forwarded", value: "\(node)"))
            return answer
        }
        // It has the first group, and is a witness of the second.
        var view = ShardingView(
            router: router, groups: [names[0]: shard(100), names[1]: shard(nil)])
        #expect(view.missing == [names[1], names[2]])
        view.add([
            answer(3, [names[0]: shard(7), names[1]: shard(60), names[2]: shard(nil)]),
            answer(2, [names[0]: shard(8), names[1]: shard(50)]),
            answer(4, [names[1]: shard(70), names[2]: shard(150)]),
            HTTPAnswer.text("{", contentType: "text/plain"),
        ])
        #expect(names.map { view.groups[$0]?.size?.byteCount } == [100, 50, 150])
        #expect(view.missing.isEmpty && view.imbalance == 0.5)
        #expect(
            view.json.text.contains(
                #""leader":2,"replicas":[1,2,3],"keys":5,"bytes":150,"writes_per_s":0.5"#))
    }

    @Test func `each group shows which keys it owns, and at which epoch`() throws {
        let names = ["a", "b"].map { GroupName($0)! }
        let router = try Router.hash(groups: names, hashing: .tags)
        let half = try #require(router.part(of: names[1]))
        let plain = GroupView(status: group("b"), digest: nil, owned: half).json.text
        #expect(plain.contains(#""epoch":1,"owns":"slots 1 to 2 of 2""#))
        #expect(!plain.contains("intervals"))
        let whole = GroupView(status: group("b"), digest: nil, owned: half, isDetailed: true)
        #expect(
            whole.json.text.hasSuffix(
                #""intervals":[{"start":"8000000000000000","end":null}]}"#))
        let range = KeyPart(.key, from: Array("a/".utf8), to: Array("b".utf8))
        let keys = GroupView(status: group("b"), digest: nil, owned: range, isDetailed: true)
        #expect(keys.json.text.contains(#""intervals":[{"start":"a%2F","end":"b"}]"#))
        #expect(GroupView(status: group("b"), digest: nil).json.text.contains(#""owns":null"#))

        let sharding = ShardingView(router: router, groups: [:]).json.text
        #expect(sharding.contains(#""epoch":1,"owns":"slots 0 to 1 of 2""#))
    }
}

@Suite("Metrics")
struct MetricsTextTests {
    @Test("are Prometheus text: every family declared once, before its samples")
    func format() {
        var metrics = GroupMetrics()
        metrics.commandsApplied = 7
        metrics.commitLatency.record(.microseconds(3))
        metrics.commitLatency.record(.seconds(100))
        let replica = GroupStatus.Replica(
            node: 3, kind: .voter, matchIndex: LogIndex(4), state: .replicate)
        let groups = [group("a", role: .leader, leader: 1, replicas: [replica]), group("b")]
        let text = MetricsText(
            node(groups: groups),
            groups: [GroupName("a")!: metrics, GroupName("b")!: GroupMetrics()]
        ).text

        var families: Set<Substring> = []
        for line in text.split(separator: "\n") {
            if line.hasPrefix("# TYPE ") {
                #expect(families.insert(line.split(separator: " ")[2]).inserted, "\(line)")
            } else if !line.hasPrefix("#") {
                let name = line.prefix { $0 != "{" && $0 != " " }
                #expect(name.hasPrefix("kraft_"))
                let known = families.contains { family in
                    name == family
                        || ["_bucket", "_sum", "_count"].contains { name == family + $0 }
                }
                #expect(known, "\(line)")
                #expect(Double(line.split(separator: " ").last ?? "") != nil, "\(line)")
            }
        }
        #expect(text.contains("kraft_group_commands_total{group=\"a\"} 7\n"))
        #expect(text.contains("kraft_group_role{group=\"a\",role=\"leader\"} 1\n"))
        #expect(text.contains("kraft_group_lag_entries{group=\"a\"} 6\n"))
        #expect(
            text.contains("kraft_group_commit_latency_seconds_bucket{group=\"a\",le=\"4e-06\"} 1\n")
        )
        #expect(
            text.contains("kraft_group_commit_latency_seconds_bucket{group=\"a\",le=\"+Inf\"} 2\n"))
        #expect(text.contains("kraft_group_commit_latency_seconds_count{group=\"a\"} 2\n"))
    }

    @Test("list a bounded number of groups, and count all")
    func bounded() {
        let groups = (0..<1_500).map { group("g\($0)") }
        let text = MetricsText(node(groups: groups), groups: [:]).text
        #expect(text.contains("kraft_groups 1500\n"))
        #expect(!text.contains("\"g1200\""))
    }
}
