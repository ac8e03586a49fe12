import RaftCore

/// Commands on any keys of a keyspace that take effect together, or not at all. The keys may belong to
/// different groups.
///
/// The commands are carried out in order, at one moment: nobody sees some of them without the others.
/// If a condition doesn't hold at that moment, nothing takes effect.
public struct Transaction: Hashable, Sendable {
    /// The limit of conditions and commands together.
    public static let partLimit = 1_024
    /// The limit of all keys and commands together, in bytes. Those in one group also have to fit into one
    /// command (`EngineConfiguration.Limits`), and so do all keys.
    public static let sizeLimitBytes = 4 << 20
    /// The limit of the values in one group that the commands read or change together, and of the
    /// replies, in bytes.
    public static let valueLimitBytes = 16 << 20

    /// A key must have this version; 0 means that it has no value.
    public struct Condition: Hashable, Sendable {
        public var key: KeyBytes
        public var version: LogIndex

        public init(key: KeyBytes, version: LogIndex) {
            (self.key, self.version) = (key, version)
        }
    }

    /// What happens to one key.
    public struct Step: Hashable, Sendable {
        public var key: KeyBytes
        /// As in the log of the key's group. The state machine knows what it means.
        package var command: [UInt8]
    }

    public package(set) var conditions: [Condition] = []
    public package(set) var steps: [Step] = []
    /// If a step's reply is too long to be returned, the transaction is refused, unless the step only
    /// reads. Without this, the reply is left out, although the step takes effect. Earlier versions can't
    /// read such commands.
    package var needsReplies = false
    /// It may exceed `partLimit` and `sizeLimitBytes`, up to the limits below, and then reaches its groups in pieces.
    /// Values that it only replaces don't count for `valueLimitBytes`. Not in a session, and from format 4 on.
    package var allowsBulk = false

    /// Keys may be used several times, as by a write and its expiry.
    package static let bulkKeyLimit = 65_536
    package static let bulkPartLimit = 4 * bulkKeyLimit
    package static let bulkSizeLimitBytes = 96 << 20

    public init() {}

    public var isEmpty: Bool { conditions.isEmpty && steps.isEmpty }

    /// The size of all keys and commands.
    public var sizeBytes: Int {
        conditions.reduce(0) { $0 + $1.key.bytes.count }
            + steps.reduce(0) { $0 + $1.key.bytes.count + $1.command.count }
    }

    /// The transaction takes effect only if the key has this version; 0 means that it has no value.
    public mutating func require(_ key: KeyBytes, version: LogIndex) {
        conditions.append(Condition(key: key, version: version))
    }

    /// Adds a command on one key, in the form that the state machine reads.
    package mutating func add(_ command: [UInt8], on key: KeyBytes) {
        steps.append(Step(key: key, command: command))
    }

    /// How a transaction ended.
    public enum Outcome: Hashable, Sendable {
        /// It took effect. There is one encoded reply for each step, in order.
        case committed(replies: [[UInt8]])
        /// It has no effect, because a condition doesn't hold or a command can't be carried out.
        case refused(Refusal)
        /// It has no effect, unless the code is `outcomeUnknown`. Then it may have taken effect as a
        /// whole, or may still do so.
        case failed(KraftError)
    }

    /// Why a transaction has no effect.
    public enum Refusal: Hashable, Sendable {
        /// The key of this condition has another version; 0 means that it has no value.
        case condition(Int, actual: LogIndex)
        /// The state machine refuses the command of this step, with this encoded reply.
        case step(Int, reply: [UInt8])
    }
}

extension Transaction {
    package var partCount: Int { conditions.count + steps.count }

    /// All keys, ascending, each once.
    package var keys: [KeyBytes] { Transaction.distinct(conditions.map(\.key) + steps.map(\.key)) }

    package func contains(_ key: KeyBytes) -> Bool {
        conditions.contains { $0.key == key } || steps.contains { $0.key == key }
    }

    package static func distinct(_ keys: [KeyBytes]) -> [KeyBytes] {
        // Most shares have one key.
        if let first = keys.first, keys.dropFirst().allSatisfy({ $0 == first }) { return [first] }
        var distinct: [KeyBytes] = []
        for key in keys.sorted(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) })
        where distinct.last != key {
            distinct.append(key)
        }
        return distinct
    }
}
