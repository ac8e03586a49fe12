/// What the client of a session knows about its use. A plain value.
struct SessionHistory: Sendable {
    /// What has to happen before the next transaction.
    enum Need: Sendable { case nothing, renewal, otherSession }

    /// All groups have heard of the session at this time or later.
    private var lastUse: ContinuousClock.Instant
    /// The last number that was used, by its remainder. Any lower one has left the window that groups remember.
    private var numbers = [UInt64](repeating: 0, count: SessionNumbers.limit)
    /// Set if the session is brief: the birth that new numbers get, and since when it is known.
    private var young: (birth: GroupTime, since: ContinuousClock.Instant)?
    /// The births with which `numbers` were first used.
    private var births = [GroupTime](repeating: .zero, count: SessionNumbers.limit)

    init(_ now: ContinuousClock.Instant) { lastUse = now }

    /// An idle session is good for at least half of its time to live: a transaction can be its last use although
    /// the session didn't have to be renewed before.
    func need(at now: ContinuousClock.Instant) -> Need {
        guard young == nil else { return .nothing }
        let age = lastUse.duration(to: now)
        // A group that doesn't remember the session any more would take it for a new one.
        guard age < SessionPool.timeToLive * 3 / 4 else { return .otherSession }
        return age > SessionPool.timeToLive / 4 ? .renewal : .nothing
    }

    mutating func wasOpened(at time: ContinuousClock.Instant) {
        lastUse = max(lastUse, time)
    }

    func needsBirth(at now: ContinuousClock.Instant) -> Bool {
        young.map { $0.since + SessionPool.briefUse <= now } ?? false
    }

    mutating func wasBorn(_ birth: GroupTime, at time: ContinuousClock.Instant) {
        young = (birth, time)
    }

    /// What all attempts with a number are sent as, once it is used. Nil if that isn't known any more.
    func tag(of number: UInt64, in id: SessionID) -> SessionTag? {
        guard young != nil else { return SessionTag(session: id, sequence: number) }
        let place = Int(number % UInt64(numbers.count))
        guard numbers[place] == number else { return nil }
        return SessionTag(brief: id, born: births[place], number: number)
    }

    /// Whether an earlier transaction with this number may have taken effect.
    mutating func use(_ number: UInt64) -> Bool {
        let place = Int(number % UInt64(numbers.count))
        guard numbers[place] < number else { return true }
        numbers[place] = number
        births[place] = young?.birth ?? .zero
        return false
    }
}
