import Kraft

/// A replicated counter: adds numbers, and answers the sum.
struct Tally: StateMachine, Sendable {
    private var sum: Int64 = 0

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
        sum &+= command
        return sum
    }
    enum Query: Sendable { case sum }
    func answer(_ query: Query) -> Int64 { sum }
    func digest() -> UInt64 { UInt64(bitPattern: sum) }
    func snapshot() -> EncodedSnapshot<Int64> { EncodedSnapshot(sum) }
    mutating func restore(from pieces: inout SnapshotPieces) throws { sum = try pieces.decode() }
}
