/// One round of a report or a linearizable `readAll`, for one group. The leader takes all steps but the
/// query of a `readAll`. docs/decisions/0081-reads-reports-and-deadlines.md has the design.
package indirect enum ReportStep: Codable, Sendable {
    /// Waits until the group has a quorum, and its present locks are gone. The reply is empty unless the
    /// cluster uses `FormatVersion.wholeCalls`.
    case check
    /// Holds writes back until the query or `end`. Replies with a mark of the state once no key is locked.
    case pause(id: UInt64, milliseconds: UInt64)
    /// Runs a report's query, unless the group has been written since the mark. From
    /// `FormatVersion.wholeCalls` on, the steps after `end` take its place.
    case answer(id: UInt64, mark: [UInt8])
    case end(id: UInt64)

    /// Confirms with a quorum that the group hasn't been written since the mark. Like the next two steps,
    /// it replies with a `GroupMoment`.
    case confirm(mark: [UInt8])
    /// Keeps the group from running deadlines until the query or `end`.
    case hold(id: UInt64)
    /// Runs the deadlines up to this time, and no later ones.
    case advance(id: UInt64, mark: [UInt8], time: GroupTime)
    /// Runs the query for this time, on a replica whose last applied entry has this index.
    case query(id: UInt64, index: UInt64, time: GroupTime, purpose: Purpose)

    package enum Purpose: Codable, Sendable {
        /// The query runs apart from the group's writes, if the machine allows that.
        case report
        /// The query runs like any other. A long poll that would wait fails with `wouldWait` instead.
        case read
        /// Like `read`, but a long poll is answered at once.
        case readAfterWait
    }

    /// The mark that the group must still have.
    package var expectedMark: [UInt8]? {
        switch self {
        case .answer(_, let mark), .confirm(let mark), .advance(_, let mark, _): mark
        case .check, .pause, .end, .hold, .query: nil
        }
    }

    /// Whether the step runs a report's query, which no token's prefixes bind.
    package var runsReport: Bool {
        switch self {
        case .answer, .query(_, _, _, .report): true
        default: false
        }
    }

    var needsLeader: Bool { if case .query = self { runsReport } else { true } }

    var consistency: ReadConsistency {
        switch self {
        case .check, .answer, .confirm: .linearizable
        case .pause, .end, .hold, .advance, .query: .local
        }
    }
}

/// Where a paused group stands.
package struct GroupMoment: Codable, BinaryCodable, Sendable {
    /// That of the last applied entry.
    var index: UInt64
    /// What the group's clock shows.
    var time: GroupTime
    /// The machine's next deadline, or `never`.
    var deadline: GroupTime

    package init(index: LogIndex, time: GroupTime, deadline: GroupTime) {
        self.index = index.rawValue
        self.time = time
        self.deadline = deadline
    }
}
