import KraftDirectory
import KraftMultiRaft

/// Loses parts of a simulated cluster, and lets placement arrange the rest.
struct PlacementRun {
    var nodes: Int
    var groups: Int
    var datacenters: Int

    /// Placement must have ended by then.
    private static let roundLimit = 10_000

    func measure() throws -> PlacementReport {
        let policy = PlacementPolicy()
        var view = cluster()
        var phases: [PlacementReport.Phase] = []
        phases.append(try settle("leaders and replicas at random", &view, policy))
        view.nodes[0].silence = policy.replaceAfter
        phases.append(try settle("a node is lost", &view, policy))
        let lost = view.nodes[1].datacenter
        for place in view.nodes.indices where view.nodes[place].datacenter == lost {
            view.nodes[place].silence = policy.replaceAfter
        }
        if datacenters > 1 { phases.append(try settle("a datacenter is lost", &view, policy)) }
        return PlacementReport(
            nodes: nodes, groups: groups, datacenters: datacenters, phases: phases,
            table: try measureTable())
    }

    /// Each group has a replica in each datacenter, on any node there. Most groups have little load.
    private func cluster() -> ClusterView {
        var random = SplitMix(state: 1)
        let members = (0..<nodes).map { place in
            ClusterView.Node(NodeID(UInt32(place + 1)), datacenter: "dc\(place % datacenters)")
        }
        let groups = (0..<groups).map { number in
            var replicas: [NodeID] = []
            while replicas.count < 3 {
                let row = random.below(nodes / datacenters)
                let node = NodeID(UInt32(row * datacenters + replicas.count % datacenters + 1))
                if !replicas.contains(node) { replicas.append(node) }
            }
            var group = ClusterView.Group(
                name(number), on: replicas, leader: replicas[random.below(3)])
            group.sizeBytes = UInt64(random.below(60 << 20))
            group.load = .init(steady: UInt64(random.below(20) == 0 ? random.below(900) : 20))
            return group
        }
        return ClusterView(nodes: members, groups: groups)
    }

    private func name(_ number: Int) -> GroupName {
        guard let name = GroupName("accounts.\(number)") else { preconditionFailure("no name") }
        return name
    }

    private func settle(
        _ name: String, _ view: inout ClusterView, _ policy: PlacementPolicy
    ) throws -> PlacementReport.Phase {
        for place in view.groups.indices where !isLed(view.groups[place], view) {
            view.electLeader(of: place)
        }
        let before = Placement.balance(of: view, policy: policy)
        var (times, count) = ([Double](), 0)
        while true {
            // Others may use the machine meanwhile.
            let start = ProcessUsage.current().cpuMicroseconds
            let actions = Placement.actions(for: view, policy: policy)
            times.append(Double(ProcessUsage.current().cpuMicroseconds - start))
            guard !actions.isEmpty else { break }
            guard times.count < PlacementRun.roundLimit else {
                throw BenchFailure("placement doesn't end: \(actions[0])")
            }
            count += actions.count
            for action in actions { view.take(effectOf: action) }
            progress("\(name): round \(times.count), \(actions.count) actions")
        }
        let after = Placement.balance(of: view, policy: policy)
        times.sort()
        return PlacementReport.Phase(
            name: name, rounds: times.count - 1, actions: count,
            medianRoundMicroseconds: times[times.count / 2],
            longestRoundMicroseconds: times[times.count - 1],
            before: .init(before), after: .init(after))
    }

    private func isLed(_ group: ClusterView.Group, _ view: ClusterView) -> Bool {
        view.node(group.leader)?.silence == nil
    }

    // MARK: The table

    private func measureTable() throws -> PlacementReport.Table {
        var directory = Directory()
        for node in 1...nodes {
            let id = NodeID(UInt32(node))
            try take(
                .join(
                    NodeRecord(
                        id, address: "10.0.0.\(node):7001", http: "10.0.0.\(node):8001",
                        datacenter: "dc0")),
                &directory)
        }
        let step = UInt64.max / UInt64(groups)
        let shapes = (0..<groups).map { number in
            let start = KeyPart.position(of: UInt64(number) * step)
            let end = number + 1 < groups ? KeyPart.position(of: UInt64(number + 1) * step) : nil
            return GroupDescriptor(name(number), part: KeyPart(.hash, from: start, to: end))
        }
        let keyspace: GroupName = .defaultKeyspace
        try take(
            .createKeyspace(
                KeyspaceRecord(keyspace, kind: .consistentHash, placement: .hash), shapes, copies: 3
            ),
            &directory)
        let version = directory.table.version
        // A group is split at its middle.
        guard let parent = directory.table.group(name(0)), let part = parent.part,
            let upper = KeyPart(.hash, from: KeyPart.position(of: step / 2)),
            let child = GroupName("accounts.0.2")
        else { throw BenchFailure("the first group has no keys") }
        let start = monotonicClock()
        try take(
            .publish(
                [
                    GroupDescriptor(
                        parent.name, id: parent.id, epoch: Epoch(2), part: part.subtracting(upper)),
                    GroupDescriptor(
                        child, id: GroupID(1), epoch: Epoch(2), part: part.intersection(upper)),
                ], isPinned: false), &directory)
        let applied = monotonicClock()
        let changes = directory.table.changes(since: version)
        let found = monotonicClock()
        return PlacementReport.Table(
            wholeBytes: size(of: directory.table.changes(since: Epoch(0))),
            splitBytes: size(of: changes), reportBytes: size(of: report(on: directory.table)),
            publishMicroseconds: Double(applied - start) / 1_000,
            changesMicroseconds: Double(found - applied) / 1_000)
    }

    /// What a node with a mean share of the groups tells the directory's leader.
    private func report(on table: DirectoryTable) -> NodeUpdate {
        let (node, led) = (NodeID(1), max(1, groups / nodes))
        let held = Array(table.groups.prefix(3 * led))
        return NodeUpdate(
            NodeReport(node, groups: held.map(\.name)),
            held.prefix(led).map { report(on: $0, ledBy: node) })
    }

    private func report(on group: GroupRecord, ledBy node: NodeID) -> GroupReport {
        var report = GroupReport(
            group.name, id: group.id, term: Term(5), leader: node,
            members: (1...3).map { GroupReport.Member(NodeID($0)) }, epoch: group.epoch,
            owned: group.part)
        report.configuration = LogIndex(100)
        report.sizeBytes = 30 << 20
        report.load.now = 100
        return report
    }

    private func take(_ command: DirectoryCommand, _ directory: inout Directory) throws {
        if case .refused(let refusal) = directory.apply(command) {
            throw BenchFailure("\(refusal)")
        }
    }

    private func size(of value: some BinaryCodable) -> Int {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.count
    }
}

/// The same numbers in each run.
private struct SplitMix {
    var state: UInt64

    mutating func below(_ bound: Int) -> Int {
        state &+= 0x9E37_79B9_7F4A_7C15
        var z = state
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return Int((z ^ (z >> 31)) % UInt64(bound))
    }
}
