/// Notices that a command uses records other than its own. A transaction has only the records of
/// its keys, so such a command would read wrong values, and its other changes would be dropped.
///
/// `@unchecked Sendable`: it is part of `Records` only during one `apply`.
final class RecordWatch: @unchecked Sendable {
    private let key: [UInt8]
    private(set) var hasSeenOthers: Bool = false

    init(allowing key: [UInt8]) { self.key = key }

    /// - `key`: nil stands for all records.
    func see(_ key: [UInt8]?) {
        if key != self.key { hasSeenOthers = true }
    }
}
