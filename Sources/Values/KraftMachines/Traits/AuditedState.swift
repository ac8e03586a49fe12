import KraftRouting

/// Tells a node what a keyed group has learned about the keys that its calls use, for splits and health.
package protocol AuditedState: StateMachine {
    /// Which borders would part keys that are used together.
    var links: KeyLinks? { get }
    /// Two such keys, quoted. Empty if only old entries have linked keys.
    var linkedKeys: [String] { get }
    /// Why the group's `advance` is being undone; nil unless it is refused.
    var advanceRefusal: String? { get }
    /// The first key whose record can't be decoded; nil if none has been set aside.
    var unreadableKey: [UInt8]? { get }

    /// Ascending keys with about this much data between them. Unlike borders, they may lie inside a partition.
    func keys(every byteCount: Int) -> [[UInt8]]
    /// What gives a command its turn at a later attempt; nil unless it has met a lock on other keys.
    func reservation(for command: [UInt8]) -> KeyRuleEntry?

    /// Replaces the observer of this machine and of its later copies.
    mutating func reportKeyUse(to observer: @escaping KeyUse.Observer)

    /// Frees a half of a split for automatic splits, if the split has parted linked keys.
    ///
    /// - Parameter owned: The keys of both halves.
    mutating func forgetLinks(partedBy part: KeyPart, of owned: KeyPart)
}
