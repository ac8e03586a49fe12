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
    /// The approximate size of its command. Only known in a bulk transaction.
    var sizeBytes: Int = 0
    /// Whether the piece is an `enlist`, which tells the primary the keys of other pieces.
    var isForPrimary = false
    /// The replies to the piece's steps. Nil until the group has voted yes.
    var replies: [[UInt8]]?
    /// Whether the group may have locked the piece's keys.
    var isLocked = false
    var hasVoted = false
    /// In which of the coordinator's rounds the group was last asked for its vote.
    var round: Int = 0
    /// Whether the group has voted no for good.
    var isRefused: Bool = false
    /// The number of its unanswered `finish` commands, minus one. Never negative.
    var otherFinishCount: Int = 0
    /// Whether a group has refused a `finish` because its route was stale.
    var isStale: Bool = false
}

extension Transaction {
    /// The limits of a piece. They are small enough that a piece takes a few milliseconds to apply.
    /// They are below the limits of a command, because the parts on one key are never divided and
    /// may exceed them. If several pieces are needed, `TransactionCutter` puts fewer parts into each.
    static let piecePartLimit = 2_048
    static let pieceSizeBytes = 256 << 10

    /// Most shares have one of the first steps and no other, and then need no array of their own.
    private static let loneSteps: [[Int]] = (0..<8).map { [$0] }

    /// Whether the transaction has to be sent in pieces.
    package var isBulk: Bool {
        allowsBulk
            && (partCount > wholePartLimit || sizeBytes > 2 * Transaction.pieceSizeBytes)
    }

    /// The share of each group. The first share belongs to the group that owns the key `primary`.
    func shares(primary: KeyBytes, by router: some KeyOwners) -> [TransactionPiece] {
        var shares: [TransactionPiece] = []
        shares.reserveCapacity(3)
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
            if shares[owner].steps.isEmpty, number < Self.loneSteps.count {
                shares[owner].steps = Self.loneSteps[number]
            } else {
                shares[owner].steps.append(number)
            }
        }
        return shares
    }

    /// Divides keys into lists that each fit into one command.
    static func lists(of keys: some Sequence<KeyBytes>) -> [[KeyBytes]] {
        var lists: [[KeyBytes]] = []
        var room = 0
        for key in keys {
            if key.bytes.count > room || lists[lists.count - 1].count == 4 * piecePartLimit {
                lists.append([])
                room = pieceSizeBytes
            }
            lists[lists.count - 1].append(key)
            room -= key.bytes.count
        }
        return lists
    }
}
