/// Why a router was refused. Thrown when a router is built or changed, never by a lookup.
///
/// New codes may be added in any release; switch with a `default`.
public struct RoutingError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of error. An extensible set.
    public struct Code: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
        public let rawValue: String
        public init(rawValue: String) { self.rawValue = rawValue }
        public var description: String { rawValue }

        /// There is no group, but every key needs an owner.
        public static let noGroup = Code(rawValue: "no_group")
        /// A group or a prefix appears twice.
        public static let duplicate = Code(rawValue: "duplicate")
        /// The group isn't one of this router's.
        public static let unknownGroup = Code(rawValue: "unknown_group")
        /// Two ranges contain the same key.
        public static let overlap = Code(rawValue: "overlap")
        /// No range contains some key.
        public static let gap = Code(rawValue: "gap")
        /// A range without keys: its end isn't after its start.
        public static let emptyRange = Code(rawValue: "empty_range")
        /// The prefix is empty. The default group owns the keys without a prefix.
        public static let emptyPrefix = Code(rawValue: "empty_prefix")
        /// A number exceeds its limits (`RoutingLimits`).
        public static let outOfBounds = Code(rawValue: "out_of_bounds")
        /// This kind of router doesn't support this change.
        public static let wrongKind = Code(rawValue: "wrong_kind")
    }

    /// The kind of error, for programs to tell errors apart.
    public let code: Code
    /// A human-readable text that names the offending group, border or limit.
    public let message: String

    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    public var description: String { "\(code): \(message)" }
}

/// The limits of a router. Exceeding them throws `RoutingError.Code.outOfBounds`.
package enum RoutingLimits {
    /// The number of groups in a router.
    package static let groups = 1 << 20
    /// The number of intervals in a table, of points on a ring, and of slots in a hash router. A
    /// full table of numbers takes 48 MiB.
    package static let intervals = 1 << 22
    /// The size of a border or prefix: as long as the longest key of the key-value store.
    package static let borderBytes = 4096
    /// The total size of all borders in a table.
    package static let tableBytes = 1 << 28
    /// The number of virtual nodes for each unit of weight.
    package static let virtualNodes = 1 << 16
    /// The weight of a group on the ring.
    package static let weight = 1 << 16
    /// The highest epoch or version. No table changes often enough to reach it.
    package static let epoch = Epoch(1 << 62)

    static func check(groupCount count: Int) throws(RoutingError) {
        guard count > 0 else { throw RoutingError(.noGroup, "a router needs at least one group") }
        guard count <= groups else {
            throw RoutingError(.outOfBounds, "\(count) groups; at most \(groups) in one router")
        }
    }

    static func check(epoch: Epoch) throws(RoutingError) {
        guard epoch <= self.epoch else {
            throw RoutingError(.outOfBounds, "epoch \(epoch); at most \(self.epoch)")
        }
    }
}
