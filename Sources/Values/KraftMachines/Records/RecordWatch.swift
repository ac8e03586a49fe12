/// Detects that a command in a transaction uses records other than the record of its own key.
/// `RecordStateMachine.applyInTransaction` attaches a watch to the `Records`, which report each
/// access to it. A transaction has only the records of its keys, so such a command would read wrong
/// values, and its other changes would be dropped.
///
/// `@unchecked Sendable`: it is part of `Records` only during one `apply`.
@usableFromInline
final class RecordWatch: @unchecked Sendable {
    // Exclusivity is unchecked, because accesses can't overlap and each command makes several.
    @exclusivity(unchecked) private var key: [UInt8]
    @usableFromInline @exclusivity(unchecked) private(set) var hasSeenOthers: Bool = false
    /// What the command has thrown, or why it can't read its record.
    @exclusivity(unchecked) var refusal: CommandRefusal?
    @usableFromInline var isRefused: Bool { refusal != nil }
    /// Which default implementation has last used the records. See `StorageCache.hasDefaultParts`.
    var lastDefault: (machine: Any.Type, method: Method)?

    enum Method { case split, absorb, snapshot, restore }

    init(allowing key: [UInt8]) { self.key = key }

    fileprivate func begin(allowing allowed: UnsafeRawBufferPointer) {
        key.removeAll(keepingCapacity: true)
        key.append(contentsOf: allowed)
        hasSeenOthers = false
        refusal = nil
    }

    @usableFromInline
    func note(thrown error: any Error) {
        if !hasSeenOthers, refusal == nil { refusal = CommandRefusal(thrown: error) }
    }

    /// Records an access to a key. Nil stands for an operation on all records.
    func see(_ key: UnsafeRawBufferPointer?) {
        if let key, self.key.withUnsafeBytes({ isSame($0, key) }) { return }
        hasSeenOthers = true
    }
}

extension RecordStorage {
    /// Attaches a watch that allows only this key. The storage must be unique.
    @usableFromInline
    func beginWatch(allowing key: UnsafeRawBufferPointer) -> RecordWatch {
        let reused: RecordWatch? = isKnownUniquelyReferenced(&spareWatch) ? spareWatch : nil
        let begun: RecordWatch = reused ?? RecordWatch(allowing: [])
        begun.begin(allowing: key)
        (watch, spareWatch) = (begun, begun)
        return begun
    }
}
