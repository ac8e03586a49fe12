import KraftBodies
import Testing

@testable import KraftControl
@testable import KraftDirectory
@testable import KraftEngine
@testable import KraftMultiRaft
@testable import KraftServer

private let names = ["a", "b"].map { GroupName($0)! }

private func group(
    _ name: GroupName, leader: NodeID = 1,
    states: [ReplicaState] = [.replicate, .replicate, .probe]
) -> GroupStatus {
    GroupStatus(
        slot: GroupSlot(rawValue: 0), name: name, id: GroupID(UInt64(name.string.utf8.first!)),
        incarnation: 1, epoch: .first, state: .running, role: leader == 1 ? .leader : .follower,
        term: Term(3), leader: leader, commitIndex: LogIndex(5_000), appliedIndex: LogIndex(5_000),
        firstIndex: LogIndex(1), lastIndex: LogIndex(5_000),
        members: [1, 2, 3].map { .init(node: $0, kind: .voter) }, isJoint: false,
        isMembershipCommitted: true, committedConfiguration: LogIndex(7),
        replicas: states.enumerated().map { place, state in
            .init(
                node: NodeID(UInt32(place + 1)), kind: .voter,
                matchIndex: LogIndex(place == 2 ? 1_000 : 5_000), state: state)
        }, isQuiesced: false)
}

private func node(_ groups: [GroupStatus], absent: NodeID? = nil) -> NodeStatus {
    NodeStatus(
        node: 1, clusterID: "kraft", bootID: 1, listen: "127.0.0.1:7001", advertise: nil,
        isFenced: false, hasLeft: false, groupsLed: 0,
        peers: [2, 3].map { id in
            PeerStatus(
                node: id, address: "h\(id):1", isConnected: true, isAlive: id != absent,
                sinceHeard: .zero, queuedBytes: 0, hasLeft: false, groupsLed: 0, groups: 2, info: ""
            )
        }, groups: groups, metrics: NodeMetrics())
}

private func entries(_ count: UInt32, hasLeft: NodeID? = nil) -> [DirectoryEntries.Node] {
    (1...count).map { id in
        .init(
            id: NodeID(id), address: "h\(id):1", http: id == 1 ? "" : "h\(id):2",
            hasLeft: NodeID(id) == hasLeft)
    }
}

private func observe(_ status: NodeStatus) -> NodeAgent.Observation {
    NodeAgent.Observation(
        node: status.node, address: "", datacenter: nil, hasRoom: true,
        peers: status.peers, groups: status.groups)
}

@Suite("A node's way out of its groups")
struct DepartureTests {
    @Test("is over when the members without it are committed")
    func over() {
        var status = group(names[0], states: [.replicate])
        #expect(status.isWithout(3) && !status.isWithout(1))
        status.isMembershipCommitted = false
        #expect(!status.isWithout(3))
    }

    @Test("leaves its leaderships to voters with data, those first that are known to follow")
    func heirs() {
        var status = group(
            names[0], states: [.replicate, .unreachable, .replicate, .replicate, .replicate])
        status.replicas[2].kind = .learner
        status.replicas[3].kind = .witness
        #expect(status.heirs(of: 1) == [5, 2])
        status.replicas = [status.replicas[0], status.replicas[3]]
        #expect(status.heirs(of: 1).isEmpty)
    }
}

@Suite struct NodeNewsTests {
    @Test func `a node reports whom it misses, and who claims to be somebody else`() {
        var status = node([], absent: 3)
        status.peers[1].unknownPeer = UnknownPeer(store: 9, address: "h:9")
        let report = observe(status).head
        #expect(report.missing == [3])
        #expect(report.unknownPeers == [.init(3, store: 9, address: "h:9")])
    }

