/// The records of a `RecordTable` that expire, as a binary heap ordered by time. It tells the table
/// which record to remove next.
///
/// If a record's expiry changes, its old entry stays until it reaches the front or `keep` removes
/// it.
struct ExpiryQueue: Sendable {
    struct Entry: Hashable, Sendable {
        /// The `rawValue` of the record's expiry.
        var time: UInt64
        /// Orders keys that expire at the same time by a hash of the key. The record's number can't
        /// be used, because it differs between replicas.
        var tie: UInt32
        var record: UInt32

        @inline(__always)
        fileprivate static func < (a: Entry, b: Entry) -> Bool {
            a.time != b.time ? a.time < b.time : a.tie < b.tie
        }
    }

    /// The heap may have twice as many entries as there are expiring records, plus this number.
    /// Beyond that, the table calls `keep`.
    static let room = 64

    private var heap: [Entry] = []

    var first: Entry? { heap.first }
    var count: Int { heap.count }

    mutating func add(_ entry: Entry) {
        var index = heap.count
        heap.append(entry)
        while index > 0, entry < heap[(index - 1) / 2] {
            heap[index] = heap[(index - 1) / 2]
            index = (index - 1) / 2
        }
        heap[index] = entry
    }

    mutating func removeFirst() {
        guard let last = heap.popLast(), !heap.isEmpty else { return }
        var index = 0
        while true {
            var child = 2 * index + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1] < heap[child] { child += 1 }
            guard heap[child] < last else { break }
            heap[index] = heap[child]
            index = child
        }
        heap[index] = last
    }

    /// Removes outdated entries and duplicates.
    mutating func keep(where isCurrent: (Entry) -> Bool) {
        // A sorted array is a heap.
        let sorted = heap.filter(isCurrent)
            .sorted { ($0.time, $0.tie, $0.record) < ($1.time, $1.tie, $1.record) }
        heap.removeAll()
        for entry in sorted where entry != heap.last { heap.append(entry) }
    }
}
