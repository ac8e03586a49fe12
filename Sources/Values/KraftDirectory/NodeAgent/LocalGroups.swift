import KraftEngineTypes
import KraftRouting
import RaftCore

/// What a node agent knows about its node's groups, from observations that each show only some of them.
struct LocalGroups: Sendable {
    /// The least time between two samples of the load. A shorter one would give noise.
    private static let sampleInterval: Nanoseconds = .milliseconds(900)

    var sender = ReportSender()
    private(set) var rates = ReplicaRates()
    private(set) var shortages = SortedTable<Shortage>()
    private var patrol: Patrol
    /// The groups that the next round must observe, even if they haven't changed.
    private var watched = NameSet()
    private var nextSample: Instant = .zero
    /// What all reports and shortages depend on.
    private var absent: [NodeID] = []

    init(patrol: Patrol) { self.patrol = patrol }

    var inventory: Inventory { sender.inventory }

    mutating func watch(_ groups: some Sequence<GroupName>) {
        watched.insert(groups.filter(inventory.held.contains))
    }

    mutating func watchAll() { watched = inventory.held }

    mutating func nextScope(at now: Instant) -> NodeAgent.Scope {
        watched.put(.directory)
        if now >= nextSample { watched.insert(patrol.advance(in: inventory.held) + rates.active) }
        return NodeAgent.Scope(groups: Array(watched), samplesLoad: now >= nextSample)
    }

    /// Returns whether a group that this node leads has taken a step: see `GroupReport.isStep(after:)`.
    mutating func record(_ seen: NodeAgent.Observation, _ table: DirectoryTable, at now: Instant)
        -> Bool
    {
        for name in seen.scope?.groups ?? Array(watched) { watched.remove(name) }
        recordNames(seen, at: now)
        for group in seen.groups { rates.record(seen.counts[group.name], of: group.name, at: now) }
        if seen.scope?.samplesLoad ?? (now >= nextSample) {
            rates.sample(at: now)
            nextSample = now + LocalGroups.sampleInterval
        }
        let silent: [NodeID] = seen.peers.filter { !$0.isAlive || $0.hasLeft }.map(\.node)
        if silent != absent { watchAll() }
        absent = silent
        var node: NodeReport = seen.head
        node.profile?.served = inventory.served
        var hasStep: Bool = false
        for group in seen.groups {
            let keyspace: GroupName? = node.keyspace(of: group.name)
            var report: GroupReport? = seen.report(
                of: group, writes: rates.writes(to: group.name), table.policy(of: keyspace))
            // The leader derives the keyspace itself, so it needs the report again when that changes.
            report?.keyspace = keyspace
            sender.change(group.name) { entry in
                if group.role == .leader, report?.isStep(after: entry.report) == true {
                    hasStep = true
                }
                entry.isHeld = true
                entry.report = report
            }
            let shortage = Shortage(
                of: group, absent: absent, table,
                since: shortages[group.name]?.since ?? now)
            if let shortage { shortages.put(shortage) } else { shortages.remove(group.name) }
            if group.change != nil || group.splitOff != nil || group.handsOver != nil {
                watched.put(group.name)
            }
        }
        return hasStep
    }

    /// Records which groups are gone, and which names the program has opened or closed.
    private mutating func recordNames(_ seen: NodeAgent.Observation, at now: Instant) {
        var (removed, closed) = (seen.removed, seen.closed)
        if seen.scope == nil {
            let (held, served) = (NameSet(seen.groups.map(\.name)), NameSet(seen.serves))
            removed = inventory.held.filter { !held.contains($0) }
            closed = inventory.served.filter { !served.contains($0) }
        }
        for name in removed {
            sender.change(name) { ($0.isHeld, $0.report) = (false, nil) }
            rates.record(nil, of: name, at: now)
            shortages.remove(name)
        }
        for (names, isServed) in [(closed, false), (seen.serves, true)] {
            for name in names where inventory.served.contains(name) != isServed {
                sender.change(name) { $0.isServed = isServed }
                watch([name] + inventory.held.records(namedAfter: name))
            }
        }
    }
}
