import RaftCore

/// How long a replica's fingerprint is expected to take.
package enum FingerprintCost: Sendable {
    case constant
    /// The time grows with the state, but the state is small.
    case small
    /// It would hold up other work, so it should be calculated on a copy of the machine.
    case large

    /// The cost of a fingerprint that has taken this long.
    init(took: Nanoseconds) { self = took > .milliseconds(5) ? .large : .small }

    /// A guess for a state whose snapshot and entries have this size.
    init(sizeBytes: UInt64) { self = sizeBytes > 64 << 10 ? .large : .small }
}

/// Limits the time that a node spends on fingerprints of whole states. Small and large states each
/// get 1 % of a thread, so that a large one doesn't delay the baselines of the small ones.
struct FingerprintBudget {
    private static let timeShare: UInt64 = 100
    /// How far each kind may run ahead of its share. This allows a burst of 200 ms.
    private static let credit = Nanoseconds.seconds(20)

    private var smallPaidUntil: Instant = .zero
    private var largePaidUntil: Instant = .zero
    private var isLargeInFlight: Bool = false

    /// Whether a calculation may begin. If so, `ended` must follow.
    ///
    /// - Parameter isUrgent: The node is stopping, so its share of time doesn't matter.
    mutating func admit(_ cost: FingerprintCost, isUrgent: Bool, now: Instant) -> Bool {
        let limit: Instant = isUrgent ? .never : now + FingerprintBudget.credit
        switch cost {
        case .constant: return true
        case .small: return smallPaidUntil <= limit
        case .large:
            guard !isLargeInFlight, largePaidUntil <= limit else { return false }
            isLargeInFlight = true
            return true
        }
    }

    mutating func ended(_ cost: FingerprintCost, took: Nanoseconds, now: Instant) {
        guard cost != .constant else { return }
        if cost == .large { isLargeInFlight = false }
        let price = Nanoseconds(took.rawValue * FingerprintBudget.timeShare)
        if FingerprintCost(took: took) == .large {
            largePaidUntil = max(largePaidUntil, now) + price
        } else {
            smallPaidUntil = max(smallPaidUntil, now) + price
        }
    }
}
