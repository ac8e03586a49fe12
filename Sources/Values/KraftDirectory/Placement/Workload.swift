/// The migrations, or the splits and merges, that run at once. Many of small groups count as one, because
/// they cost rounds of messages and hardly any bytes.
struct Workload: Hashable, Sendable {
    static let smallPerUnit: Int = 16

    var large: Int = 0
    var small: Int = 0

    /// What counts towards a limit.
    var units: Int { large + (small + Workload.smallPerUnit - 1) / Workload.smallPerUnit }

    /// Whether one more stays within the limit.
    func admits(isSmall: Bool, limit: Int) -> Bool {
        var more: Workload = self
        more.add(isSmall: isSmall)
        return more.units <= limit
    }

    mutating func add(isSmall: Bool, by step: Int = 1) {
        if isSmall { small += step } else { large += step }
        precondition(small >= 0 && large >= 0, "more have ended than began")
    }
}
