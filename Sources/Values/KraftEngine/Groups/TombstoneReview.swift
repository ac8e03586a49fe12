import RaftCore

/// One step of a review, in which a node asks all others whether its oldest tombstones are needed.
struct TombstoneReview {
    enum Step: UInt8 {
        /// Which of these can you do without?
        case question
        /// I can do without these.
        case answer
        /// No node needs these, so all forget them.
        case verdict
    }

    var step: Step
    /// Ties an answer to its question.
    var number: UInt64
    var tombstones: [Tombstone]
}

extension TombstoneReview: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(step.rawValue)
        writer.write(number)
        Tombstone.writeAll(tombstones, into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let step = Step(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        self.step = step
        number = try reader.read()
        tombstones = try Tombstone.readAll(from: &reader)
    }
}

/// This node's review that waits for answers.
struct OpenReview {
    let number: UInt64
    let deadline: Instant
    /// The tombstones that no node has needed so far.
    var unneeded: [Tombstone]
    var answered: [NodeID] = []
}

/// The latest verdicts that a peer may have missed, because its connection ended just after them.
struct RecentVerdicts {
    private static let limit: Int = 16

    private(set) var all: [(time: Instant, tombstones: [Tombstone])] = []

    mutating func add(_ tombstones: [Tombstone], at time: Instant) {
        all = all.suffix(RecentVerdicts.limit - 1) + [(time, tombstones)]
    }

    mutating func add(_ other: RecentVerdicts, youngerThan age: Nanoseconds, now: Instant) {
        for (time, tombstones) in other.all where now < time + age { add(tombstones, at: time) }
    }
}
