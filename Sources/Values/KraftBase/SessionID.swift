/// Identifies a client session, by which a group recognizes a retried command and applies it only
/// once (Raft dissertation, section 6.3). Whoever opens the session draws 64 random bits, so that
/// ids aren't reused. Never 0.
public struct SessionID: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// The session with this number.
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    @inlinable
    public static func < (a: SessionID, b: SessionID) -> Bool { a.rawValue < b.rawValue }
}

extension SessionID: CustomStringConvertible {
    /// 16 hex digits.
    public var description: String { rawValue.hexDigits }
}

/// Marks a command of a session, so that it takes effect only once however often it is proposed.
public struct SessionTag: Hashable, Sendable {
    public var session: SessionID
    /// From 1, below 2^62. Retries of a command use the same number; new commands use higher ones.
    public var sequence: UInt64
    /// A hash of what the caller has asked for, by which a group refuses another command under a
    /// used number. It is 0 if there is none, as in pooled sessions, which use no number twice.
    @usableFromInline package var fingerprint: UInt32 = 0

    @inlinable
    public init(session: SessionID, sequence: UInt64) {
        self.session = session
        self.sequence = sequence
    }
}

/// The tags of brief sessions. Such a session needs no opening and no keep-alive. A group forgets
/// the oldest brief sessions first, so each tag carries its session's start time. See
/// `docs/decisions/0041-brief-sessions.md`.
///
/// The sequence of such a tag has bit 62 set. Below it are 42 bits of the session's start time and
/// 20 bits of the command's number.
extension SessionTag {
    /// The exclusive limit of a session's start time: the year 2109.
    package static var startTimeLimit: GroupTime { GroupTime(milliseconds: 1 << 42) }

    /// Creates the tag of a command in a brief session.
    ///
    /// - Parameter startTime: The cluster's time when the session began.
    /// - Parameter number: The command's number, without limit. Each run of 2^19 numbers gets a
    ///   session id of its own.
    package init(brief id: SessionID, born startTime: GroupTime, number: UInt64) {
        precondition(
            startTime < SessionTag.startTimeLimit, "a session's birth is checked where it is read")
        self.init(
            session: SessionID((id.rawValue &+ number >> 19) | 1 << 63),
            sequence: 1 << 62 | startTime.milliseconds << 20 | (number % (1 << 19) + 1))
    }

    /// The session's start time and the command's number in it. Nil unless the session is brief.
    package var brief: (startTime: GroupTime, number: UInt64)? {
        let number = sequence % (1 << 20)
        guard sequence >> 62 == 1, number > 0, session.rawValue != 0 else { return nil }
        return (GroupTime(milliseconds: (sequence >> 20) % (1 << 42)), number)
    }
}
