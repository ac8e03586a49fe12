import KraftRouting
import RaftCore

/// Turns what nodes say into the scheduler's `Reports`, and keeps what only a series of reports shows:
/// each group's load, its changes of leader, and the speed of its migration.
struct ReportIntake: Sendable {
    var reports = Reports()
    private(set) var leaderLog = LeaderLog()
    private var loads: [GroupName: LoadHistory] = [:]  // ordered: looked up only
    private var arrivals: [GroupName: Arrival] = [:]  // ordered: looked up only
    private var lastReports: [NodeID: Instant] = [:]  // ordered: looked up only
    /// For each node, the groups whose last report from it counts again with its next one, changed or not.
    /// Either the report that has prevailed over it has changed, or the group's load is to be sampled.
    private var repeats: [NodeID: NameSet] = [:]  // ordered: looked up only

    /// For each group, the nodes over whose reports the stored one has prevailed.
    private var rivals: [GroupName: [NodeID]] = [:]  // ordered: looked up only

    /// Returns the groups whose stored report has changed, each with the report that it had before.
    mutating func record(
        _ node: NodeReport, _ groups: [GroupReport], _ table: DirectoryTable, at now: Instant
    ) -> [(old: GroupReport?, new: GroupReport)] {
        reports.take(node, [])
        repeats[node.id] = nil
        var changes: [(old: GroupReport?, new: GroupReport)] = []
        // A node that was down may still hold a removed group whose name has been reused.
        for var group in groups where !table.isRemoved(group.id) {
            let known: GroupReport? = reports.group(group.name)
            group.keyspace = node.keyspace(of: group.name)
            group.sender = node.id
            if group.leader == node.id { follow(group, after: known, table, at: now) }
            let history: LoadHistory = loads[group.name] ?? LoadHistory(at: now)
            group.load = history.load
            group.peakSizeBytes = history.peakSizeBytes
            group.isHotSpot = history.isHotSpot || history.hasHotKey
            group.hasHotKey = history.hasHotKey
            guard group != known else { continue }
            guard reports.offer(group, from: node.id) else {
                addRival(node.id, to: group.name)
                continue
            }
            if let known, known.sender != node.id { addRival(known.sender, to: group.name) }
            // Replicas without a leader would replace each other's reports for ever.
            if !group.leader.isNone || known?.leader.isNone == false { askRivals(of: group.name) }
            if known?.leader != group.leader { leaderLog.record(group.leader, of: group.name) }
            changes.append((known, group))
        }
        for load in node.history.loads {
            askToRepeat(load.group, on: reports.group(load.group)?.leader ?? .none)
        }
        lastReports[node.id] = now
        return changes
    }

    /// Records what a group's leader says. The load is the writes, and the reads on all replicas.
    private mutating func follow(
        _ group: GroupReport, after known: GroupReport?, _ table: DirectoryTable, at now: Instant
    ) {
        let replicas: [ReplicaLoad] = group.members.compactMap { member in
            reports.node(member.node).flatMap {
                $0.silence == nil ? $0.history.load(of: group.name) : nil
            }
        }
        let quietTime: Nanoseconds = table.policy(of: group.keyspace).mergeAfter
        var history: LoadHistory =
            loads[group.name]
            ?? LoadHistory(
                at: now,
                average: reports.node(group.leader)?.history.load(of: group.name)?.average
                    ?? LoadAverage())
        if let known, let last = lastReports[group.leader] {
            history.extend(until: last, sizeBytes: known.sizeBytes, quietTime: quietTime)
        }
        history.take(
            replicas.reduce(min(group.load.now, ClusterView.Load.limit)) { $0 + $1.reads },
            sizeBytes: group.sizeBytes, epoch: group.epoch, at: now, quietTime: quietTime)
        history.takeKeys(of: replicas)
        loads[group.name] = history
        if group.isChanging || group.isJoint {
            let count: UInt64 = group.arrival.count
            arrivals[group.name, default: Arrival(count, at: now)].record(count, at: now)
        } else if !arrivals.isEmpty {
            arrivals[group.name] = nil
        }
    }

    private mutating func addRival(_ node: NodeID, to group: GroupName) {
        if rivals[group]?.contains(node) != true { rivals[group, default: []].append(node) }
    }

    private mutating func askRivals(of group: GroupName) {
        for node in rivals.removeValue(forKey: group) ?? [] { askToRepeat(group, on: node) }
    }

    mutating func askToRepeat(_ group: GroupName, on node: NodeID) {
        if !node.isNone { repeats[node, default: NameSet()].put(group) }
    }

    func repeats(of node: NodeID) -> NameSet { repeats[node] ?? NameSet() }

    func bytesPerSecond(to group: GroupName) -> UInt64? { arrivals[group]?.bytesPerSecond }

    mutating func passLoad(of parent: GroupName, to child: GroupName) {
        if let history = loads[parent] { loads[child]?.inherit(from: history) }
    }

    mutating func forgetLoad(of group: GroupName) {
        loads[group] = nil
        askToRepeat(group, on: reports.group(group)?.leader ?? .none)
    }

    mutating func forget(_ node: NodeID) {
        reports.forget(node)
        lastReports[node] = nil
        repeats[node] = nil
    }

    mutating func forget(_ group: GroupName) {
        reports.forget(group)
        askRivals(of: group)
        leaderLog.record(.none, of: group)
        loads[group] = nil
        arrivals[group] = nil
    }
}
