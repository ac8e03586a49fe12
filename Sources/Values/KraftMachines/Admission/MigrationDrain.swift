/// Keeps transactions from taking further locks while a migration waits for the present ones to end.
/// Otherwise a busy group would always have locks.
struct MigrationDrain: Equatable {
    /// Long enough for abandoned locks to be resolved. Part of the format.
    private static var durationMilliseconds: UInt64 { 3_000 }

    /// Nil unless a migration has been put off.
    private(set) var endMilliseconds: UInt64?

    init(endMilliseconds: UInt64? = nil) { self.endMilliseconds = endMilliseconds }

    func isActive(at time: GroupTime) -> Bool { time.milliseconds < endMilliseconds ?? 0 }

    /// Decides whether a migration's entry is put off. The drain begins again if it ended long ago,
    /// because other transactions have taken locks since.
    mutating func putsOffMigration(hasLocks: Bool, at time: GroupTime) -> Bool {
        let now: UInt64 = time.milliseconds
        if endMilliseconds.map({ now > $0 && now - $0 > Self.durationMilliseconds }) ?? true {
            endMilliseconds = now + Self.durationMilliseconds
        }
        if !hasLocks || !isActive(at: time) { endMilliseconds = nil }
        return endMilliseconds != nil
    }
}
