/// A version of everything that nodes store and send each other.
///
/// A cluster uses a format only when all its nodes can read it, so they can be upgraded one at a
/// time. See `docs/upgrading.md`.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let status = await kraft.status()
/// if status.format < .newest { print("not upgraded yet:", status.lagging) }
/// ```
public struct FormatVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The format's number. Later formats have higher ones.
    public let rawValue: UInt16

    /// The format with this number, whether or not this version of Kraft knows it.
    @inlinable public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    /// The newest format that this version of Kraft reads and writes.
    @inlinable public static var newest: FormatVersion { FormatVersion(9) }
    /// The oldest format in which a node of this version runs. It raises an older data folder to this
    /// format, and refuses nodes that can't use it.
    @inlinable public static var oldest: FormatVersion { FormatVersion(8) }
    /// The format in which a call is whole or refused: it keeps to the keys that its machine
    /// declares, and a session knows the command of each number.
    package static let wholeCalls = FormatVersion(9)

    /// Whether this version of Kraft can decode data of this format.
    package var isKnown: Bool { self >= .early && self <= .newest }

    @inlinable public static func < (a: FormatVersion, b: FormatVersion) -> Bool {
        a.rawValue < b.rawValue
    }

    public var description: String { "\(rawValue)" }
}
