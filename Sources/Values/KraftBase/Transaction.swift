import RaftCore

/// Commands on any keys of a keyspace that take effect together, or not at all. The keys may belong
/// to different groups.
///
/// The commands are executed in order, at one moment: no reader sees only some of them.
/// If a condition doesn't hold at that moment, nothing takes effect.
public struct Transaction: Hashable, Sendable {
    /// The most parts (conditions and commands together) that a transaction may have.
    public static let partLimit = 1_024
    /// The limit of all keys and commands together, in bytes. Each group's share must also fit into
    /// one command (`EngineConfiguration.Limits`), and so must the list of all keys.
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
        /// The encoded command, as it appears in the log of the key's group.
        package var command: [UInt8]
        /// Whether the command only checks something that never holds again once it has failed, such
        /// as a fencing token. Its key then needs no lock. Only the coordinator knows this.
        package var isFence: Bool = false
    }

    public package(set) var conditions: [Condition] = []
    public package(set) var steps: [Step] = []
    /// If true, a reply that is too long to return refuses the transaction, unless its step only
    /// reads. If false, the step takes effect and its reply is left out. Earlier versions can't
    /// decode a command with this flag.
    package var needsReplies = false
    /// Whether the transaction may exceed `partLimit` and `sizeLimitBytes`, up to the bulk limits.
    /// It is then sent in pieces, and values that it only replaces don't count for
    /// `valueLimitBytes`. It isn't allowed in a session.
    package var allowsBulk = false
    /// With more parts, a transaction that `allowsBulk` is sent in pieces, and can't wait in line for
    /// locks. Only the coordinator knows this.
    package var wholePartLimit: Int = Transaction.partLimit

    /// The most distinct keys in a bulk transaction. A key may have several parts, such as a write
    /// and its expiry.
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

    /// Adds a condition: the transaction takes effect only if the key has this version.
    ///
    /// - Parameter key: The key to check. The transaction needn't write it.
    /// - Parameter version: The expected version; 0 means that the key has no value.
    public mutating func require(_ key: KeyBytes, version: LogIndex) {
        conditions.append(Condition(key: key, version: version))
    }

    /// Adds a command on one key, in the form that the state machine reads.
    package mutating func add(_ command: [UInt8], on key: KeyBytes, isFence: Bool = false) {
        steps.append(Step(key: key, command: command, isFence: isFence))
    }

    /// How a transaction ended.
    public enum Outcome: Hashable, Sendable {
        /// The transaction took effect. There is one encoded reply for each step, in order.
        case committed(replies: [[UInt8]])
        /// The transaction has no effect, because a condition doesn't hold or a command can't be
        /// executed.
        case refused(Refusal)
        /// The transaction has no effect, unless the code is `outcomeUnknown`. Then it may have
        /// taken effect as a whole, or may still do so.
        case failed(KraftError)
    }

    /// Why a transaction has no effect.
    public enum Refusal: Hashable, Sendable {
        /// The key of the condition with this index has another version; 0 means that it has no
        /// value.
        case condition(Int, actual: LogIndex)
        /// The state machine refuses the command of the step with this index, with this encoded
        /// reply.
        case step(Int, reply: [UInt8])
    }
}

extension Transaction {
    package var partCount: Int { conditions.count + steps.count }

    /// All keys, ascending, each once.
    package var keys: [KeyBytes] {
        var keys: [KeyBytes] = steps.map(\.key)
        for condition in conditions { keys.append(condition.key) }
        return Transaction.distinct(keys)
    }

    package func contains(_ key: KeyBytes) -> Bool {
        conditions.contains { $0.key == key } || steps.contains { $0.key == key }
    }

    package static func distinct(_ keys: [KeyBytes]) -> [KeyBytes] {
        // A fast path: most transactions have only one key in each group.
        if keys.count == 1 { return keys }
        if let first = keys.first, keys.dropFirst().allSatisfy({ $0 == first }) { return [first] }
        var distinct: [KeyBytes] = []
        for key in keys.sorted(by: { $0.precedes($1) })
        where distinct.last != key {
            distinct.append(key)
        }
        return distinct
    }
}
