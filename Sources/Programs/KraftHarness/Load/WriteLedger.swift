/// The record of one writer in a load test: what it wrote, and what each of its keys may hold. It
/// detects acknowledged writes that a cluster has lost, or applied twice. `WriteLoad` fills it, and
/// `Readback` compares it with the cluster.
///
/// The writer has a fixed number of slots, each with a key. The first keys hold values, and a write
/// sets such a key to the write's number. The other keys are counters: a write adds one and returns
/// the sum, which shows whether all earlier writes were kept.
///
/// A write whose outcome is unknown may take effect once, at any time. So its key is abandoned, and
/// the slot gets another key. Each key must thus hold either its last acknowledged value, or the
/// result of that one open write.
package struct WriteLedger: Sendable {
    package enum Verdict: Sendable, Equatable {
        case right
        /// An acknowledged write is missing.
        case lost
        /// The value was never written, or a write was applied twice.
        case wrong
    }

    package struct Key: Sendable {
        package let name: String
        fileprivate let number: Int
        /// The last value that was acknowledged; 0 for none.
        package fileprivate(set) var acknowledged = 0
        /// The value after the key's open write: a write that is in flight, or whose outcome is
        /// unknown.
        fileprivate var open: Int?
        /// Set if the reply to a write has already shown a problem.
        fileprivate var fault: Verdict?
        fileprivate var isUsed = false

        /// Checks the result of a linearizable read against the writes.
        package func judge(found: RedisReply) -> Verdict {
            if let fault { return fault }
            switch found {
            case .missing: return acknowledged == 0 ? .right : .lost
            case .number(let value) where value > 0:
                if value == acknowledged || value == open { return .right }
                return value < acknowledged ? .lost : .wrong
            default: return .wrong
            }
        }

        /// A readable description of what was found, and what was expected.
        package func details(found: RedisReply) -> String {
            let value =
                switch found {
                case .missing: "nothing"
                case .number(let number): "\(number)"
                default: "\(found)"
                }
            return "\(name): found \(value), acknowledged \(acknowledged)"
                + (open.map { ", open \($0)" } ?? "")
                + (fault.map { ", \($0) already in an earlier answer" } ?? "")
        }
    }

    /// The most abandoned keys. A writer that reaches the limit must stop.
    private static let openLimit = 1_000_000

    private let valueCount: Int
    private let name: @Sendable (Int) -> String
    private var current: [Key]
    private var abandoned: [Key] = []
    private var lastNumber = 0

    /// Creates slots for `values` plain keys, followed by `counters` counters.
    ///
    /// - `name`: returns a key's name from its number. The number modulo `count` is the key's slot.
    package init(values: Int = 0, counters: Int, name: @escaping @Sendable (Int) -> String) {
        (valueCount, self.name) = (values, name)
        current = (0..<values + counters).map { Key(name: name($0), number: $0) }
    }

    /// How many slots there are.
    package var count: Int { current.count }
    package subscript(index: Int) -> Key { current[index] }
    /// All keys that have been written to, including abandoned keys.
    package var keys: [Key] { current.filter(\.isUsed) + abandoned }
    package var hasRoom: Bool { abandoned.count < WriteLedger.openLimit }

    /// Returns the command of a write that is about to be sent. A slot has at most one in flight.
    @discardableResult
    package mutating func begin(_ index: Int) -> [String] {
        lastNumber += 1
        current[index].isUsed = true
        current[index].open = index < valueCount ? lastNumber : current[index].acknowledged + 1
        let key = current[index].name
        return index < valueCount ? ["SET", key, String(lastNumber)] : ["INCR", key]
    }

    /// Records how a write ended. Returns what is wrong with its answer, if anything.
    package mutating func settle(_ index: Int, _ reply: RedisReply) -> String? {
        let key = current[index]
        guard let expected = key.open else { preconditionFailure("no write of \(key.name) began") }
        guard reply != .outcomeUnknown else {
            abandoned.append(key)
            current[index] = Key(name: name(key.number + count), number: key.number + count)
            return nil
        }
        current[index].open = nil
        guard !reply.isError else { return nil }
        current[index].acknowledged = expected
        if reply == (index < valueCount ? .text("OK") : .number(expected)) { return nil }
        current[index].fault = .wrong
        if index >= valueCount, case .number(let sum) = reply {
            // Report this once, and look for other problems from here on.
            current[index].acknowledged = sum
            if sum < expected { current[index].fault = .lost }
        }
        return "\(key.name): write \(expected) was answered with \(reply)"
    }
}
