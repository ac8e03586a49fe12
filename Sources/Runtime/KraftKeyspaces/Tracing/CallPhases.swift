/// Where the time of a call has gone. Each moment belongs to one phase.
package struct CallPhases: Sendable {
    /// In the order in which an attempt passes through them.
    package enum Phase: Int, CaseIterable, Sendable {
        /// Finding the group and its leader, and the pauses between attempts.
        case routing
        /// Waiting for keys that a transaction has locked.
        case lock
        /// Waiting for the answer of the node that leads or has the group.
        case remote
        /// Until the entry is on the leader's disk.
        case sync
        /// Then until a majority has it. For a read, until the replica is known to be fresh enough.
        case quorum
        /// In the state machine, or waiting for it.
        case apply
        /// A long poll, which doesn't make a call slow.
        case waiting
    }

    private var nanoseconds: SIMD8<UInt64> = .zero
    private let start: Instant
    /// The end of the latest phase.
    private var last: Instant

    init(start: Instant) { (self.start, last) = (start, start) }

    /// Counts the time since the latest phase for this one. A time in the past counts nothing.
    package mutating func end(_ phase: Phase, at time: Instant) {
        nanoseconds[phase.rawValue] += (time - last).rawValue
        last = max(last, time)
    }

    /// The time since the start, without that of a long poll.
    func elapsed(at now: Instant) -> Nanoseconds {
        now - (start + Nanoseconds(nanoseconds[Phase.waiting.rawValue]))
    }

    var remote: Nanoseconds { Nanoseconds(nanoseconds[Phase.remote.rawValue]) }

    /// Adds the phases of a part that has just ended, as far as no other part has covered them.
    ///
    /// - Parameter pause: The phase of the time before the part began.
    mutating func add(_ part: CallPhases, after pause: Phase) {
        end(pause, at: part.start)
        var time: Instant = part.start
        for phase in Phase.allCases {
            time = time + Nanoseconds(part.nanoseconds[phase.rawValue])
            end(phase, at: time)
        }
    }

    /// The phases that have taken any time.
    package var milliseconds: [(phase: Phase, time: Double)] {
        Phase.allCases.map { ($0, Double(nanoseconds[$0.rawValue] / 1_000) / 1_000) }.filter {
            $0.time > 0
        }
    }
}
