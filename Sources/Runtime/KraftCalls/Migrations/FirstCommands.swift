/// Decides how long the first commands of a group wait for its steps. A keyspace that a program creates
/// should follow that program's rules from the start. But during a roll-out the steps can't begin, and
/// the group must serve.
struct FirstCommands {
    enum Verdict { case propose, wait, refuse }

    /// A group with this many entries is in use, and its commands don't wait.
    static let entryLimit = LogIndex(64)
    /// The wait while some node lacks the step. That node may be about to open the keyspace.
    private static let blockedWait = Nanoseconds.seconds(1)
    /// The wait while all nodes know the step. Groups take it one after the other.
    private static let longestWait = Nanoseconds.seconds(30)
    private static let surveyPause = Nanoseconds.milliseconds(200)
    /// The time that a command needs after its wait.
    private static let commitTime = Nanoseconds.milliseconds(100)

    private var waits: [GroupID: (start: Instant, subject: String)] = [:]
    /// By keyspace.
    private var surveys: [String: (isBlocked: Bool, next: Instant)] = [:]

    /// Whether the nodes should be asked about their steps. If so, `surveyed` must follow.
    mutating func beginSurvey(of subject: String, now: Instant) -> Bool {
        guard now >= surveys[subject]?.next ?? .zero else { return false }
        surveys[subject, default: (false, .never)].next = .never
        return true
    }

    mutating func surveyed(_ subject: String, isBlocked: Bool, now: Instant) {
        surveys[subject]? = (isBlocked, now + FirstCommands.surveyPause)
    }

    mutating func judge(in group: GroupID, of subject: String, now: Instant, deadline: Instant)
        -> Verdict
    {
        let start: Instant = waits[group]?.start ?? now
        waits[group] = (start, subject)
        let isBlocked: Bool = surveys[subject]?.isBlocked ?? false
        guard now - start < (isBlocked ? FirstCommands.blockedWait : FirstCommands.longestWait)
        else { return .propose }
        return now + FirstCommands.commitTime < deadline ? .wait : isBlocked ? .propose : .refuse
    }

    mutating func forget(_ group: GroupID) {
        if let wait = waits.removeValue(forKey: group) { surveys[wait.subject] = nil }
    }
}
