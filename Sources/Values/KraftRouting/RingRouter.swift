/// A group on the ring of a consistent-hash router.
///
/// <!-- snippet: let first, second: GroupName -->
/// ```swift
/// let router = try Router.consistentHash(groups: [RingGroup(first), RingGroup(second, weight: 2)])
/// ```
public struct RingGroup: Hashable, Sendable {
    /// The group's name, which determines its places on the ring.
    public let name: GroupName
    /// The group gets `weight * virtualNodes` points on the ring. From 1 to `RoutingLimits.weight`.
    public let weight: Int

    /// Puts a group on the ring. A higher weight gives it more of the keys.
    public init(_ name: GroupName, weight: Int = 1) {
        self.name = name
        self.weight = weight
    }
}

/// The input from which a consistent-hash router builds its table. `weights` is parallel to the
/// router's `owners`.
struct Ring: Sendable {
    var virtualNodes: Int
    var weights: [Int]

    /// The ring's points as intervals of the 64-bit positions.
    func table(owners: [Router.Owner]) throws(RoutingError) -> IntervalTable {
        var points: [(position: UInt64, owner: UInt32)] = []
        points.reserveCapacity(try pointCount())
        for index in owners.indices {
            var name = owners[index].group.string
            name.withUTF8 { name in
                for number in 1...(weights[index] * virtualNodes) {
                    let position = keyHash(UnsafeRawBufferPointer(name), seed: UInt64(number))
                    points.append((position, UInt32(index)))
                }
            }
        }
        points.sort { ($0.position, $0.owner) < ($1.position, $1.owner) }

        // The ring is closed: positions before the first point belong to the last one.
        var table = IntervalTable(reserving: points.count + 1)
        var previous: UInt64?
        if let first = points.first, let last = points.last, first.position > 0 {
            try table.append(start: 0, owner: last.owner)
        }
        for point in points where point.position != previous {
            try table.append(start: point.position, owner: point.owner)
            previous = point.position
        }
        return table
    }

    /// The number of points of all groups together, checked against the limits.
    private func pointCount() throws(RoutingError) -> Int {
        guard (1...RoutingLimits.virtualNodes).contains(virtualNodes) else {
            throw RoutingError(
                .outOfBounds,
                "\(virtualNodes) virtual nodes; 1 to \(RoutingLimits.virtualNodes)")
        }
        var count = 0
        for weight in weights {
            guard (1...RoutingLimits.weight).contains(weight) else {
                throw RoutingError(
                    .outOfBounds, "a weight of \(weight); 1 to \(RoutingLimits.weight)")
            }
            count += weight * virtualNodes
            guard count < RoutingLimits.intervals else {
                throw RoutingError(
                    .outOfBounds, "the ring has over \(RoutingLimits.intervals) points")
            }
        }
        return count
    }
}

extension Router {
    /// Consistent hashing. A key belongs to the last point of the ring at or before its position,
    /// `keyHash(key)`. Before the first point, it belongs to the last one.
    ///
    /// A group has `weight * virtualNodes` points. Point i, counted from 1, is the XXH64 of the
    /// group name's UTF-8 bytes with seed i. (For names under 32 bytes, XXH64 is a bijection of the
    /// seed, so no two points of such a group coincide.) If points of several groups coincide, the
    /// first group by name gets the position. The order of `groups` doesn't matter.
    ///
    /// A group's share of the ring has a relative standard deviation of about 1 / sqrt(virtual
    /// nodes): 8 % for 150.
    /// - Parameter groups: 1 to `RoutingLimits.groups`, all distinct.
    /// - Parameter virtualNodes: 1 to `RoutingLimits.virtualNodes`; the total number of points must
    ///   be below `RoutingLimits.intervals`.
    /// - Parameter hashing: whether keys with the same tag, as in `user/{17}/name`, are together.
    /// - Throws: `noGroup`, `duplicate`, `outOfBounds`.
    public static func consistentHash(
        groups: [RingGroup], virtualNodes: Int = 150, version: Epoch = .first, hashing: KeyHashing
    ) throws(RoutingError) -> Router {
        let owners = try owners(distinct: groups.map(\.name))
        let weights = groups.sorted { $0.name < $1.name }.map(\.weight)
        let ring = Ring(virtualNodes: virtualNodes, weights: weights)
        return try Router(
            owners: owners, version: version, rule: .consistentHash(ring),
            table: ring.table(owners: owners), hashing: hashing)
    }

    /// The next version, with one more group on the ring. Keys move only to the new group, in
    /// proportion to its share of the points. Groups that lose a part of the ring rise to their
    /// next epoch; the new group starts at the first.
    /// - Throws: `wrongKind` unless this is a consistent-hash router whose groups haven't been
    ///   split, `duplicate`, `outOfBounds`.
    public func adding(_ group: RingGroup) throws(RoutingError) -> Router {
        var ring = try self.ring(for: "adding a group")
        let position = Router.position(of: group.name, in: owners)
        guard !position.found else {
            throw RoutingError(.duplicate, "group \(group.name) is already on the ring")
        }
        try RoutingLimits.check(groupCount: owners.count + 1)
        var owners = self.owners
        owners.insert(Owner(group: group.name), at: position.index)
        ring.weights.insert(group.weight, at: position.index)
        let table = try ring.table(owners: owners)
        let position32 = UInt32(position.index)
        let changed = table.changedOwners(since: self.table, ownerCount: owners.count) { old in
            old < position32 ? old : old + 1
        }
        for index in owners.indices where changed[index] && index != position.index {
            owners[index].epoch = owners[index].epoch.next
        }
        return try next(owners: owners, rule: .consistentHash(ring), table: table)
    }

    /// The next version, without one group of the ring. Only its keys move. Groups that take over
    /// a part of it rise to their next epoch.
    /// - Throws: `wrongKind` unless this is a consistent-hash router whose groups haven't been
    ///   split, `unknownGroup`, `noGroup` when it was the last one.
    public func removing(_ group: GroupName) throws(RoutingError) -> Router {
        var ring = try self.ring(for: "removing a group")
        guard let position = listedIndex(of: group) else {
            throw RoutingError(.unknownGroup, "\(group) isn't a group of this router")
        }
        try RoutingLimits.check(groupCount: owners.count - 1)
        var owners = self.owners
        owners.remove(at: position)
        ring.weights.remove(at: position)
        let table = try ring.table(owners: owners)
        let position32 = UInt32(position)
        let changed = table.changedOwners(since: self.table, ownerCount: owners.count) { old in
            old == position32 ? nil : old < position32 ? old : old - 1
        }
        for index in owners.indices where changed[index] {
            owners[index].epoch = owners[index].epoch.next
        }
        return try next(owners: owners, rule: .consistentHash(ring), table: table)
    }

    private func ring(for change: String) throws(RoutingError) -> Ring {
        guard case .consistentHash(let ring) = rule else {
            throw RoutingError(.wrongKind, "\(change) needs a consistent-hash router")
        }
        guard let ring else {
            throw RoutingError(
                .wrongKind, "\(change) needs a ring whose groups haven't been split")
        }
        return ring
    }
}
