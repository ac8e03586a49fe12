/// A group's own statement of the keys that it owns at an epoch. Groups split and merge by
/// themselves, and routers catch up by learning their claims, much as a TiKV client updates its
/// region cache.
public struct Claim: Hashable, Sendable {
    /// The group that owns the keys.
    public var group: GroupName
    /// The group's epoch when it owned them. A claim with a higher epoch is more recent.
    public var epoch: Epoch
    /// The keys that the group owns.
    public var part: KeyPart

    /// States that a group owns these keys at this epoch.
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
        // An unknown group starts without keys. It gets its keys and its epoch below.
        var added: [Owner] = []
        for group in newClaims.map(\.group).sorted()
        where added.last?.group != group && !Router.position(of: group, in: owners).found {
            added.append(Owner(group: group, epoch: Epoch(0)))
        }
        if !added.isEmpty { owners = (owners + added).sorted { $0.group < $1.group } }
        try RoutingLimits.check(groupCount: owners.count)
        var pieces = (0..<self.table.count).map { index in
            let owner = self.owners[Int(self.table.owners[index])]
            return Piece(
                start: start(at: index),
                owner: owner.epoch == Router.nobody
                    ? nil : Router.position(of: owner.group, in: owners).index)
        }
        pieces = Router.cutting(pieces, at: newClaims.flatMap(\.part.borders))
        // For each owner, all pieces that it has, and some that it has lost since.
        var held = [[Int]](repeating: [], count: owners.count)
        for index in pieces.indices {
            if let owner = pieces[index].owner { held[owner].append(index) }
        }
        for claim in newClaims {
            let owner = Router.position(of: claim.group, in: owners).index
            for index in held[owner] where pieces[index].owner == owner {
                pieces[index].owner = nil
            }
            let borders: [Int] =
                claim.part.borders.map { border in
                    countOfLeading(pieces.count) { KeyOrder.precedes(pieces[$0].start, border) }
                } + [pieces.count]
            // A claim takes keys only from groups at a lower epoch. Any other owner's claim is at
            // least as recent.
            held[owner] = stride(from: 1, to: borders.count, by: 2).flatMap {
                borders[$0 - 1]..<borders[$0]
            }
            .filter { pieces[$0].owner.map { owners[$0].epoch < claim.epoch } ?? true }
            for index in held[owner] { pieces[index].owner = owner }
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
        return try next(owners: owners, pieces: pieces)
    }

    /// Returns the next version, without those of `groups` that have no keys. Nil if nothing changes.
    ///
    /// A dropped group is like one that the router has never heard of. Its next claim adds it again, and
    /// takes no keys from a later owner, whose epoch is higher.
    package func dropping(
        _ groups: Set<GroupName>  // ordered: looked up only
    ) throws(RoutingError) -> Router? {
        guard placement != nil else { return nil }
        // ordered: looked up only
        let dropped: Set<GroupName> = groups.subtracting(holders.map { owners[$0].group })
        var kept: [Owner] = []
        var newIndexes: [Int] = []
        for owner in owners {
            newIndexes.append(kept.count)
            if !dropped.contains(owner.group) { kept.append(owner) }
        }
        let pieces: [Piece] = (0..<table.count).map { index in
            Piece(start: start(at: index), owner: newIndexes[Int(table.owners[index])])
        }
        return try next(owners: kept, pieces: pieces)
    }

    /// The next version; nil if it would equal this one. Each piece must have an owner.
    private func next(owners: [Owner], pieces: [Piece]) throws(RoutingError) -> Router? {
        let isByKey: Bool = placement == .key
        var table = IntervalTable(reserving: pieces.count)
        for piece in pieces {
            if isByKey {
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

    /// The same owners, with a piece that starts at each of the borders.
    private static func cutting(_ pieces: [Piece], at borders: [[UInt8]]) -> [Piece] {
        var result: [Piece] = []
        var rest: ArraySlice<Piece> = pieces[...]
        // The first piece starts at the lowest position, so no border precedes it.
        for border in borders.sorted(by: { KeyOrder.precedes($0, $1) }) {
            while let piece = rest.first, !KeyOrder.precedes(border, piece.start) {
                result.append(rest.removeFirst())
            }
            if result.last?.start != border {
                result.append(Piece(start: border, owner: result.last?.owner))
            }
        }
        return result + rest
    }
}
