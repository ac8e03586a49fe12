import KraftRouting

/// Cuts a bulk transaction into pieces that each fit into a command. All parts on a key are in one
/// piece. It works in short steps, between which an event loop can serve others.
///
/// The routing may change between steps. A group then refuses the piece with the stale route, as it
/// does if the routing changes while the piece is on its way.
struct TransactionCutter: Hashable {
    private struct Load: Hashable {
        var partCount: Int = 0
        var byteCount: Int = 0

        static func + (a: Load, b: Load) -> Load {
            Load(partCount: a.partCount + b.partCount, byteCount: a.byteCount + b.byteCount)
        }
    }

    /// How many parts are counted, or keys placed, in one step.
    private static let stepLimit: Int = 8_192
    /// The largest count that a list in a command can encode.
    private static let keyPartLimit: Int = 0x7FFF
    /// The most bytes that encoding adds to a part's key and command.
    private static let partSizeBytes: Int = 10

    private let transaction: Transaction
    private let piecePartLimit: Int
    /// The distinct keys, with the primary first, and the load on each.
    private var keys: [KeyBytes]
    private var keyLoads: [Load] = [Load()]
    private var keyIndexes: [KeyBytes: Int]  // ordered: looked up only
    /// An index into `keys` for each part counted so far. The conditions come first.
    private var keyOfPart: [Int] = []
    /// An index into `pieces` for each key placed so far.
    private var pieceOfKey: [Int] = []
    private var pieces: [TransactionPiece] = []
    private var pieceLoads: [Load] = []
    private var lastPieces: [Route: Int] = [:]  // ordered: looked up only

    init(_ transaction: Transaction, primary: KeyBytes) {
        // A node may apply all pieces in flight in one turn of its loop, so they are small. What fits
        // into one piece needs no locks.
        let most: Int = Transaction.piecePartLimit
        piecePartLimit = transaction.partCount <= most ? most : most / 4
        (self.transaction, keys, keyIndexes) = (transaction, [primary], [primary: 0])
        keyIndexes.reserveCapacity(min(transaction.partCount, Transaction.bulkKeyLimit))
    }

    /// Takes one step. Returns whether further steps are left.
    mutating func advance(by router: some KeyOwners) -> Bool {
        for _ in 0..<TransactionCutter.stepLimit {
            guard keys.count <= Transaction.bulkKeyLimit, pieceOfKey.count < keys.count else {
                return false
            }
            if keyOfPart.count < transaction.partCount { countPart() } else { placeKey(by: router) }
        }
        return true
    }

    /// Call it after the last step. Nil if there are too many keys, or too many parts on one key.
    consuming func finish() -> [TransactionPiece]? {
        guard keys.count <= Transaction.bulkKeyLimit,
            keyLoads.allSatisfy({ $0.partCount <= TransactionCutter.keyPartLimit })
        else { return nil }
        for (part, key) in keyOfPart.enumerated() {
            let step: Int = part - transaction.conditions.count
            if step < 0 {
                pieces[pieceOfKey[key]].conditions.append(part)
            } else {
                pieces[pieceOfKey[key]].steps.append(step)
            }
        }
        for index in pieces.indices { pieces[index].sizeBytes = pieceLoads[index].byteCount }
        // The `enlist` pieces come last, so that a doomed attempt rarely leaves keys at the primary.
        for list in Transaction.lists(of: pieces.dropFirst().lazy.flatMap(\.keys)) {
            let sizeBytes: Int = list.reduce(0) { $0 + $1.bytes.count }
            pieces.append(
                TransactionPiece(
                    route: pieces[0].route, keys: list, sizeBytes: sizeBytes, isForPrimary: true))
        }
        return pieces
    }

    /// Adds the next part to the load on its key.
    private mutating func countPart() {
        let step: Int = keyOfPart.count - transaction.conditions.count
        let key: KeyBytes =
            step < 0 ? transaction.conditions[keyOfPart.count].key : transaction.steps[step].key
        let commandBytes: Int = step < 0 ? 0 : transaction.steps[step].command.count
        var index: Int = keys.count
        if let known = keyIndexes.updateValue(index, forKey: key) {
            (index, keyIndexes[key]) = (known, known)
        } else {
            keys.append(key)
            keyLoads.append(Load())
        }
        keyLoads[index].partCount += 1
        keyLoads[index].byteCount +=
            key.bytes.count + commandBytes + TransactionCutter.partSizeBytes
        keyOfPart.append(index)
    }

    /// Adds the next key to its group's last piece, or starts another piece if that one is full.
    private mutating func placeKey(by router: some KeyOwners) {
        // The counting is over. Freeing its table here keeps `finish` short.
        if pieceOfKey.isEmpty { keyIndexes.removeAll() }
        let (key, load): (KeyBytes, Load) = (keys[pieceOfKey.count], keyLoads[pieceOfKey.count])
        let route: Route = router.route(key.bytes)
        if let last = lastPieces[route], case let sum = pieceLoads[last] + load,
            sum.partCount <= piecePartLimit, sum.byteCount <= Transaction.pieceSizeBytes
        {
            pieceLoads[last] = sum
            pieces[last].keys.append(key)
            return pieceOfKey.append(last)
        }
        lastPieces[route] = pieces.count
        pieceOfKey.append(pieces.count)
        pieces.append(TransactionPiece(route: route, keys: [key]))
        pieceLoads.append(load)
    }
}
