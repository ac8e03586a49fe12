/// The name of a group: 1 to 128 of `A-Z a-z 0-9 . _ : -`, and neither `.` nor `..`.
public struct GroupName: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The name as text.
    public let string: String

    /// The most characters that a name can have.
    public static let lengthLimit = 128

    /// Nil if the string isn't a legal group name.
    public init?(_ string: String) {
        let bytes = string.utf8
        guard (1...GroupName.lengthLimit).contains(bytes.count) else { return nil }
        guard bytes.allSatisfy(GroupName.isAllowed) else { return nil }
        guard string != ".", string != ".." else { return nil }
        self.string = string
    }

    @inlinable static func isAllowed(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"),
            UInt8(ascii: ":"), UInt8(ascii: "-"):
            true
        default: false
        }
    }

    /// What precedes the first dot; nil without a dot. The names of a keyspace's groups have its name there.
    package var stem: String? {
        string.utf8.firstIndex(of: UInt8(ascii: ".")).map { String(string[..<$0]) }
    }

    /// Whether the name is like `accounts.2`, as those of a keyspace's first groups are.
    package var isOfFirstGroup: Bool {
        let number = string.utf8.drop { $0 != UInt8(ascii: ".") }.dropFirst()
        return !number.isEmpty
            && number.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    }

    public static func < (a: GroupName, b: GroupName) -> Bool { a.string < b.string }
    public var description: String { string }
}

/// Identifies a group on the wire and on disk: one incarnation of one name.
///
/// A group that is removed and created again under its name gets another id, so frames and records
/// of the old group never reach the new one.
public struct GroupID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// The id with this number.
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    @inlinable public static func < (a: GroupID, b: GroupID) -> Bool { a.rawValue < b.rawValue }
    public var description: String { rawValue.hexDigits }
}

/// The version of a group's key ranges, or of a whole routing table. It never decreases. A group's
/// epoch rises when its keys change, like a region's epoch in TiKV.
public struct Epoch: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// The epoch with this number.
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// Epoch 1, at which a group begins.
    @inlinable public static var first: Epoch { Epoch(1) }
    /// The epoch after this one.
    @inlinable public var next: Epoch { Epoch(rawValue + 1) }

    @inlinable public static func < (a: Epoch, b: Epoch) -> Bool { a.rawValue < b.rawValue }
    public var description: String { String(rawValue) }
}
