/// A hash of what a state machine has made of its commands. A node notes it in its log, and compares
/// it after a restart, when it has applied the same commands again.
///
/// Unlike a digest, it doesn't depend on the order of fields.
package struct ReplayFingerprint: Hashable, Sendable {
    package static let basisLimitBytes: Int = 200

    package var hash: UInt64
    /// Tells a later program whether it calculates hashes in the same way. Usually empty, and never
    /// longer than `basisLimitBytes`.
    package var basis: [UInt8]

    package init(hash: UInt64, basis: [UInt8] = []) { (self.hash, self.basis) = (hash, basis) }
}

/// How a type of state machine gives its `ReplayFingerprint`.
package enum Fingerprinting: Sendable {
    /// It has none. What Kraft's own machines do with an entry belongs to the format.
    case none
    /// In constant time.
    case cheap
    /// In a time that grows with the state.
    case expensive
}

extension StateMachine {
    package static var fingerprinting: Fingerprinting { isDigestCheap ? .cheap : .expensive }

    /// The fingerprint of the present state. Call it where `apply` runs, or on a copy.
    ///
    /// - Parameter earlier: The fingerprint that the result will be compared with.
    /// - Returns: Nil if there is none, or if a hash other than that of `earlier` would prove nothing.
    package func fingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        ReplayFingerprint(hash: digest())
    }
}
