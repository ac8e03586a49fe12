import KraftRouting

// Divides a transaction among groups, for `TransactionCoordinator`. A part is one condition or
// step, and a group's share is the parts on its keys. A bulk transaction is too large for one
// command per group, so its shares are cut into pieces. The primary is the group that decides the
// outcome of an attempt (one run of the two-phase commit).

/// A group's share of an attempt, or a piece of that share, with its progress in the protocol.
struct TransactionPiece: Hashable {
    var route: Route
    /// Indexes into the transaction's conditions. `steps` has indexes into its steps.
    var conditions: [Int] = []
    var steps: [Int] = []
    /// The piece's keys, each once. They may be left out if the transaction has only one piece.
    var keys: [KeyBytes] = []
    /// Whether the piece is an `enlist`, which tells the primary the keys of other pieces.
    var isForPrimary = false
    /// The replies to the piece's steps. Nil until the group has voted yes.
    var replies: [[UInt8]]?
    /// Whether the group may have locked the piece's keys.
    var isLocked = false
    var hasVoted = false
    /// The number of its unanswered `finish` commands, minus one. Never negative.
    var otherFinishCount: Int = 0
    /// Whether a group has refused a `finish` because its route was stale.
    var isStale: Bool = false
}

extension Transaction {
    /// The limits of a piece. They are small enough that a piece takes a few milliseconds to apply.
    /// They are below the limits of a command, because the parts on one key are never divided and
    /// may exceed them.
    private static let piecePartLimit = 2_048
    private static let pieceSizeBytes = 256 << 10
    /// The largest count that a list in a command can encode.
    private static let keyPartLimit = 0x7FFF
    /// The most bytes that encoding adds to a part's key and command.
    private static let partSizeBytes = 10

    /// Whether the transaction has to be sent in pieces.
    package var isBulk: Bool {
        allowsBulk
            && (partCount > Transaction.partLimit || sizeBytes > 2 * Transaction.pieceSizeBytes)
    }

    /// The share of each group. The first share belongs to the group that owns the key `primary`.
    func shares(primary: KeyBytes, by router: some KeyOwners) -> [TransactionPiece] {
        var shares: [TransactionPiece] = []
        func position(of key: KeyBytes) -> Int {
            let route = router.route(key.bytes)
            if let known = shares.firstIndex(where: { $0.route == route }) { return known }
            shares.append(TransactionPiece(route: route))
            return shares.count - 1
        }
        _ = position(of: primary)
        for (number, condition) in conditions.enumerated() {
            let owner = position(of: condition.key)
            shares[owner].conditions.append(number)
        }
        for (number, step) in steps.enumerated() {
            let owner = position(of: step.key)
            shares[owner].steps.append(number)
        }
        return shares
    }

    /// The shares, cut into pieces that each fit into a command. All parts on a key are in one
    /// piece. Nil if there are too many keys, or too many parts on one key.
    func pieces(primary: KeyBytes, by router: some KeyOwners) -> [TransactionPiece]? {
        typealias Load = (partCount: Int, byteCount: Int)
        // First number the distinct keys, and add up the parts and bytes on each key.
        var numbers: [KeyBytes: Int] = [primary: 0]  // ordered: looked up only
        numbers.reserveCapacity(min(partCount, Transaction.bulkKeyLimit))
        var keys: [(key: KeyBytes, load: Load)] = [(primary, (0, 0))]
        func count(_ key: KeyBytes, _ byteCount: Int) -> Int {
            var number = keys.count
            if let known = numbers.updateValue(number, forKey: key) {
                (number, numbers[key]) = (known, known)
            } else {
                keys.append((key, (0, 0)))
            }
            keys[number].load.partCount += 1
            keys[number].load.byteCount += key.bytes.count + byteCount + Transaction.partSizeBytes
            return number
        }
        let conditionKeys = conditions.map { count($0.key, 0) }
        let stepKeys = steps.map { count($0.key, $0.command.count) }
        guard keys.count <= Transaction.bulkKeyLimit,
            keys.allSatisfy({ $0.load.partCount <= Transaction.keyPartLimit })
        else { return nil }

        // Then add each key to its group's last piece, or start another piece if that one is full.
        var pieces: [TransactionPiece] = []
        var open: [Route: (pieceIndex: Int, load: Load)] = [:]  // ordered: looked up only
        let indexes = keys.map { key, load -> Int in
            let route = router.route(key.bytes)
            var last = open[route] ?? (-1, (0, 0))
            last.load = (last.load.partCount + load.partCount, last.load.byteCount + load.byteCount)
            if last.pieceIndex < 0 || last.load.partCount > Transaction.piecePartLimit
                || last.load.byteCount > Transaction.pieceSizeBytes
            {
                last = (pieces.count, load)
                pieces.append(TransactionPiece(route: route))
            }
            open[route] = last
            pieces[last.pieceIndex].keys.append(key)
            return last.pieceIndex
        }
        for (number, key) in conditionKeys.enumerated() {
            pieces[indexes[key]].conditions.append(number)
        }
        for (number, key) in stepKeys.enumerated() { pieces[indexes[key]].steps.append(number) }
        // The `enlist` pieces come last, so that a doomed attempt rarely leaves keys at the
        // primary.
        let lists = Transaction.lists(of: pieces.dropFirst().flatMap(\.keys))
        return pieces
            + lists.map { TransactionPiece(route: pieces[0].route, keys: $0, isForPrimary: true) }
    }

    /// Divides keys into lists that each fit into one command.
    static func lists(of keys: [KeyBytes]) -> [[KeyBytes]] {
        var lists: [[KeyBytes]] = []
        var room = 0
        for key in keys {
            if key.bytes.count > room || lists.last?.count == 4 * piecePartLimit {
                lists.append([])
                room = pieceSizeBytes
            }
            lists[lists.count - 1].append(key)
            room -= key.bytes.count
        }
        return lists
    }
}
