import KraftMachines
import RaftCore

/// A range scan across groups. Each group returns its keys in sorted pages (`KeyPageRequest`), and
/// the scan merges them into one byte order. It does no I/O.
///
/// Until `isOver`, the owner performs `requests`, passes each reply to `take`, and calls `advance`.
/// The memory used is at most twice that of the result: once for the result, and once for the
/// pages.
package struct KeyScan: Sendable {
    package struct Item: Sendable, Equatable {
        package var key: [UInt8]
        package var value: [UInt8]
        package var version: LogIndex
    }

    /// The result ends early if its keys and values would exceed this size.
    package static let sizeLimitBytes = 4 << 20

    /// What is known about a group's keys.
    private struct Part {
        /// Items that haven't been used yet, in reverse order.
        var items: [Item] = []
        /// The key at which the group continues after them. Nil if it has no more.
        var next: [UInt8]?
        var hasAnswered = false

        var head: [UInt8]? { items.last?.key ?? next }
    }

    private let end: [UInt8]?
    private let limit: Int
    private var parts: [Part]

    package private(set) var items: [Item] = []
    private var sizeBytes = 0
    package private(set) var isOver = false
    /// The key at which the next scan should continue. Nil if there is none in the range.
    package private(set) var next: [UInt8]?

    /// - `start`: the first key that the result may contain.
    /// - `end`: the first key after the range; nil for all keys from `start` on.
    package init(start: [UInt8], end: [UInt8]?, limit: Int, groupCount: Int) {
        (self.end, self.limit) = (end, limit)
        parts = Array(repeating: Part(next: start), count: groupCount)
        if let end, !start.lexicographicallyPrecedes(end) { isOver = true }
    }

    /// The first key after all keys that begin with a prefix. Nil if there is none.
    package static func end(ofPrefix prefix: [UInt8]) -> [UInt8]? {
        guard let last = prefix.lastIndex(where: { $0 != 0xFF }) else { return nil }
        return prefix[..<last] + [prefix[last] + 1]
    }

    /// The pages that are needed to continue, each with the number of its group.
    package var requests: [(group: Int, page: KeyPageRequest)] {
        guard !isOver, let first = smallestHead() else { return [] }
        let missing = limit - items.count
        return parts.indices.compactMap { group in
            guard parts[group].items.isEmpty, let next = parts[group].next, next == first else {
                return nil
            }
            // The size limit is above the longest value, so such a page always makes progress.
            var page = KeyPageRequest(
                start: next, end: end, limit: missing, sizeLimitBytes: KeyScan.sizeLimitBytes)
            if !parts[group].hasAnswered {
                // The first round asks all groups. If keys are hashed, the groups' shares are about
                // equal, so ask each for a little more than its share.
                page.limit = min(missing, missing / parts.count * 5 / 4 + 8)
                page.sizeLimitBytes /= parts.count
            }
            return (group, page)
        }
    }

    /// Accepts the page of a group that was requested.
    package mutating func take(
        _ page: UnsafeRawBufferPointer, from group: Int
    ) throws(ByteReader.Malformed) {
        var reader = ByteReader(page)
        var found: [Item] = []
        var next: [UInt8]?
        loop: while true {
            switch try KeyPagePart(from: &reader) {
            case .item(let item): found.append(item)
            case .end: break loop
            case .next(let key):
                next = key
                break loop
            case .sorting: return
            }
        }
        found.reverse()
        parts[group] = Part(items: found, next: next, hasAnswered: true)
    }

    /// Adds as much to the result as the pages allow. Call this when all requests have their
    /// replies.
    package mutating func advance() {
        guard !isOver else { return }
        while items.count < limit, let group = smallestPart() {
            // The group has the smallest next key, but its value hasn't arrived yet.
            guard let item = parts[group].items.last else { return }
            let size = item.key.count + item.value.count
            guard items.isEmpty || sizeBytes + size <= KeyScan.sizeLimitBytes else { break }
            parts[group].items.removeLast()
            items.append(item)
            sizeBytes += size
        }
        isOver = true
        next = smallestHead()
        parts = []
    }

    private func smallestHead() -> [UInt8]? { smallestPart().flatMap { parts[$0].head } }

    /// The group with the next key.
    private func smallestPart() -> Int? {
        var found: (group: Int, key: [UInt8])?
        for group in parts.indices {
            guard let key = parts[group].head else { continue }
            if let found, !key.lexicographicallyPrecedes(found.key) { continue }
            found = (group, key)
        }
        return found?.group
    }
}
