/// The keys and ranges that one run of a program's code has touched. `KeyRule` judges it.
package struct Footprint: Sendable {
    /// What a run has done with a key.
    package struct Use: OptionSet, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// It was looked up, assigned or deleted while it had no record, or not knowing of one.
        package static var named: Use { Use(rawValue: 1) }
        /// The same while it had a record.
        static var found: Use { Use(rawValue: 2) }
        /// Its record is gone after the run.
        static var deleted: Use { Use(rawValue: 4) }
        /// It has another record after the run.
        static var stored: Use { Use(rawValue: 8) }
        /// `nextDeadline` looks at it in every group, so the program expects that it may be elsewhere.
        static var probed: Use { Use(rawValue: 16) }
    }

    /// Ascending and distinct after `compact`. The call's own key may be left out.
    private(set) var keys: [(key: [UInt8], use: Use)] = []
    private(set) var ranges: [KeyInterval] = []
    /// Ranges that matter only to locks, such as all keys for a `count`.
    private var counted: [KeyInterval] = []
    /// Whether the call itself depends on all records that it sees, as with a `count`.
    private(set) var hasCounted: Bool = false
    /// The index of the range that was last walked.
    private var currentRange: Int = 0
    /// Repeats are dropped at this many keys and ranges, so a loop over few keys needs little memory.
    private var compactionCount: Int = 256
    /// A record that the run has asked for in vain. See `UnreadableRecords`.
    var unreadableKey: [UInt8]?
    /// A record that the run has read, and must not have. See `OverdueRecords`.
    var overdue: OverdueRecords.Found?
    var loans: ObjectLoans?
    /// Empty for a call in a partition.
    var walks = RangeWalks()

    package init() {}

    package mutating func note(_ key: UnsafeRawBufferPointer, _ use: Use = .named) {
        if keys.last?.key.withUnsafeBytes({ isSame($0, key) }) == true {
            return keys[keys.count - 1].use.formUnion(use)
        }
        keys.append((Array(key), use))
        if keys.count + ranges.count > compactionCount { compact() }
    }

    package mutating func note(_ range: KeyInterval) {
        guard !range.isEmpty, ranges.last != range else { return }
        currentRange = ranges.count
        ranges.append(range)
        if keys.count + ranges.count > compactionCount { compact() }
    }

    /// Notes a record that was reached by an index. One outside all slices could be any record that the
    /// run sees.
    mutating func noteVisit(
        to key: UnsafeRawBufferPointer, within seen: @autoclosure () -> KeyInterval
    ) {
        guard currentRange >= ranges.count || !ranges[currentRange].contains(key) else { return }
        guard let index = ranges.firstIndex(where: { $0.contains(key) }) else {
            return note(seen())
        }
        currentRange = index
    }

    /// Notes that the run depends on all records that it sees, but has reached none of them in this way.
    mutating func noteCount(of seen: KeyInterval) {
        counted = [seen]
        hasCounted = true
    }

    /// Marks what `nextDeadline` touches too.
    mutating func noteProbes(_ probes: Footprint) {
        for (key, _) in probes.keys { keys.append((key, .probed)) }
    }

    /// Frees the ranges that `nextDeadline` walks from borders and links.
    mutating func excuseRanges(of probes: Footprint) {
        counted += ranges.filter(probes.ranges.contains)
        ranges.removeAll(where: probes.ranges.contains)
        if probes.hasCounted { hasCounted = false }
    }

    mutating func compact() {
        if keys.count > 1 {
            keys = keys.sorted { precedes($0.key, $1.key) }.reduce(into: []) { merged, next in
                guard merged.last?.key == next.key else { return merged.append(next) }
                merged[merged.count - 1].use.formUnion(next.use)
            }
        }
        if ranges.count > 1 {
            var seen: Set<KeyInterval> = []  // ordered: only for look-ups
            ranges.removeAll { !seen.insert($0).inserted }
            ranges.sort { precedes($0.start, $1.start) }
        }
        compactionCount = 2 * (keys.count + ranges.count) + 256
    }

    /// All that the run has touched.
    package func keySet(with ownKey: [UInt8]?) -> KeySet {
        let named: [[UInt8]] = keys.filter { $0.use != .probed }.map(\.key)
        let single: [KeyInterval] = (named + [ownKey].compactMap { $0 }).map(KeyInterval.init(key:))
        return KeySet(ranges + counted + single)
    }
}

extension KeyInterval {
    package static var all: KeyInterval { KeyInterval(start: [], end: nil) }
}
