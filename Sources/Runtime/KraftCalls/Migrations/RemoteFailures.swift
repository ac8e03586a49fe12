/// The failed steps of groups that other nodes lead, for this node's health. It decides when to ask.
///
/// It passes through the subjects a few at a time, so its work doesn't grow with their number.
struct RemoteFailures {
    private static let pause: Nanoseconds = .seconds(1)
    /// After a migration, a step can fail only on the rows of a backup.
    private static let finishedPause: Nanoseconds = .seconds(15)
    /// How many subjects of the pass one call considers, and how many of those that have failed.
    private static let subjectLimit: Int = 8

    private struct Subject {
        var group: GroupName
        var next: Instant = .zero
    }

    /// By keyspace, or by group outside keyspaces.
    private var subjects: [String: Subject] = [:]
    /// No list is empty.
    private var failures: [String: [MigrationReport.Group]] = [:]
    /// The subjects that this pass has yet to consider, the next one last.
    private var pass: [String] = []
    /// Likewise for a pass through the subjects with failures, whose end should show soon.
    private var failedPass: [String] = []

    var groups: [MigrationReport.Group] { failures.values.flatMap(\.self) }

    /// Whether a pass has ended.
    var needsSubjects: Bool { pass.isEmpty }

    /// Returns the subjects to ask about, each with one of its groups. `surveyed` must follow for each.
    ///
    /// - Parameter present: The subjects of the next pass, if `needsSubjects`. All others are forgotten.
    mutating func beginSurveys(among present: [String: GroupName]?, now: Instant)
        -> [(subject: String, group: GroupName)]
    {
        if let present {
            subjects = subjects.filter { present[$0.key] != nil }
            failures = failures.filter { present[$0.key] != nil }
            for (name, group) in present {
                subjects[name, default: Subject(group: group)].group = group
            }
            pass = present.keys.sorted(by: >)
        }
        if failedPass.isEmpty { failedPass = failures.keys.sorted(by: >) }
        var due: [(subject: String, group: GroupName)] = []
        for _ in 0..<RemoteFailures.subjectLimit {
            for case let name? in [failedPass.popLast(), pass.popLast()] {
                guard let subject = subjects[name], now >= subject.next else { continue }
                subjects[name]?.next = .never
                due.append((name, subject.group))
            }
        }
        return due
    }

    mutating func surveyed(
        _ subject: String, _ survey: MigrationSurvey, by node: NodeID, now: Instant
    ) {
        let isFinished: Bool =
            survey.silent.isEmpty && !survey.groups.isEmpty
            && survey.reports.values.allSatisfy { $0.unfinished.isEmpty }
            && survey.reports[node]?.steps.last.map { survey.nodes(lacking: $0) } == []
        guard subjects[subject] != nil else { return }
        subjects[subject]?.next =
            now + (isFinished ? RemoteFailures.finishedPause : RemoteFailures.pause)
        let failed: [MigrationReport.Group] = survey.reports.filter { $0.key != node }
            .flatMap(\.value.groups).filter { $0.failure != nil }
        failures[subject] = failed.isEmpty ? nil : failed
    }
}
