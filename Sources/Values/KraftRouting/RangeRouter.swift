/// The keys from `start` (inclusive) to `end` (exclusive), as bytes, and the group that owns them.
///
/// <!-- snippet: let first, second: GroupName -->
/// ```swift
/// let router = try Router.range([
///     KeyRange("", to: "m", group: first), KeyRange("m", to: nil, group: second),
/// ])
/// ```
public struct KeyRange: Hashable, Sendable {
    /// The range's first key. Empty for a range that begins before all keys.
    public let start: [UInt8]
    /// Nil is infinity: the range has no end.
    public let end: [UInt8]?
    /// The group that owns the range.
    public let group: GroupName

    /// Gives a group the keys from `start` up to, but not including, `end`.
    public init(start: [UInt8], end: [UInt8]?, group: GroupName) {
        self.start = start
        self.end = end
        self.group = group
    }

    /// The range between the UTF-8 bytes of two strings.
    public init(_ start: String, to end: String?, group: GroupName) {
        self.init(start: Array(start.utf8), end: end.map { Array($0.utf8) }, group: group)
    }
}

extension Router {
    /// A router by ranges of keys, which are compared as bytes. Together, the ranges must contain
    /// every key exactly once: the first starts at the empty key, each other one where the previous
    /// one ends, and the last has no end.
    ///
    /// The order of `ranges` doesn't matter. A group may own several of them; neighbouring ranges
    /// of one group are merged.
    /// - Throws: `noGroup`, `emptyRange`, `overlap`, `gap`; `outOfBounds` if a border exceeds
    ///   `RoutingLimits.borderBytes` or the table exceeds its limits.
    public static func range(
        _ ranges: [KeyRange], version: Epoch = .first
    ) throws(RoutingError) -> Router {
        guard ranges.count <= RoutingLimits.intervals else {
            throw RoutingError(.outOfBounds, "over \(RoutingLimits.intervals) ranges")
        }
        for range in ranges { try check(range) }
        let owners = try owners(ranges.map(\.group))
        let ranges = ranges.sorted { KeyOrder.precedes($0.start, $1.start) }
        var table = IntervalTable(reserving: ranges.count)
        // The end of the ranges so far; nil is infinity.
        var border: [UInt8]? = []
        for range in ranges {
            guard let end = border, !KeyOrder.precedes(range.start, end) else {
                throw RoutingError(
                    .overlap, "keys from \(KeyOrder.describe(range.start)) are in two ranges")
            }
            guard range.start == end else { throw gap(from: end, to: range.start) }
            try table.append(
                start: range.start, owner: UInt32(position(of: range.group, in: owners).index))
            border = range.end
        }
        if let end = border { throw gap(from: end, to: nil) }
        return try Router(owners: owners, version: version, rule: .range, table: table)
    }

    private static func check(_ range: KeyRange) throws(RoutingError) {
        let longest = max(range.start.count, range.end?.count ?? 0)
        guard longest <= RoutingLimits.borderBytes else {
            throw RoutingError(
                .outOfBounds,
                "a border of \(longest) bytes; at most \(RoutingLimits.borderBytes)")
        }
        if let end = range.end, !KeyOrder.precedes(range.start, end) {
            throw RoutingError(
                .emptyRange,
                "no key from \(KeyOrder.describe(range.start)) to \(KeyOrder.describe(end))")
        }
    }

    private static func gap(from start: [UInt8], to end: [UInt8]?) -> RoutingError {
        let end = end.map { " to " + KeyOrder.describe($0) } ?? " on"
        return RoutingError(.gap, "keys from \(KeyOrder.describe(start))\(end) are in no range")
    }
}