    @Test func `a node reports the groups that it leads, and how far their replicas are`() throws {
        var led = group(names[0])
        led.leaving = [2]
        led.change = EntryPosition(index: LogIndex(9), term: Term(3))
        var seen = observe(node([led, group(names[1], leader: 2)]))
        var local = LocalGroups(patrol: Patrol())
        seen.sizes[names[0]] = .init(keyCount: 1, byteCount: 4_096)
        for (seconds, writes): (UInt64, UInt64) in [(1, 0), (3, 25)] {
            seen.counts[names[0], default: ServedCounts()].writes = writes
            _ = local.record(seen, DirectoryTable(), at: Instant.zero + .seconds(seconds))
        }
        #expect(Array(local.inventory.held) == names)
        let report = try #require(local.inventory.reports[names[0]])
        #expect(local.inventory.reports.count == 1)
        #expect(report.isChanging && report.load.now == 12 && report.sizeBytes == 4_096)
        #expect(!report.isDivisible)
        func isDivisible(_ keyCount: Int, _ byteCount: Int) -> Bool? {
            seen.sizes[names[0]] = .init(keyCount: keyCount, byteCount: byteCount)
            return seen.report(of: led, writes: 0, PlacementPolicy())?.isDivisible
        }
        // A single key can't be divided, and a few only because they are large.
        #expect(isDivisible(1, 100 << 20) == false && isDivisible(2, 100 << 20) == true)
        #expect(isDivisible(999, 1 << 20) == false && isDivisible(1_000, 1 << 20) == true)
        #expect(report.members.map(\.isLeaving) == [false, true, false])
        #expect(report.members.map(\.progress) == [.current, .current, .behind(percent: 20)])
        led.replicas[2].state = "snapshot"
        led.replicas[2].snapshot = MovedBytes(30, of: 120)
        #expect(GroupReport(led).members[2].progress == .snapshot(percent: 25))
    }

    @Test("rates are the mean between two looks, and nothing without a look before")
    func rates() {
        let name = GroupName("a")!
        var rates = CommandRates()
        let looks: [(count: UInt64, milliseconds: UInt64, rate: Double?)] = [
            (100, 0, nil), (300, 2_000, 100), (900, 2_100, 100), (5, 4_000, nil),
        ]
        for look in looks {
            rates.look([name: look.count], at: Instant.zero + .milliseconds(look.milliseconds))
            #expect(rates[name] == look.rate)
        }
    }
}

@Suite struct DirectoryEntriesTests {
    private func apply(_ commands: [DirectoryCommand], to directory: inout Directory) {
        for command in commands {
            guard case .done = directory.apply(command) else {
                Issue.record("refused: \(command)")
                return
            }
        }
    }

    @Test func `the first leader enters nodes and groups, once all groups are reported`() throws {
        let router = try Router.hash(groups: names, hashing: .tags)
        var (directory, reports) = (Directory(), Reports())
        func missing() -> [DirectoryCommand] {
            DirectoryEntries.missing(in: directory, entries(3), reports, router)
        }
        apply(missing(), to: &directory)
        #expect(directory.table.nodeCount == 3 && directory.table.groupCount == 0)
        #expect(missing().isEmpty)
        for name in names + [.directory] {
            reports.take(NodeReport(1, groups: [name]), [GroupReport(group(name))])
        }
        apply(missing(), to: &directory)
        #expect(directory.table.groupCount == 3)
        #expect(directory.table.group(names[0])?.copies == 3)
        #expect(missing().isEmpty)
    }

    @Test func `nodes forget who led a group that the directory doesn't list any more`() throws {
        let router = try Router.hash(groups: names, hashing: .tags)
        var (directory, reports) = (Directory(), Reports())
        for name in names + [.directory] {
            reports.take(NodeReport(1, groups: [name]), [GroupReport(group(name))])
        }
        for _ in 0..<2 {
            apply(
                DirectoryEntries.missing(in: directory, entries(3), reports, router), to: &directory
            )
        }
        let merged = GroupName("merged")!
        let routing = Keyspaces()
        routing.learn(LeaderHints((names + [merged]).map { .init(group: $0, leader: 1) }))
        #expect(routing.leader(of: merged) == 1)
        let before = directory.table
        apply(
            [
                .createGroup(GroupDescriptor(merged, id: GroupID(5)), copies: 3),
                .removeGroup(merged, GroupID(5)),
            ], to: &directory)
        routing.learn(directory.table, after: before)
        #expect(routing.leader(of: merged) == nil)
        #expect(routing.leader(of: names[0]) == 1)
    }

    @Test func `a node that has left is marked, and comes back when it reports again`() {
        var directory = Directory()
        apply(
            DirectoryEntries.missing(in: directory, entries(3), Reports(), nil), to: &directory)
        let gone = DirectoryEntries.missing(in: directory, entries(3, hasLeft: 3), Reports(), nil)
        #expect(gone == [.setMode(3, .left)])
        apply(gone, to: &directory)
        var back = entries(3)
        back[2].hasReported = false
        #expect(DirectoryEntries.missing(in: directory, back, Reports(), nil).isEmpty)
        back[2].hasReported = true
        apply(DirectoryEntries.missing(in: directory, back, Reports(), nil), to: &directory)
        #expect(directory.table.node(3)?.mode == .active)
    }
}

