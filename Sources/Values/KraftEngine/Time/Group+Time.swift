import RaftCore

/// One group's bookkeeping for its state machine's deadline, such as the next expiry of a key.
///
/// A machine learns the time only from log entries. When its deadline comes, the leader appends an
/// *advance*: an entry that holds only a timestamp. `Engine+Time` decides when to do that.
extension Group {
    /// After this many advances for the same deadline, each further one waits for a pause. Either
    /// the machine has much to do, or it never does what is due.
    private static let unthrottledAdvances = 1_000

    /// The length of that pause.
    private static let throttlePause = Nanoseconds.milliseconds(5)

    /// Stores the machine's next deadline. `hasAdvanced` is true if the machine has just been
    /// advanced.
    @inline(__always)
    mutating func machineReported(deadline: GroupTime, hasAdvanced: Bool, now: Instant) {
        if deadline != self.deadline {
            advance.repeats = 0
        } else if hasAdvanced, deadline <= time {
            advance.repeats += 1
            if advance.repeats > Group.unthrottledAdvances {
                advance.nextTry = now + Group.throttlePause
            }
        }
        self.deadline = deadline
    }

    /// The leader has appended an entry that advances the machine to `time`.
    mutating func advanceAppended(at index: LogIndex, time: GroupTime) {
        advance.index = index
        advance.time = time
    }

    /// No entry that advances the machine is appended before `time`.
    mutating func postponeAdvance(until time: Instant) { advance.nextTry = time }

    /// The replica doesn't lead, so it no longer waits for the entry that it appended.
    mutating func forgetAdvance() { advance = MachineAdvance() }

    /// Records how far the group's clock is ahead of this node's. Nil means that it isn't ahead.
    @inline(__always)
    mutating func setClockLead(_ lead: ClockLead?) { clockLead = lead }
}
