import KraftDirectory
import Synchronization

/// The cluster's `GroupAlert`s as this node knows them, for health and explanations.
///
/// A group's leader raises an alert again and again while its cause lasts, and otherwise the alert
/// expires. A node sends its alerts to all others once a second. So health needn't ask other nodes or
/// state machines, and a cluster without alerts sends nothing.
final class GroupAlerts: Sendable {
    private static let interval: Duration = .seconds(1)
    static let lifetime: Duration = .seconds(3)
    /// The most alerts of one code that a node sends.
    private static let sendLimit: Int = 100

    private struct Key: Hashable {
        var code: String
        var group: String
    }

    private struct State {
        var own: [Key: (alert: GroupAlert, end: ContinuousClock.Instant)] = [:]
        var received: [NodeID: (alerts: [GroupAlert], end: ContinuousClock.Instant)] = [:]
        /// Runs while `own` isn't empty.
        var sender: Task<Void, Never>?
    }

    private let state = Mutex(State())

    /// At most one alert for each code and group, sorted by these. A hot partition stands for its group's hot key.
    var all: [GroupAlert] {
        let named: Set<String> = Set(groups(with: .hotPartition))
        return current.filter {
            $0.code != Explanation.Code.hotKey.rawValue || !named.contains($0.group)
        }
    }

    func groups(with code: Explanation.Code) -> [String] {
        current.filter { $0.code == code.rawValue }.map(\.group)
    }

    private var current: [GroupAlert] {
        let now: ContinuousClock.Instant = Environment.now
        let found: [GroupAlert] = state.withLock { state in
            state.own.values.filter { $0.end > now }.map(\.alert)
                + state.received.values.filter { $0.end > now }.flatMap(\.alerts)
        }
        var seen: Set<Key> = []
        return GroupAlerts.sorted(found).filter {
            seen.insert(Key(code: $0.code, group: $0.group)).inserted
        }
    }

    private static func sorted(_ alerts: [GroupAlert]) -> [GroupAlert] {
        alerts.sorted { ($0.code, $0.group, $0.detail) < ($1.code, $1.group, $1.detail) }
    }

    /// Raises or renews an alert about a group that this node leads. Only raising it is logged.
    func raise(
        _ alert: GroupAlert, for lifetime: Duration = GroupAlerts.lifetime,
        on kraft: any ClusterHost
    ) {
        let end: ContinuousClock.Instant = Environment.now + lifetime
        let isNew: Bool = state.withLock { state in
            if state.sender == nil {
                state.sender = Environment.spawn(on: .control) { await self.send(from: kraft) }
            }
            let key = Key(code: alert.code, group: alert.group)
            return state.own.updateValue((alert, end), forKey: key) == nil
        }
        guard isNew else { return }
        kraft.logger.warning(
            "the group has \(alert.problem)",
            metadata: ["group": "\(alert.group)", "reason": "\(alert.detail)"])
    }

    /// Replaces this node's alerts of these codes. They last until the next call.
    func replace(_ codes: [Explanation.Code], with alerts: [GroupAlert], on kraft: any ClusterHost)
    {
        state.withLock { state in
            state.own = state.own.filter {
                !codes.contains(.init(rawValue: $0.key.code)) || alerts.contains($0.value.alert)
            }
        }
        for alert in alerts { raise(alert, for: .seconds(3_600), on: kraft) }
    }

    func withdraw(_ code: Explanation.Code, of group: GroupName) {
        state.withLock { $0.own[Key(code: code.rawValue, group: group.string)] = nil }
    }

    /// Replaces all that another node has sent before.
    func receive(_ alerts: [GroupAlert], from node: NodeID) {
        // A node of the last release warns with this code, which would count as a fault here.
        let alerts: [GroupAlert] = alerts.filter { $0.code != "no_partition_key" }
        state.withLock { $0.received[node] = (alerts, Environment.now + GroupAlerts.lifetime) }
    }

    func stop() { state.withLock { $0.sender }?.cancel() }

    /// The last message is empty, and ends this node's alerts on the others.
    private func send(from kraft: any ClusterHost) async {
        while !Task.isCancelled, kraft.adapters != nil {
            let next: ContinuousClock.Instant = Environment.now + GroupAlerts.interval
            let alerts: [GroupAlert] = nextMessage()
            _ = await kraft.livingPeers().mapAtOnce { peer -> Bool? in
                try? await kraft.cluster.attempt(
                    .alerts(alerts, from: kraft.node), .node(peer), next) as Bool
            }
            if alerts.isEmpty { return }
            try? await Environment.sleep(until: next)
        }
    }

    /// Drops expired alerts. The sender must end after an empty message.
    private func nextMessage() -> [GroupAlert] {
        let now: ContinuousClock.Instant = Environment.now
        let alerts: [GroupAlert] = state.withLock { state in
            state.own = state.own.filter { $0.value.end > now }
            if state.own.isEmpty { state.sender = nil }
            return state.own.values.map(\.alert)
        }
        var counts: [String: Int] = [:]
        return GroupAlerts.sorted(alerts).filter { alert in
            counts[alert.code, default: 0] += 1
            return counts[alert.code, default: 0] <= GroupAlerts.sendLimit
        }
    }
}
