/// Detects that a command in a transaction uses records other than the record of its own key.
/// `RecordStateMachine.applyInTransaction` attaches a watch to the `Records`, which report each
/// access to it. A transaction has only the records of its keys, so such a command would read wrong
/// values, and its other changes would be dropped.
///
/// `@unchecked Sendable`: it is part of `Records` only during one `apply`.
@usableFromInline
final class RecordWatch: @unchecked Sendable {
    private let key: [UInt8]
    @usableFromInline private(set) var hasSeenOthers: Bool = false
    /// What the command has thrown, or why it can't read its record.
    var refusal: CommandRefusal?
    @usableFromInline var isRefused: Bool { refusal != nil }
    /// Which default implementation has last used the records. See `StorageCache.hasDefaultParts`.
    var lastDefault: (machine: Any.Type, method: Method)?

    enum Method { case split, absorb, snapshot, restore }

    @usableFromInline init(allowing key: [UInt8]) { self.key = key }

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
