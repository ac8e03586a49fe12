/// Checks the tag (session id and sequence number) by which a group detects a retried command.
extension SessionTag {
    /// Whether the session id and the sequence are within their bounds.
    public var isValid: Bool {
        session.rawValue != 0 && (1..<ByteReader.numberLimit).contains(sequence)
    }

    /// Whether the tag is valid for an opened session, or belongs to a brief session, which needs
    /// no opening.
    package var isSound: Bool { isValid || brief != nil }
}

/// Opens, renews or closes client sessions of a group. Within a session, a retried command takes
/// effect only once. Propose a change with `Engine.changeSessions`. Each change is an entry of the
/// group's log, so all replicas have the same sessions.
public enum SessionChange: Hashable, Sendable {
    /// Opens a session that expires if it isn't used for this long, by the group's clock. Repeating
    /// the same opening gives the same answer. The id of an ended session is refused.
    case open(SessionID, ttlMilliseconds: UInt64)
    /// Counts as a use of each session. The reply lists the ids that aren't open, 8 bytes each.
    case touch([SessionID])
    /// Ends a session. Does nothing if it isn't open.
    case close(SessionID)

    /// The longest time that a session may live without being used: one day.
    public static let ttlLimitMilliseconds: UInt64 = 86_400_000
    /// The most sessions in one `touch`.
    public static let touchLimit = 1_024

    /// Whether every value is within its bounds.
    public var isValid: Bool {
        switch self {
        case .open(let id, let ttl):
            id.rawValue != 0 && (1...SessionChange.ttlLimitMilliseconds).contains(ttl)
        case .touch(let ids):
            (1...SessionChange.touchLimit).contains(ids.count)
                && ids.allSatisfy { $0.rawValue != 0 }
        case .close(let id): id.rawValue != 0
        }
    }
}
