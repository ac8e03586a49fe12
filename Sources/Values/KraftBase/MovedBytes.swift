/// The progress of a transfer, such as a snapshot on its way to a new replica: `count` of `total`
/// bytes have arrived.
@_documentation(visibility: internal)
public struct MovedBytes: Hashable, Sendable {
    public var count: UInt64
    public var total: UInt64

    /// Creates a progress value. Traps if `count` exceeds `total`.
    public init(_ count: UInt64, of total: UInt64) {
        precondition(count <= total, "more was moved than there is")
        (self.count, self.total) = (count, total)
    }

    /// The progress from 0 to 100. It is 100 only if nothing is missing.
    public var percent: Int {
        count < total ? min(99, Int(Double(count) / Double(total) * 100)) : 100
    }
}
