/// Reconciles the clocks of two groups when a part (a set of keys) moves from one, the giver, to
/// the other, the receiver. Each group has its own replicated clock, by which its keys expire. This
/// value travels in the log entry that completes the move, `RangeOrder.absorb`.
///
/// The receiver continues with the later clock, so that time never goes back for any key. Deadlines
/// from the group with the earlier clock are postponed by the difference, so that each keeps its
/// remaining time.
struct HandOverClocks: Hashable {
    /// What the giver knows about the times in the part's state.
    enum Deadlines: UInt8 {
        /// The state machine can't postpone deadlines, and the part has none.
        case absent
        /// The part may have deadlines, and the state machine can't postpone them.
        case fixed
        /// The state machine is a `PostponableStateMachine`.
        case postponable
    }

    var deadlines: Deadlines
    /// The giver's time when its leader sent the order. A delay in transit makes this clock seem
    /// further behind, which can only make the part's deadlines later.
    var giver: GroupTime
    /// The receiver's time, which its leader stamps on the order.
    var receiver = GroupTime.zero

    /// How far each clock is behind the other, in milliseconds.
    var giverLag: UInt64 { ClockLead.milliseconds(of: receiver, over: giver) }
    var receiverLag: UInt64 { ClockLead.milliseconds(of: giver, over: receiver) }

    /// Whether a deadline would come early, because the state machine can't postpone it.
    func cutsShort(receiverHasDeadlines: Bool) -> Bool {
        guard deadlines != .postponable else { return false }
        return giverLag > 0 && deadlines == .fixed || receiverLag > 0 && receiverHasDeadlines
    }

    /// What the receiver's state machine does with the part's packed state.
    func exchange(_ content: [UInt8]) -> PartExchange {
        guard deadlines == .postponable else { return .unpack(content) }
        return .unpack(
            content, ownLag: .milliseconds(receiverLag), partLag: .milliseconds(giverLag))
    }

    /// These stamps, but no earlier than the groups' clocks.
    func advanced(giver: GroupTime, receiver: GroupTime) -> HandOverClocks {
        var clocks: HandOverClocks = self
        (clocks.giver, clocks.receiver) = (max(self.giver, giver), max(self.receiver, receiver))
        return clocks
    }
}

/// `receiver` must be encoded last, because `RangeOrder.stamp` overwrites it in place.
extension HandOverClocks: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(deadlines.rawValue)
        writer.write(giver.milliseconds)
        writer.write(receiver.milliseconds)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let deadlines = Deadlines(rawValue: try reader.read()) else {
            throw ByteReader.Malformed()
        }
        self.deadlines = deadlines
        giver = GroupTime(milliseconds: try reader.readNumber())
        receiver = GroupTime(milliseconds: try reader.readNumber())
    }
}
