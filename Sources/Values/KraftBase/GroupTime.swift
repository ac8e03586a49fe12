/// A point on a group's clock: milliseconds since the start of 1970 (UTC).
///
/// The clock is part of the group's replicated state. It is the same on all replicas for the same
/// log index, never goes back, and doesn't jump when a node's wall clock does. See
/// `docs/guides/time.md`.
public struct GroupTime: InstantProtocol, Hashable, Sendable, CustomStringConvertible {
    /// The reading of the group's clock, in milliseconds.
    public let milliseconds: UInt64

    /// Creates a time from a reading of the group's clock.
    @inlinable public init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    /// The earliest time: 0 milliseconds.
    @inlinable public static var zero: GroupTime { GroupTime(milliseconds: 0) }
    /// Later than any time that a group's clock shows.
    @inlinable public static var never: GroupTime { GroupTime(milliseconds: .max) }

    @inlinable public static func < (a: GroupTime, b: GroupTime) -> Bool {
        a.milliseconds < b.milliseconds
    }

    /// The time after `span`, rounded up to whole milliseconds. Saturates at `zero` and `never`.
    public func advanced(by span: Duration) -> GroupTime {
        let (seconds, attoseconds) = span.components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000)
        guard !overflow else { return span < .zero ? .zero : .never }
        let perMillisecond: Int64 = 1_000_000_000_000_000
        let part = attoseconds / perMillisecond + (attoseconds % perMillisecond > 0 ? 1 : 0)
        let (count, isTooMuch) = whole.addingReportingOverflow(part)
        guard !isTooMuch else { return span < .zero ? .zero : .never }
        if count < 0 {
            let magnitude = count.magnitude
            return GroupTime(milliseconds: milliseconds - min(magnitude, milliseconds))
        }
        let (sum, isBeyond) = milliseconds.addingReportingOverflow(UInt64(count))
        return isBeyond ? .never : GroupTime(milliseconds: sum)
    }

    /// Saturates at `zero`.
    @inlinable package func earlier(byMilliseconds span: UInt64) -> GroupTime {
        GroupTime(milliseconds: milliseconds - min(span, milliseconds))
    }

    /// The time from this instant to `end`. Negative if `end` is earlier.
    public func duration(to end: GroupTime) -> Duration {
        end < self
            ? .zero - .milliseconds(milliseconds - end.milliseconds)
            : .milliseconds(end.milliseconds - milliseconds)
    }

    // Also in the Operators.swift of Kraft and of KraftTestKit.
    /// The time that is `span` later.
    public static func + (time: GroupTime, span: Duration) -> GroupTime { time.advanced(by: span) }
    /// The span from the second time to the first.
    public static func - (to: GroupTime, from: GroupTime) -> Duration { from.duration(to: to) }

    public var description: String { "\(milliseconds) ms" }
}

/// A time is encoded as its milliseconds.
extension GroupTime: Codable, BinaryCodable {
    private enum CodingKeys: CodingKey { case milliseconds }

    public func encode(to encoder: any Encoder) throws {
        var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
        try container.encode(milliseconds)
    }

    /// Also reads a field `milliseconds`, which a program's own conformance may have stored.
    public init(from decoder: any Decoder) throws {
        milliseconds =
            try (try? decoder.singleValueContainer().decode(UInt64.self))
            ?? decoder.container(keyedBy: CodingKeys.self).decode(
                UInt64.self, forKey: .milliseconds)
    }

    /// Writes the milliseconds as 8 bytes.
    public func encode(into writer: inout ByteWriter) { writer.write(milliseconds) }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        milliseconds = try reader.read()
    }
}
