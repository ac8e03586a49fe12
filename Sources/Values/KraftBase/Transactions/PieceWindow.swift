/// How many pieces of a bulk transaction may be in flight.
///
/// A node may apply all of them in one turn of its loop, so a fast link carries only a few. On a slow
/// link, each round trip keeps the keys locked for longer, so the window grows with the delay. The
/// pieces' own answers measure it, because heartbeats miss a delay that is shorter than their interval.
struct PieceWindow: Hashable {
    private static let counts: ClosedRange<Int> = 4...32
    /// Roughly how long a node works on a piece.
    private static let pieceTime: Duration = .milliseconds(2)
    /// A link may be narrow as well as slow, so large pieces and replies don't get a wider window.
    private static let limitBytes: Int = counts.lowerBound * Transaction.pieceSizeBytes

    /// Slower answers have also waited in queues, which a wider window would only lengthen.
    private var quickestAnswer: Duration?

    mutating func note(answerTime: Duration) {
        quickestAnswer = min(quickestAnswer ?? answerTime, answerTime)
    }

    /// - Parameter pieceBytes: The size of the next piece.
    /// - Parameter replyBytes: The size of all replies so far.
    func count(pieceBytes: Int, replyBytes: Int) -> Int {
        guard let quickestAnswer, replyBytes < Self.limitBytes else {
            return Self.counts.lowerBound
        }
        let count: Int = min(
            Int(quickestAnswer / Self.pieceTime), Self.limitBytes / max(1, pieceBytes))
        return min(max(count, Self.counts.lowerBound), Self.counts.upperBound)
    }
}
