/// A group's own statement of the keys that it owns at an epoch. Groups split and merge by
/// themselves, and routers catch up by learning their claims, much as a TiKV client updates its
/// region cache.
public struct Claim: Hashable, Sendable {
    public var group: GroupName
    public var epoch: Epoch
    public var part: KeyPart

    public init(group: GroupName, epoch: Epoch, part: KeyPart) {
        (self.group, self.epoch, self.part) = (group, epoch, part)
    }
}

extension Router {
    /// Returns the next version of the router, updated with the claims that are newer than its
    /// epochs. Unknown groups are added. Nil if nothing changes.
    ///
    /// A group accepts any request that has its current epoch, so the table must not route keys to
    /// a group that has lost them. Until their next owner's claim arrives, such keys have a route
    /// with epoch 0, which groups that track their keys refuse. The same goes for keys in transit
    /// between groups.
    ///
    /// - Throws: `outOfBounds` for a table beyond its limits.
    public func learning(_ claims: [Claim]) throws(RoutingError) -> Router? {
        guard let placement else { return nil }
        let newClaims = claims.filter { claim in
            claim.part.placement == placement
                && epoch(of: claim.group).map { $0 < claim.epoch } ?? true
        }.sorted { ($0.epoch, $0.group) < ($1.epoch, $1.group) }
        guard !newClaims.isEmpty else { return nil }
        var owners = self.owners.filter { $0.epoch != Router.nobody }
        for claim in newClaims {
            let position = Router.position(of: claim.group, in: owners)
            // An unknown group starts without keys. It gets its keys and its epoch below.
            if !position.found {
                owners.insert(Owner(group: claim.group, epoch: Epoch(0)), at: position.index)
            }
        }
        try RoutingLimits.check(groupCount: owners.count)
        var pieces = (0..<self.table.count).map { index in
            let owner = self.owners[Int(self.table.owners[index])]
            return Piece(
                start: start(at: index),
                owner: owner.epoch == Router.nobody
                    ? nil : Router.position(of: owner.group, in: owners).index)
        }
        for claim in newClaims {
            let owner = Router.position(of: claim.group, in: owners).index
            // A claim takes keys only from groups at a lower epoch. Any other owner's claim is at
            // least as recent.
            pieces = Router.giving(claim.part, to: owner, pieces) {
                owners[$0].epoch < claim.epoch
            }
            if let held = Router.part(of: owner, pieces, placement) {
                pieces = Router.giving(held.subtracting(claim.part), to: nil, pieces) {
                    $0 == owner
                }
            }
            owners[owner].epoch = claim.epoch
        }
        if pieces.contains(where: { $0.owner == nil }) {
            // Unowned keys go to a second entry of some group, with epoch 0. It follows the group's
            // real entry, so lookups by name still find the real one.
            let position = Router.position(of: newClaims[0].group, in: owners).index + 1
            owners.insert(Owner(group: newClaims[0].group, epoch: Router.nobody), at: position)
            for index in pieces.indices {
                pieces[index].owner =
                    pieces[index].owner.map { $0 < position ? $0 : $0 + 1 } ?? position
            }
        }
        var table = IntervalTable(reserving: pieces.count)
        for piece in pieces {
            if placement == .key {
                try table.append(start: piece.start, owner: UInt32(piece.owner ?? 0))
            } else {
                let number = piece.start.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
                try table.append(start: number, owner: UInt32(piece.owner ?? 0))
            }
        }
        guard owners != self.owners || table != self.table else { return nil }
        return try next(owners: owners, rule: table == self.table ? rule : divided, table: table)
    }

    /// The epoch of keys that nobody serves.
    static let nobody = Epoch(0)

    /// The rule for a table that isn't made from the ring or the prefixes any more.
    private var divided: Rule {
        switch rule {
        case .consistentHash: .consistentHash(nil)
        case .prefix: .prefix(nil)
        case .hash, .range, .custom, .function: rule
        }
    }

    /// The positions from `start` to the next piece.
    private struct Piece {
        var start: [UInt8]
        /// An index into the owners; nil if no group owns these positions.
        var owner: Int?
    }

    /// Gives the positions in `part` to `owner`, except where `mayLose` is false for the old owner.
    private static func giving(
        _ part: KeyPart, to owner: Int?, _ pieces: [Piece], mayLose: (Int) -> Bool
    ) -> [Piece] {
        var result: [Piece] = []
        result.reserveCapacity(pieces.count + part.borders.count)
        var (piece, border) = (0, 0)
        // Merges the starts of the pieces with the part's borders, in order. The first piece starts
        // at the lowest position, so `piece - 1` is always valid below.
        while piece < pieces.count || border < part.borders.count {
            let start: [UInt8]
            if piece == pieces.count {
                start = part.borders[border]
            } else if border == part.borders.count {
                start = pieces[piece].start
            } else {
                let isBorder = KeyOrder.precedes(part.borders[border], pieces[piece].start)
                start = isBorder ? part.borders[border] : pieces[piece].start
            }
            if piece < pieces.count, pieces[piece].start == start { piece += 1 }
            if border < part.borders.count, part.borders[border] == start { border += 1 }
            let old = pieces[piece - 1].owner
            let isGiven = border % 2 == 1 && (old.map(mayLose) ?? true)
            result.append(Piece(start: start, owner: isGiven ? owner : old))
        }
        return result
    }

    private static func part(
        of owner: Int, _ pieces: [Piece], _ placement: KeyPart.Placement
    ) -> KeyPart? {
        var borders: [[UInt8]] = []
        for piece in pieces where (piece.owner == owner) == (borders.count % 2 == 0) {
            borders.append(piece.start)
        }
        return KeyPart(placement, borders: borders)
    }
}
