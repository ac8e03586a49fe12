/// A group's position in the engine's tables. Dense, and valid until the group is removed.
public struct GroupSlot: RawRepresentable, Hashable, Sendable {
    public let rawValue: Int
    @inlinable public init(rawValue: Int) { self.rawValue = rawValue }
}
