/// How much of some data has been moved, and how much there is.
public struct MovedBytes: Hashable, Sendable {
    public var count: UInt64
    public var total: UInt64

    /// - Parameter count: at most `total`.
    public init(_ count: UInt64, of total: UInt64) {
        precondition(count <= total, "more was moved than there is")
        (self.count, self.total) = (count, total)
    }

    /// 100 only if nothing is missing.
    public var percent: Int {
        count < total ? min(99, Int(Double(count) / Double(total) * 100)) : 100
    }
}
