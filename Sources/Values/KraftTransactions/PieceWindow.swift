import KraftRouting

/// How many pieces of a bulk transaction may be in flight.
///
/// A node may apply all of them in one turn of its loop, so a fast link carries only a few. On a slow
/// link, each round trip keeps the keys locked for longer, so the window grows with the delay. The
/// pieces' own answers measure it, because heartbeats miss a delay that is shorter than their interval.
struct PieceWindow: Hashable {
    private static let counts: ClosedRange<Int> = 4...32
    /// More than a node works on a piece. Otherwise its own work would pass for a slow link.
    private static let pieceTime: Duration = .milliseconds(5)
    /// A link may be narrow as well as slow, so large pieces and replies don't get a wider window.
    private static let limitBytes: Int = counts.lowerBound * Transaction.pieceSizeBytes

    /// So many groups are a sample of all the nodes that lead them.
    private static let routeLimit: Int = 64

    /// Slower answers have also waited in queues, which a wider window would only lengthen.
    private var quickestAnswers: [Route: Duration] = [:]  // ordered: only the maximum is taken

    mutating func note(answerTime: Duration, from route: Route) {
        let known: Duration? = quickestAnswers[route]
        guard known != nil || quickestAnswers.count < Self.routeLimit else { return }
        quickestAnswers[route] = min(known ?? answerTime, answerTime)
    }

    /// The farthest group decides, because its pieces would otherwise fill the window.
    ///
    /// - Parameter pieceBytes: The size of the next piece.
    /// - Parameter replyBytes: The size of all replies so far.
    func count(pieceBytes: Int, replyBytes: Int) -> Int {
        guard let delay = quickestAnswers.values.max(), replyBytes < Self.limitBytes else {
            return Self.counts.lowerBound
        }
        let count: Int = min(
            Int(delay / Self.pieceTime), Self.limitBytes / max(1, pieceBytes))
        return min(max(count, Self.counts.lowerBound), Self.counts.upperBound)
    }
}
