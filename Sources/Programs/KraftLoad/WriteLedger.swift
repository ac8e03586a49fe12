/// How many writes had which end.
package struct WriteTally: Sendable, Equatable {
    package var acknowledged = 0
    package var refused = 0
    /// Under way, or may take effect or not.
    package var open = 0

    package static func + (one: WriteTally, other: WriteTally) -> WriteTally {
        WriteTally(
            acknowledged: one.acknowledged + other.acknowledged,
            refused: one.refused + other.refused, open: one.open + other.open)
    }
}

/// What one writer wrote, and what its keys may hold.
///
/// The writes go to a fixed number of keys in turn, so the ledger doesn't grow with them. Half of the keys
/// hold values, and a write sets one to the write's number. The others are counters: a write adds one and
/// answers the sum, which shows whether all earlier ones were kept.
///
/// A write without an answer, or whose outcome is unknown, stays open for ever: it may still take effect
/// at any time, so both outcomes are correct.
package struct WriteLedger: Sendable {
    package enum Verdict: Sendable, Equatable {
        case right
        /// An acknowledged write is missing.
        case lost
        /// The value was never written, or a write was applied twice.
        case wrong
    }

    /// A writer with more open writes has to stop.
    private static let openLimit = 100_000

    /// The keys' names are a number behind this.
    package let prefix: String
    /// The first keys hold values, the others are counters.
    private let valueCount: Int
    /// By key: the number of the last acknowledged write, or how many were acknowledged.
    private var acknowledged: [Int]
    /// By key: the numbers of the writes that stay open.
    private var open: [Int: [Int]] = [:]
    /// Keys that once held what they must not.
    private var faults: [Int: Verdict] = [:]
    private var lastNumber = 0
    package private(set) var tally = WriteTally()

    package init(prefix: String, valueCount: Int = 4_096, counterCount: Int = 4_096) {
        (self.prefix, self.valueCount) = (prefix, valueCount)
        acknowledged = Array(repeating: 0, count: valueCount + counterCount)
    }

    /// The keys that have been written to.
    package var keys: Range<Int> { 0..<min(lastNumber, acknowledged.count) }
    package var hasRoom: Bool { tally.open < WriteLedger.openLimit }

    package func isCounter(_ key: Int) -> Bool { key >= valueCount }
    package func name(of key: Int) -> String { "\(prefix)\(key)" }
    package func key(of number: Int) -> Int { (number - 1) % acknowledged.count }

    /// Returns the number of a write that is about to be sent. A key has at most one write under way.
    package mutating func begin() -> Int {
        tally.open += 1
        lastNumber += 1
        return lastNumber
    }

    /// Records how a write ended.
    ///
    /// - `reply`: nil if the connection ended before it came.
    package mutating func settle(_ number: Int, _ reply: RedisReply?) {
        let key = key(of: number)
        switch reply {
        case nil, .outcomeUnknown: return open[key, default: []].append(number)
        case .refused: tally.refused += 1
        case let answer?:
            tally.acknowledged += 1
            acknowledged[key] = isCounter(key) ? acknowledged[key] + 1 : number
            let verdict =
                isCounter(key) ? check(key, found: answer) : answer == .ok ? .right : .wrong
            if verdict != .right { faults[key] = verdict }
        }
        tally.open -= 1
    }

    /// Checks the result of a linearizable read against the writes.
    package func judge(_ key: Int, found: RedisReply) -> Verdict {
        faults[key] ?? check(key, found: found)
    }

    /// What was found at a key, and what was acknowledged there (how many increments, or the last
    /// value), for people.
    package func details(of key: Int, found: RedisReply) -> String {
        let value =
            switch found {
            case .missing: "nothing"
            case .number(let number): "\(number)"
            default: "\(found)"
            }
        let fault = faults[key].map { ", \($0) already in an earlier answer" } ?? ""
        return "\(name(of: key)): found \(value), acknowledged \(acknowledged[key]), "
            + "open writes \(open[key]?.count ?? 0)\(fault)"
    }

    private func check(_ key: Int, found: RedisReply) -> Verdict {
        let last = acknowledged[key]
        let open = open.isEmpty ? [] : open[key] ?? []
        let value: Int
        switch found {
        case .missing: value = 0
        case .number(let number) where number > 0: value = number
        default: return .wrong
        }
        if isCounter(key) {
            if value < last { return .lost }
            return value <= last + open.count ? .right : .wrong
        }
        if value == last || open.contains(value) { return .right }
        return last == 0 ? .wrong : .lost
    }
}
