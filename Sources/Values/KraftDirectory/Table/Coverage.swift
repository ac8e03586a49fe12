import KraftRouting

/// Operations on sets of keys that the directory needs, mainly to check that a keyspace's groups
/// own each key exactly once.
///
/// A `KeyPart` is a set of intervals of positions (keys, or their hashes). Its `borders` alternate
/// between the start and the end of an interval, and its `placement` says how keys map to
/// positions.
extension KeyPart {
    /// The union of disjoint parts. Nil if two parts overlap, or if a part has another placement.
    ///
    /// Takes n log n steps for n intervals, however many parts there are.
    static func joined(_ parts: [KeyPart], _ placement: Placement) -> KeyPart? {
        var intervals: [(start: [UInt8], end: [UInt8]?)] = []
        for part in parts {
            guard part.placement == placement else { return nil }
            for index in stride(from: 0, to: part.borders.count, by: 2) {
                let end = index + 1 < part.borders.count ? part.borders[index + 1] : nil
                intervals.append((part.borders[index], end))
            }
        }
        intervals.sort { $0.start.lexicographicallyPrecedes($1.start) }
        var borders: [[UInt8]] = []
        for interval in intervals {
            // The previous interval has no end, so this interval overlaps it.
            if borders.count % 2 == 1 { return nil }
            if let last = borders.last {
                if interval.start.lexicographicallyPrecedes(last) { return nil }
                if interval.start == last {
                    borders.removeLast()
                } else {
                    borders.append(interval.start)
                }
            } else {
                borders.append(interval.start)
            }
            if let end = interval.end { borders.append(end) }
        }
        return KeyPart(placement, borders: borders)
    }

    /// The keys that begin with these bytes. Nil if the prefix is too long for a border.
    package init?(prefix: [UInt8]) {
        var end = prefix.lastIndex { $0 != 0xFF }.map { Array(prefix[...$0]) }
        if let last = end?.indices.last { end?[last] += 1 }
        self.init(.key, from: prefix, to: end)
    }

    /// The part that holds only this part's first position; nil if this part is empty.
    var firstPosition: KeyPart? {
        guard let start = borders.first else { return nil }
        let number = start.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let next = placement == .key ? start + [0] : KeyPart.position(of: number &+ 1)
        return KeyPart(placement, from: start, to: next)
    }

    /// The positions at which the part's intervals begin.
    var starts: [[UInt8]] { stride(from: 0, to: borders.count, by: 2).map { borders[$0] } }
}
