/// An invariant that was broken in a simulation. One violation is enough to fail a run.
public struct Violation: Sendable, CustomStringConvertible {
    /// This project's invariants with their numbers.
    public enum Invariant: String, Sendable {
        /// No group has two leaders in one term.
        case oneLeader = "I1 one leader per group and term"
        /// A leader only appends to its log.
        case leaderAppendOnly = "I2 a leader never rewrites its own log"
        /// Two logs that have an entry with the same index and term are equal up to it.
        case logMatching = "I3 log matching"
        /// A leader has all entries that were committed in earlier terms.
        case leaderCompleteness = "I4 leader completeness"
        /// All replicas apply the same command at the same index.
        case stateMachineSafety = "I5 state-machine safety"
        /// Committed entries are durable, and nothing durable is taken back.
        case durability = "I6 committed entries are durable, nothing goes back"
        /// A write that was acknowledged is never lost.
        case acknowledgement = "I7 every acknowledged write survives"
        /// A linearizable read sees every write that was acknowledged before it began.
        case linearizability = "I8 linearizable reads"
        /// No key belongs to two groups at once.
        case ownership = "I9 every key has one owner"
        /// A transaction takes effect as a whole, or not at all.
        case transactions = "I11 a transaction takes effect as a whole, or not at all"
        /// The groups' clocks, which determine when state expires.
        case time = "I14 the groups' clocks never jump, fall or differ"
        /// A session's command takes effect at most once, however often it is retried.
        case sessions = "I12 a session's command takes effect once"
        /// The cluster serves requests again once the faults have ended.
        case liveness = "I13 live again after the faults end"
        /// The engine or a driver broke a rule of the interface between them.
        case interface = "the engine's interface is kept"
    }

    /// The prefix of the message of a `liveness` violation that occurs while a fault lasts. This
    /// invariant has no case of its own, because users' programs may switch over all cases of
    /// `Invariant`.
    package static let steadyService = "I16 a ready node serves while a fault lasts: "
    /// Likewise, for feeds of changes, locks and edited programs.
    package static let feeds: String = "I17 each change comes once and in order: "
    package static let fencing: String = "I18 tokens rise, and fence off earlier holders: "
    package static let placement: String = "I21 placement spreads, repairs and comes to rest: "
    package static let layout: String = "I22 the layout doesn't show: "
    package static let editedPrograms: String =
        "I19 an edited program serves the data, or refuses: "

    /// The rule that was broken.
    public var invariant: Invariant
    /// A description of how the invariant was broken.
    public var message: String
    /// Simulated nanoseconds since the start.
    public var time: UInt64

    /// Creates the record of a broken invariant.
    ///
    /// `time` is in simulated nanoseconds since the start.
    public init(invariant: Invariant, message: String, time: UInt64) {
        self.invariant = invariant
        self.message = message
        self.time = time
    }

    public var description: String {
        let prefixes: [String] = [
            Violation.steadyService, Violation.feeds, Violation.fencing, Violation.editedPrograms,
        ]
        let name = prefixes.contains(where: message.hasPrefix) ? "" : "\(invariant.rawValue): "
        return "\(name)\(message) (at \(time / 1_000) µs)"
    }
}
