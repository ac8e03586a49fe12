/// The client-side state of a `KeyspaceSession`: which numbers it has used, and when it was last
/// renewed. A plain value.
///
/// The session needs this state to recognize a retry. A retry must carry the same tag (session and
/// number) as the first attempt, and its failure doesn't prove that the transaction had no effect.
/// Another transaction under a used number is refused here, since only one group knows each number.
///
/// A session is *opened* by an entry in each group's log, or else it is *brief*. A brief session
/// needs no such entry: its tags carry a start time, and groups refuse one that is too old.
struct SessionHistory: Sendable {
    /// What has to happen before the next transaction.
    enum Need: Sendable { case nothing, renewal, otherSession }

    /// Every group has opened or renewed the session at this time or later. Never decreases.
    private var lastUse: ContinuousClock.Instant
    /// A ring: element `i` is the highest used number that equals `i` modulo the ring's size, or 0.
    /// A lower number with the same remainder has left the window that groups remember.
    private var numbers = [UInt64](repeating: 0, count: SessionNumbers.limit)
    /// `claims[i]` is the transaction that has `numbers[i]`; nil if that has failed without a trace.
    private var claims = [(fingerprint: Fingerprint, isRepeated: Bool)?](
        repeating: nil, count: SessionNumbers.limit)
    /// Nil unless the session is brief. Holds the start time for unused numbers, and when that
    /// start time was requested.
    private var briefStart: (startTime: GroupTime, since: ContinuousClock.Instant)?
    /// `startTimes[i]` is the start time with which `numbers[i]` was first used.
    private var startTimes = [GroupTime](repeating: .zero, count: SessionNumbers.limit)

    init(_ now: ContinuousClock.Instant) { lastUse = now }

    /// Decides whether an opened session can be used as it is, must be renewed, or is too old. A
    /// brief session needs no renewal.
    ///
    /// A transaction renews the session once a quarter of the time to live has passed, and the
    /// session is abandoned after three quarters. So it survives at least half of its time to live
    /// after any transaction.
    func need(at now: ContinuousClock.Instant) -> Need {
        guard briefStart == nil else { return .nothing }
        let age = lastUse.duration(to: now)
        // A group that has expired the session would open it again, without its recorded replies.
        guard age < SessionPool.timeToLive * 3 / 4 else { return .otherSession }
        return age > SessionPool.timeToLive / 4 ? .renewal : .nothing
    }

    mutating func wasOpened(at time: ContinuousClock.Instant) {
        lastUse = max(lastUse, time)
    }

    /// Whether the session is brief, and its start time is too old for further numbers.
    func needsStartTime(at now: ContinuousClock.Instant) -> Bool {
        briefStart.map { $0.since + SessionPool.briefUse <= now } ?? false
    }

    /// Makes the session brief, or renews its start time. `time` is when `startTime` was requested.
    mutating func wasBorn(_ startTime: GroupTime, at time: ContinuousClock.Instant) {
        briefStart = (startTime, time)
    }

    /// The tag that every attempt with this number carries. Call `use` first. Nil if the number
    /// has left the ring, so that a repetition can't be told from another transaction.
    func tag(of number: UInt64, in id: SessionID) -> SessionTag? {
        let index = Int(number % UInt64(numbers.count))
        guard numbers[index] == number else { return nil }
        guard briefStart != nil else { return SessionTag(session: id, sequence: number) }
        return SessionTag(brief: id, born: startTimes[index], number: number)
    }

    /// Records that a number is used. Returns true if an earlier transaction with this number may
    /// have taken effect.
    mutating func use(_ number: UInt64) -> Bool {
        let index = Int(number % UInt64(numbers.count))
        guard numbers[index] < number else { return true }
        (numbers[index], claims[index]) = (number, nil)
        startTimes[index] = briefStart?.startTime ?? .zero
        return false
    }

    /// Gives a number to the transaction with this fingerprint. Call `use` first. Returns false if
    /// another transaction has the number.
    mutating func claim(_ number: UInt64, for fingerprint: Fingerprint) -> Bool {
        let index = Int(number % UInt64(numbers.count))
        guard numbers[index] == number else { return true }
        guard claims[index]?.fingerprint ?? fingerprint == fingerprint else { return false }
        claims[index] = (fingerprint, isRepeated: claims[index] != nil)
        return true
    }

    /// Frees a number for another transaction, if its only submission has failed with an error that
    /// doesn't use it up.
    mutating func release(_ number: UInt64, after error: KraftError) {
        let index = Int(number % UInt64(numbers.count))
        guard numbers[index] == number, claims[index]?.isRepeated == false,
            error.code != .outcomeUnknown, error.code != .conflict
        else { return }
        claims[index] = nil
    }
}
