/// A transaction that took effect, and which versions of which keys it read and wrote.
public struct CommittedTransaction: Sendable {
    /// One version of a key, which one write has made.
    public struct Version: Hashable, Sendable {
        /// The key that was written.
        public var key: String
        /// Rises with each write of the key. 0: before the first one.
        public var number: UInt64

        /// Creates a version of a key.
        ///
        /// `number` rises with each write of the key; 0 before the first write.
        public init(_ key: String, _ number: UInt64) { (self.key, self.number) = (key, number) }
    }

    /// The name that identifies the transaction in a report.
    public var name: String
    /// When its client began it, in nanoseconds of one monotonic clock.
    public var begun: UInt64
    /// When its client knew that it had taken effect.
    public var ended: UInt64
    /// The versions that the transaction read.
    public var reads: [Version]
    /// The versions that the transaction wrote.
    public var writes: [Version]
    /// The transactions of one connection must take effect in the order in which they are listed,
    /// even if their times overlap. A transaction that ends at `UInt64.max` has an unknown outcome,
    /// so later transactions may overtake it.
    package var connection: Int?

    /// Creates the record of a committed transaction.
    ///
    /// `begun` is when its client began it, in nanoseconds of one monotonic clock.
    /// `ended` is when its client knew that it had taken effect, and isn't before `begun`.
    public init(
        _ name: String, _ begun: UInt64, _ ended: UInt64, reads: [Version] = [],
        writes: [Version] = []
    ) {
        precondition(begun <= ended, "\(name) ends before it begins")
        (self.name, self.begun, self.ended) = (name, begun, ended)
        (self.reads, self.writes) = (reads, writes)
    }
}

/// Whether transactions were strictly serializable: whether each took effect at one instant between
/// its beginning and its end.
///
/// Leave out transactions that had no effect, and those whose outcome is unknown. Then some
/// versions have no writer. That never causes a false alarm.
///
/// ```swift
/// let report = SerializabilityReport([
///     CommittedTransaction("write", 0, 5, writes: [.init("a", 1), .init("b", 1)]),
///     CommittedTransaction("read", 3, 9, reads: [.init("a", 1), .init("b", 0)]),
/// ])
/// if report.verdict != .strictlySerializable { print(report) }  // "read" saw half of "write"
/// ```
public struct SerializabilityReport: Sendable, CustomStringConvertible {
    /// Whether the transactions can have taken effect one at a time, and in the order of time.
    public enum Verdict: String, Sendable {
        /// There is an order in which no transaction comes after one that began after its end.
        case strictlySerializable = "strictly serializable"
        /// There is an order, but some transaction comes after one that began after its end.
        case onlySerializable = "SERIALIZABLE, BUT NOT STRICTLY"
        /// There is no order in which the transactions can have taken effect one at a time.
        case violated = "NOT SERIALIZABLE"
    }

    /// The result for the whole history.
    public let verdict: Verdict
    /// How many transactions were checked.
    public let transactionCount: Int
    /// Descriptions of the cycles that disprove strict serializability. In a cycle, each
    /// transaction must precede the next one, and the last must precede the first.
    public let cycles: [String]

    private static let cycleLimit = 5

    /// Checks the transactions, in about linear time.
    public init(_ transactions: [CommittedTransaction]) {
        transactionCount = transactions.count
        var graph = DependencyGraph(transactions)
        var cycles = graph.cycles(atMost: SerializabilityReport.cycleLimit)
        if cycles.isEmpty {
            graph.addRealTime()
            graph.addConnectionOrder()
            cycles = graph.cycles(atMost: SerializabilityReport.cycleLimit)
            verdict = cycles.isEmpty ? .strictlySerializable : .onlySerializable
        } else {
            verdict = .violated
        }
        self.cycles = cycles
    }

    public var description: String {
        (cycles + ["\(verdict.rawValue): \(transactionCount) transactions"])
            .joined(separator: "\n")
    }
}
