import KraftRouting
import RaftCore

/// Decides whether a closure's transaction may commit, which it may only if its reads are still true.
///
/// A closure reads without locks, so others may change those keys before it commits. Its commit goes so:
///
/// 1. The coordinator prepares `transaction`. That locks the keys of the commands, and takes shared locks on
///    what was read.
/// 2. The owner makes the queries of `repetitions` again, as ordinary reads. So no query runs in a log entry.
/// 3. `judge` compares the answers. If all are the same, the transaction commits.
/// 4. Otherwise the attempt keeps its locks, the closure runs again, and `resume` takes its result to step 1.
///
/// The transaction has its place in the serial order at a moment when all its locks are held. All reads must be
/// true then, also those that depend on the time. See docs/decisions/0089-checking-reads.md.
package struct ReadCheck {
    package struct Read {
        package var key: KeyBytes
        package var query: [UInt8]
        var answer: [UInt8]
        var report: ReadReport
        /// False for the one read that goes without a lock.
        package var hasLock: Bool = true
    }

    package enum Verdict: Equatable {
        /// The transaction may commit, but not before this instant.
        case valid(from: Instant)
        /// A query has used keys that aren't locked. The groups must vote on `transaction` again.
        case needsMoreLocks
        /// The closure must run again, and read at this time.
        case stale(GroupTime)
        /// The attempt has had its runs, and must end.
        case spent
    }

    /// The time at which a repeated run reads.
    private struct Moment {
        var time: GroupTime
        /// Set if the time is ahead of the clock: the run's locks must be taken by `start`, and the clock has
        /// reached the time at `end`.
        var ahead: (start: Instant, end: Instant)?
    }

    /// How often a closure runs again under the locks of one attempt.
    private static let rerunLimit: Int = 3

    private var commands = Transaction()
    private var reads: [Read] = []
    /// Until a check has failed, one read may go without a lock: its repetition is the transaction's moment.
    private var locksAllReads: Bool
    /// Nil unless the last run has read at a time at which the transaction can still take its place.
    private var moment: Moment?
    private var rerunCount: Int = 0
    private var hasWidened: Bool = false
    /// When the latest check began, and the one that has led to the last run.
    private var checkStart: Instant = .zero
    private var runStart: Instant = .zero

    /// - Parameter run: The closure's commands, and then a step for each read, whose command is the query.
    /// - Parameter seen: One for each read.
    package init(_ run: Transaction, _ seen: [ReportedAnswer], locksAllReads: Bool) {
        self.locksAllReads = locksAllReads
        take(run, seen)
    }

    private mutating func take(_ run: Transaction, _ seen: [ReportedAnswer]) {
        commands = run
        commands.steps.removeLast(seen.count)
        reads = zip(run.steps.suffix(seen.count), seen).map { step, seen in
            Read(key: step.key, query: step.command, answer: seen.answer, report: seen.report)
        }
        hasWidened = false
    }

    private var writtenKeys: Set<KeyBytes> {  // ordered: looked up only
        Set(commands.steps.lazy.filter { !$0.isFence }.map(\.key))  // ordered: looked up only
    }

    /// The commands, and the shared locks on what they don't lock anyway.
    ///
    /// - Parameter key: A key of the attempt, for a run that has neither commands nor reads.
    package mutating func transaction(orOn key: KeyBytes? = nil) -> Transaction {
        let written: Set<KeyBytes> = writtenKeys  // ordered: looked up only
        let unlocked: [Int] = reads.indices.filter {
            !reads[$0].report.footprint.isEmpty || !written.contains(reads[$0].key)
        }
        var whole: Transaction = commands
        for index in unlocked {
            reads[index].hasLock = locksAllReads || unlocked.count > 1 || written.isEmpty
            guard reads[index].hasLock else { continue }
            let step = ReadStep(.shared, footprint: reads[index].report.footprint)
            whole.add(step.command, on: reads[index].key)
        }
        if !whole.hasReads, let key = commands.steps.first(where: { !$0.isFence })?.key ?? key {
            whole.add(.absent, on: key)
        }
        return whole
    }

    /// Forgets what the locks of the last attempt have protected.
    package mutating func beginAttempt() {
        moment = nil
        rerunCount = 0
        hasWidened = false
    }

    /// Goes on with a run of the closure under the attempt's locks.
    ///
    /// - Parameter mayHaveShownKeys: Whether a read may have seen a key unchanged that this run writes, although
    ///   the attempt has locked the keys of the run's commands.
    package mutating func resume(
        with run: Transaction, _ seen: [ReportedAnswer], mayHaveShownKeys: Bool
    ) {
        let locked: Set<KeyBytes> = writtenKeys  // ordered: looked up only
        take(run, seen)
        guard moment?.ahead == nil else { return }
        // Locks that are taken after the run's time would come too late for it.
        let hasAllLocks: Bool =
            !mayHaveShownKeys && writtenKeys.isSubset(of: locked)
            && reads.allSatisfy { $0.report.protection == .locked }
        if !hasAllLocks { moment = nil }
    }

    /// Begins a check, when all groups have voted yes. Returns the reads to repeat, and the time for them.
    package mutating func repetitions(at now: Instant) -> (reads: [Read], time: GroupTime?) {
        checkStart = now
        if let ahead = moment?.ahead, now > ahead.start { moment = nil }
        return (repeatedIndexes.map { reads[$0] }, moment?.time)
    }

    /// A read that was made under the attempt's locks, and for its moment, needs no comparison.
    private var repeatedIndexes: [Int] {
        reads.indices.filter { moment == nil || reads[$0].report.protection != .locked }
    }

    /// - Parameter results: One for each of the `repetitions`. Nil if the group has refused the query.
    package mutating func judge(_ results: [ReportedAnswer?], at now: Instant) -> Verdict {
        var isStale: Bool = false
        var unlocked: [ReadReport.Protection] = []
        var latest: GroupTime = .zero
        for (index, result) in zip(repeatedIndexes, results) {
            isStale = isStale || result?.answer != reads[index].answer
            latest = max(latest, (result?.report ?? reads[index].report).time)
            guard let report = result?.report else { continue }
            if report.protection != .locked { unlocked.append(report.protection) }
            reads[index].report.footprint = report.footprint
        }
        if !isStale, unlocked.isEmpty || unlocked == [.free] && moment == nil {
            return .valid(from: moment?.ahead?.end ?? now)
        }
        locksAllReads = true
        // The closure should run again under locks on all that it reads, so that nobody can overtake it.
        if !unlocked.isEmpty, !hasWidened {
            hasWidened = true
            return .needsMoreLocks
        }
        guard rerunCount < Self.rerunLimit, moment == nil else { return .spent }
        rerunCount += 1
        let runTime: Nanoseconds = checkStart - exchange(&runStart, with: checkStart)
        guard rerunCount > 1 else {
            moment = Moment(time: latest)
            return .stale(latest)
        }
        // What the closure reads or writes may depend on the time, and would then be stale after every run. So it
        // reads for a time by which it will have its locks: twice as far ahead as the last run has needed.
        let lead = Nanoseconds.milliseconds(runTime.rawValue / 500_000 + 4)
        let time: GroupTime = latest + Duration(lead)
        moment = Moment(time: time, ahead: (checkStart + lead, now + lead))
        return .stale(time)
    }

    /// When the attempt may commit at the earliest, if that is known to be later than its next check.
    package var earliestCommit: Instant? { moment?.ahead?.end }
}
