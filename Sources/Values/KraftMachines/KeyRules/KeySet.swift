import KraftRouting

/// Keys and ranges of keys in byte order, whatever the router: what a call waits for.
package struct KeySet: Equatable, Codable, Sendable {
    /// The size to which `coarsened` shrinks a set. Part of the format.
    private static var sizeLimitBytes: Int { 32 << 10 }

    /// Where the set begins, ends, begins again and so on. The last interval may have no end.
    private var borders: [[UInt8]] = []

    package init(_ intervals: [KeyInterval]) {
        for interval in intervals.sorted(by: { precedes($0.start, $1.start) }) {
            if let last = borders.last, !precedes(last, interval.start) {
                guard interval.end.map({ precedes(last, $0) }) ?? true else { continue }
                borders.removeLast()
            } else {
                borders.append(interval.start)
            }
            guard let end = interval.end else { return }
            borders.append(end)
        }
    }

    init(keys: [[UInt8]]) { self.init(keys.map(KeyInterval.init(key:))) }

    /// Whether each key begins with one of these prefixes.
    func lies(within prefixes: [[UInt8]]) -> Bool {
        KeySet(prefixes.map { KeyInterval(prefix: $0) }).covers(self)
    }

    var isEmpty: Bool { borders.isEmpty }

    package var intervals: [KeyInterval] {
        stride(from: 0, to: borders.count, by: 2).map {
            KeyInterval(start: borders[$0], end: borders.dropFirst($0 + 1).first)
        }
    }

    package func contains(_ key: [UInt8]) -> Bool { !countOfBorders(upTo: key).isMultiple(of: 2) }

    func covers(_ other: KeySet) -> Bool { KeySet(intervals + other.intervals) == self }

    package func overlaps(_ other: KeySet) -> Bool {
        other.intervals.contains { interval in
            let count: Int = countOfBorders(upTo: interval.start)
            guard count.isMultiple(of: 2) else { return true }
            return count < borders.count
                && interval.end.map { precedes(borders[count], $0) } ?? true
        }
    }

    private func countOfBorders(upTo key: [UInt8]) -> Int {
        countOfLeading(borders.count) { !precedes(key, borders[$0]) }
    }

    /// A superset that is small enough to be stored. It closes every other gap until it fits.
    package var coarsened: KeySet {
        var set: KeySet = self
        while set.borders.reduce(0, { $0 + $1.count + 8 }) > KeySet.sizeLimitBytes {
            let count: Int = set.borders.count
            guard count > 2 else { return KeySet([.all]) }
            set.borders = set.borders.enumerated().filter { index, _ in
                index % 4 == 0 || index % 4 == 3 || index % 4 == 1 && index == count - 1
            }.map(\.element)
        }
        return set
    }
}
