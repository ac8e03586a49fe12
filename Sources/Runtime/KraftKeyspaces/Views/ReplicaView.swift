/// A copy of a replica's state machine, from which any thread answers reads without the loop.
/// `ReplicaViews` decides when a view is open. See docs/decisions/0071-reads-without-a-hop.md.
///
/// The loop drops the copy before it changes the machine, so no memory is copied as a rule. If a
/// reader is still inside, the loop goes on, and the machine copies what it changes.
///
/// `@unchecked Sendable`: the gate guards what readers use, and the rest is loop-confined.
package final class ReplicaView: @unchecked Sendable {
    /// Which reads the view may answer. All instants are on the node's monotonic clock.
    package struct Terms {
        /// The version of the group's keys.
        package var epoch = Epoch(0)
        /// No read is answered from this time on.
        package var end: Instant = .zero
        /// The machine has every write that was acknowledged before this time.
        package var freshSince: Instant?
        /// Until this time, it has every write that was acknowledged at all.
        package var leaseEnd: Instant = .zero
        /// A reading of the group's clock.
        package var clock: (time: GroupTime, seen: Instant) = (.zero, .zero)

        /// How far `time(at:)` may be from the group's clock.
        package static let clockErrorMilliseconds: UInt64 = 1

        package init() {}

        package func time(at now: Instant) -> GroupTime {
            GroupTime(
                milliseconds: clock.time.milliseconds + (now - clock.seen).rawValue / 1_000_000)
        }
    }

    /// What one read gets.
    package struct Access {
        /// A `MachineCopy`.
        package let machine: AnyObject
        /// The keyspace's `ViewReader`, if it has a schema.
        let reader: AnyObject?
        let time: GroupTime
        /// The read ignores locks that were taken after this index.
        package let lastLock: LogIndex
    }

    private let gate = ReadGate()
    // Guarded by the gate, which is also why exclusivity is unchecked.
    @exclusivity(unchecked) package var terms = Terms()
    @exclusivity(unchecked) package var reader: AnyObject?
    @exclusivity(unchecked) package var meter: ReplicaMeter?
    @exclusivity(unchecked) private var machine: AnyObject?
    @exclusivity(unchecked) private var machineDeadline: GroupTime?
    @exclusivity(unchecked) private var appliedTime: GroupTime = .zero

    /// For `ReplicaViews`: its index there, and the replica's slot and box. Nil unless it is listed.
    package var listing: (index: Int, slot: Int, box: AnyObject)?
    /// Whether a reader has kept the loop from dropping the copy.
    package var hasCollided: Bool = false
    package var nextOpening: Instant = .zero

    // MARK: On the loop

    /// Turns further readers away. Returns true if no reader is inside. Then the copy is gone, and the
    /// terms may be changed.
    package func close(isBrief: Bool = false) -> Bool {
        guard gate.close(isBrief: isBrief) else {
            hasCollided = true
            return false
        }
        machine = nil
        return true
    }

    /// Requires that `close` has returned true.
    ///
    /// - Parameter time: The time of the last entry that the machine has applied, if it has changed.
    package func open(_ machine: AnyObject, deadline: GroupTime?, time: GroupTime?) {
        (self.machine, machineDeadline, appliedTime) = (machine, deadline, time ?? appliedTime)
        gate.open()
    }

    // MARK: On any thread

    /// Runs `body` if the view may answer a read that has begun by `now`.
    @inline(__always)
    func read(
        _ key: [UInt8], at epoch: Epoch, _ consistency: ReadConsistency, now: Instant,
        _ body: (Access) -> Void
    ) {
        guard gate.enter() else { return }
        defer { gate.leave() }
        guard let machine, epoch == terms.epoch, now < terms.end else { return }
        let time: GroupTime = max(appliedTime, terms.time(at: now))
        var lastLock = LogIndex(.max)
        switch consistency {
        case .linearizable: return
        case .lease:
            // A read that begins after the machine's deadline waits for the entry that advances it.
            guard now < terms.leaseEnd,
                time.milliseconds + Terms.clockErrorMilliseconds < machineDeadline?.milliseconds
                    ?? .max
            else { return }
        case .bounded(let staleness):
            guard let since = terms.freshSince, now <= since + Nanoseconds(staleness) else {
                return
            }
        case .local: lastLock = .zero
        }
        if let meter {
            meter.countReads(1)
            meter.sample { [key] }
        }
        body(Access(machine: machine, reader: reader, time: time, lastLock: lastLock))
    }
}

/// Answers a keyspace's queries from its views. This module knows no state machines.
package final class ViewReader<Schema: KeyspaceSchema>: Sendable {
    /// Initializes `answer`, or returns false if the query must go to the loop. An optional answer would
    /// look up its type at each call.
    package typealias Answering =
        @Sendable (
            _ machine: AnyObject, Schema.Query, _ key: [UInt8], GroupTime, _ lastLock: LogIndex,
            _ answer: UnsafeMutablePointer<Schema.Answer>
        ) -> Bool

    let answer: Answering

    package init(_ answer: @escaping Answering) { self.answer = answer }
}
