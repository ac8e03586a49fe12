import KraftEngine
import RaftCore

/// One simplification of a `Plan` (the faults, settings and load that a simulation's seed
/// determines). `Minimizer` adds cuts to make a failing run easier to read.
///
/// A plan with its cuts can be written as text: `4711 faults=3,17 clients=1 ms=2400 network=calm`.
/// A failing seed is minimised to such a text, `make sim SEED="…"` replays it, and a test can pin
/// it.
package struct PlanCut: Hashable, Sendable, CustomStringConvertible {
    /// The part of a plan that a cut simplifies.
    package enum Key: String, CaseIterable, Sendable {
        /// The numbers of the remaining faults, or `none`.
        case faults
        /// How many clients remain.
        case clients
        /// How many clients with sessions remain.
        case sessions
        /// How many groups remain: the first ones.
        case groups
        /// How many nodes remain.
        case nodes
        /// How many milliseconds remain before the calm phase.
        case ms
        /// `calm`: the network has its default settings, without faults.
        case network
        /// `calm`: the disks have their default settings, without faults.
        case disk
        /// `calm`: the clocks have their default settings.
        case clock
        /// `calm`: events are batched as by default.
        case turns
        /// `calm`: no node crashes while it starts.
        case boots
        /// `plain`: requests and queues have their default limits.
        case limits
        /// `plain`: the log has its default sizes.
        case log
        /// `plain`: timeouts and intervals have their defaults.
        case timing
        /// `plain`: the clients send the default load.
        case load
        /// `plain`: snapshots have their default settings.
        case snapshots
    }

    /// The part of the plan that is simplified.
    package var key: Key
    /// What that part becomes, as it is written after the `=`.
    package var value: String

    /// Creates the cut that is written as `key=value`.
    package init(_ key: Key, _ value: String) {
        self.key = key
        self.value = value
    }

    /// Nil if the text isn't `key=value`.
    package init?(text: String) {
        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
        guard parts.count == 2, let key = Key(rawValue: parts[0]) else { return nil }
        self.init(key, parts[1])
    }

    package var description: String { "\(key.rawValue)=\(value)" }
}

extension Plan {
    /// Reads a seed and the cuts of its plan; nil if the text is invalid.
    package init?(text: String) {
        let words = text.split(separator: " ").map(String.init)
        guard let first = words.first, let seed = UInt64(first) else { return nil }
        self = .drawn(from: seed)
        for word in words.dropFirst() {
            guard let cut = PlanCut(text: word), apply(cut) else { return nil }
        }
    }

    /// The text that `init(text:)` reads.
    package var text: String {
        ([String(seed)] + cuts.map(\.description)).joined(separator: " ")
    }

    /// The plan with one more cut, which replaces an earlier one of the same key. Nil if the value
    /// is invalid.
    package func cut(_ cut: PlanCut) -> Plan? {
        var plan = Plan.drawn(from: seed)
        for old in cuts where old.key != cut.key { _ = plan.apply(old) }
        return plan.apply(cut) ? plan : nil
    }

    /// Returns false if the value is invalid.
    private mutating func apply(_ cut: PlanCut) -> Bool {
        let plain = Plan(seed: seed)
        switch cut.key {
        case .faults:
            let numbers = cut.value == "none" ? [] : cut.value.split(separator: ",").map { Int($0) }
            guard numbers.allSatisfy({ $0 != nil }) else { return false }
            faults.removeAll { !numbers.contains($0.number) }
        case .clients, .sessions, .groups, .nodes, .ms:
            guard let number = Int(cut.value), apply(number, to: cut.key) else { return false }
        case .network: options.network = plain.options.network
        case .disk: options.disk = plain.options.disk
        case .clock: options.clock = plain.options.clock
        case .turns: options.turns = plain.options.turns
        case .boots: bootCrashPermille = 0
        case .limits:
            options.limits = plain.options.limits
            // Commands keep their size.
            options.limits.commandSizeBytes = Plan.drawn(from: seed).options.limits.commandSizeBytes
        case .log: options.log = plain.options.log
        case .timing: options.timing = plain.options.timing
        case .snapshots: options.snapshots = plain.options.snapshots
        case .load:
            let (clients, sessionClients) = (load.clients, load.sessionClients)
            load = plain.load
            load.clients = clients
            load.sessionClients = sessionClients
        }
        cuts.append(cut)
        let order = PlanCut.Key.allCases
        cuts.sort { order.firstIndex(of: $0.key) ?? 0 < order.firstIndex(of: $1.key) ?? 0 }
        return true
    }

    private mutating func apply(_ number: Int, to key: PlanCut.Key) -> Bool {
        switch key {
        case .clients:
            guard (0...64).contains(number) else { return false }
            load.clients = number
        case .sessions:
            guard (0...64).contains(number) else { return false }
            load.sessionClients = number
        case .groups:
            guard (1...SimulationOptions.groupLimit).contains(number) else { return false }
            groups = number
        case .nodes:
            guard SimulationOptions.nodeCounts.contains(number) else { return false }
            nodes = number
        default:
            guard (0...3_600_000).contains(number) else { return false }
            duration = .milliseconds(UInt64(number))
        }
        return true
    }
}
