// Swift doesn't export operators with the types in Exports.swift, so they are repeated here, as in
// the module Kraft. These extend protocols, not the types, so that they rank below Kraft's. They
// would otherwise be ambiguous in a file that imports both modules.

extension InstantProtocol where Self == GroupTime {
    /// The time that is `span` later.
    @_disfavoredOverload
    public static func + (time: Self, span: Swift.Duration) -> Self { time.advanced(by: span) }
    /// The span from the second time to the first.
    @_disfavoredOverload
    public static func - (to: Self, from: Self) -> Swift.Duration { from.duration(to: to) }
}

extension Comparable where Self == LogIndex {
    /// The index that is `count` entries later.
    @_disfavoredOverload
    public static func + (index: Self, count: Int) -> Self {
        LogIndex(index.rawValue + UInt64(count))
    }
    /// The number of entries from `from` to `to`. Traps if `from` is the later one.
    @_disfavoredOverload
    public static func - (to: Self, from: Self) -> Int { Int(to.rawValue - from.rawValue) }
}
