import KraftRouting

/// Tells a node what a keyed group has learned about the keys that its calls use, for splits and health.
package protocol AuditedState: StateMachine {
    /// Nil unless old entries have used keys of different positions together. Then it has two such keys,
    /// quoted, if those are recorded.
    var linkedKeys: [String]? { get }
    /// Why the group's `advance` is being undone; nil unless it is refused.
    var advanceRefusal: String? { get }
    /// The first key whose record can't be decoded; nil if none has been set aside.
    var unreadableKey: [UInt8]? { get }

    /// Why no scan may read these keys; nil if one may. See `OverdueRecords`.
    func refusal(toScan range: KeyInterval, stalledAt time: GroupTime?) -> KraftError?

    /// Ascending keys with about this much data between them. Unlike borders, they may lie inside a partition.
    func keys(every byteCount: Int) -> [[UInt8]]
    /// What gives a command its turn at a later attempt; nil unless it has met a lock on other keys.
    func reservation(for command: [UInt8]) -> KeyRuleEntry?

    /// Takes the rules of the next batch. A batch for a feed brings them along.
    mutating func follow(_ ownership: KeyOwnership?)

    /// Frees a half of a split from the links of old entries, if the split has parted linked keys.
    ///
    /// - Parameter owned: The keys of both halves.
    mutating func forgetLinks(partedBy part: KeyPart, of owned: KeyPart)
}