@Suite struct ShortagesTests {
    @Test func `health tells which groups have too few living replicas, and since when`() throws {
        let router = try Router.hash(groups: names, hashing: .tags)
        var (directory, reports) = (Directory(), Reports())
        for name in names {
            reports.take(NodeReport(1, groups: [name]), [GroupReport(group(name))])
        }
        for command in DirectoryEntries.missing(in: directory, entries(3), reports, router) {
            _ = directory.apply(command)
        }
        let whole = node(names.map { group($0) })
        var local = LocalGroups(patrol: Patrol())
        _ = local.record(observe(whole), directory.table, at: .zero)
        #expect(local.shortages.isEmpty)
        for seconds: UInt64 in 1...2 {
            _ = local.record(
                observe(node(whole.groups, absent: 3)), directory.table,
                at: Instant.zero + .seconds(seconds))
        }
        let shortages = Array(local.shortages)
        let health = ClusterHealth(
            whole, shortages: shortages, at: Instant.zero + .seconds(3), unixMilliseconds: 1_003_000
        )
        #expect(health.incomplete == 2 && health.verdict == .degraded)
        #expect(health.reasons.last == "2 groups have too few replicas: a has 2 of 3")
        #expect(health.json.text.contains(#""incomplete_since_unix_ms":1001000"#))

        // The quorum is lost, and the shortages are from when this node still led.
        var lost = node(names.map { group($0, leader: .none) }, absent: 2)
        lost.peers[1].hasLeft = true
        for place in lost.groups.indices { lost.groups[place].members.removeLast() }
        let after = ClusterHealth(lost, shortages: shortages, table: directory.table)
        #expect(after.reasons.last == "2 groups have too few replicas: a has 2 of 3")
        lost.peers[0].isAlive = true
        lost.groups = [lost.groups[0]]
        lost.groups[0].leader = 2
        #expect(
            ClusterHealth(lost, table: directory.table).reasons == [
                "1 group has too few replicas: a has 2 of 3; add a node"
            ])
    }
}

@Suite struct DirectoryBodyTests {
    @Test func `bodies about nodes and placement name the field that is wrong`() throws {
        let body = try MaintenanceRequest(Array(#"{"node_id":3,"enabled":true}"#.utf8))
        #expect(body.nodeId == 3 && body.enabled)
        func message(_ text: String) -> String? {
            do throws(HTTPFault) {
                _ = try MaintenanceRequest(Array(text.utf8))
                return nil
            } catch {
                return error.message
            }
        }
        #expect(message(#"{"node_id":3}"#)?.hasPrefix("enabled:") == true)
        #expect(message(#"{"enabled":true}"#)?.hasPrefix("node_id:") == true)
        #expect(message(#"{"node_id":3,"enabled":1}"#)?.hasPrefix("enabled:") == true)
        var policy = PlacementPolicy()
        try policy.take(Array(#"{"replace_after_ms":1500,"balancing":false}"#.utf8))
        #expect(policy.replaceAfter == .milliseconds(1_500) && !policy.isBalancing)
        try policy.take(
            Array(#"{"dividing":false,"split_size_bytes":65536,"merge_after_ms":1000}"#.utf8))
        #expect(!policy.isDividing && policy.splitSizeBytes == 65_536)
        #expect(policy.mergeAfter == .seconds(1) && policy.leastSplitLoad == 1_000)
        try policy.take(Array(#"{"migration_bytes_per_second":50000000}"#.utf8))
        #expect(policy.migrationBytesPerSecond == 50_000_000)
        try policy.take(Array(#"{"leader_weights":{"role":7}}"#.utf8))
        #expect(policy.leaderWeights.role == 7 && policy.leaderWeights.load == 5)
        for text in [
            #"{"migrations_at_once":0}"#, #"{"migration_bytes_per_second":1000000}"#,
            #"{"leader_weights":{"load":-1}}"#, #"{"leader_weights":{"rank":1}}"#,
        ] {
            var copy = policy
            #expect(throws: HTTPFault.self) { try copy.take(Array(text.utf8)) }
        }
        // A rate that an older version has stored doesn't keep other fields from being changed.
        policy.migrationBytesPerSecond = 1 << 19
        try policy.take(Array(#"{"migrations_at_once":3}"#.utf8))
        #expect(policy.migrationsAtOnce == 3)
    }
}
