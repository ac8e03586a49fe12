/// Tells how far a run has walked each slice of its records, so that `.last` doesn't count as the whole range.
///
/// Each index of a slice remembers whether it stems from the slice's start or from its end. A record that is
/// read through such an index is the right one if the group has all keys from that bound to the record.
/// Steps alone tell a program nothing. It learns that a slice has no further record only when it compares
/// indices from both bounds and finds that they have met, and then it has seen the whole range.
struct RangeWalks: Sendable {
    /// The bound of a slice from which an index was reached.
    struct Origin: Equatable, Sendable {
        let walk: UInt8
        let isEnd: Bool
    }

    private struct Walk {
        let range: KeyInterval
        var isWhole: Bool = false
        /// The furthest records that were read from each bound.
        var fromStart: [UInt8]?
        var fromEnd: [UInt8]?
    }

    /// Further ranges count whole. Part of the format.
    private static var countLimit: Int { 256 }

    /// Each range occurs once.
    private var walks: [Walk] = []

    /// Returns the number of a slice's walk; nil if the range counts whole.
    mutating func begin(_ range: KeyInterval) -> UInt8? {
        // A run can depend on all records without any slice.
        guard range != .all else { return nil }
        if let index = walks.lastIndex(where: { $0.range == range }) { return UInt8(index) }
        guard walks.count < Self.countLimit else { return nil }
        walks.append(Walk(range: range))
        return UInt8(walks.count - 1)
    }

    mutating func noteVisit(to key: UnsafeRawBufferPointer, from origin: Origin) {
        let index = Int(origin.walk)
        guard index < walks.count, !walks[index].isWhole else { return }
        guard walks[index].range.contains(key) else { return noteWhole(origin) }
        if origin.isEnd {
            guard walks[index].fromEnd?.withUnsafeBytes({ precedes(key, $0) }) ?? true else {
                return
            }
            walks[index].fromEnd = Array(key)
        } else if walks[index].fromStart?.withUnsafeBytes({ precedes($0, key) }) ?? true {
            walks[index].fromStart = Array(key)
        }
    }

    mutating func noteWhole(_ origin: Origin) {
        if Int(origin.walk) < walks.count { walks[Int(origin.walk)].isWhole = true }
    }

    /// The keys of a range on which the run may depend. These are all, unless it has read some records.
    func seenKeys(of range: KeyInterval) -> [KeyInterval] {
        guard let walk = walks.first(where: { $0.range == range }), !walk.isWhole else {
            return [range]
        }
        let front: KeyInterval? = walk.fromStart.map {
            KeyInterval(start: range.start, end: $0 + [0])
        }
        let back: KeyInterval? = walk.fromEnd.map { KeyInterval(start: $0, end: range.end) }
        return front == nil && back == nil ? [range] : [front, back].compactMap { $0 }
    }

    /// Notes a comparison of two indices with different origins, unless a group with more records in the
    /// range would get the same result. That leaves out the checks of bounds, which differ between builds.
    ///
    /// - Parameter tellsEquality: Whether the result would differ if equal indices were a step apart.
    static func noteComparison(
        _ a: (location: RecordLocation, origin: Origin?),
        _ b: (location: RecordLocation, origin: Origin?), tellsEquality: Bool
    ) {
        if let origin = a.origin, origin.walk == b.origin?.walk {
            let gap: Int = (b.location.path - a.location.path) * (origin.isEnd ? -1 : 1)
            if gap > 0 || gap == 0 && !tellsEquality { return }
        }
        guard let recorder = FootprintRecorder.current else { return }
        if let origin = a.origin { recorder.pointee.footprint?.walks.noteWhole(origin) }
        if let origin = b.origin { recorder.pointee.footprint?.walks.noteWhole(origin) }
    }
}

extension FootprintRecorder {
    /// Call this after the range was noted. Only calls outside of partitions are judged by their walks.
    mutating func beginWalk(of range: KeyInterval) -> UInt8? {
        hasPartition ? nil : footprint?.walks.begin(range)
    }
}
