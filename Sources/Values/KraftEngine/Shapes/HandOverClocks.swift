/// What the clocks of two groups show when a part goes from one to the other.
///
/// The receiver goes on with the later clock, so that time goes back for no key. What comes from the earlier clock is
/// postponed by the difference, so that it keeps the time that it has left.
struct HandOverClocks: Hashable {
    /// What the giver knows about the times in the part's state.
    enum Deadlines: UInt8 {
        /// The state machine can't postpone any, and the part has none.
        case absent
        /// The state machine can't postpone them.
        case fixed
        /// It is a `PostponableStateMachine`.
        case postponable
    }

    var deadlines: Deadlines
    /// When the giver's leader sent the order. The order's way only lengthens lives.
    var giver: GroupTime
    /// The stamp of the receiver's leader.
    var receiver = GroupTime.zero

    /// How far each is behind the other, in milliseconds.
    var giverLag: UInt64 { HandOverClocks.lag(of: giver, behind: receiver) }
    var receiverLag: UInt64 { HandOverClocks.lag(of: receiver, behind: giver) }

    /// Clocks that are right differ a little, too. Their keys keep their times.
    private static func lag(of time: GroupTime, behind other: GroupTime) -> UInt64 {
        guard other.milliseconds > time.milliseconds + ClockLead.leastMilliseconds else { return 0 }
        return other.milliseconds - time.milliseconds
    }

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
}

/// The stamp comes last: see `ShapeOrder.stamp`.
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

extension FormatVersion {
    /// The first format whose hand-overs compare the groups' clocks.
    static var handOverClocks: FormatVersion { FormatVersion(4) }
}
