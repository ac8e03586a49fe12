import KraftTestKit

/// A command, a deadline or a query as data. Records, SQL and the plain dictionary run the same scripts.
struct Script: Codable, BinaryCodable, Hashable {
    enum Step: Codable, Hashable {
        case read(String)
        case readRange(prefix: String)
        /// Nil deletes the key. There are few values, so many writes change nothing.
        case write(String, Int?)
        /// Stores a number that depends on all that the script has read.
        case writeSum(String)
        /// Stores steps under a key of their own, to be run after some time.
        case setDeadline(String, milliseconds: Int, [Step])
        case fail
        /// Reads from a key to before another, or to the end.
        case readBetween(String, String?)
        case count
    }

    /// What `fail` throws. It tells the caller what the script had read.
    struct Failure: Error, Codable, BinaryCodable, Hashable, CustomStringConvertible {
        var sum: Int
        var description: String { "the script fails with the sum \(sum)." }
    }

    var id: Int
    /// Nil for a query to all groups.
    var key: String?
    /// Whether the script first walks all records of its group.
    var scans: Bool = false
    var steps: [Step] = []

    /// The keys and prefixes that the script names.
    var names: [String] {
        [key].compactMap { $0 }
            + steps.compactMap { step in
                switch step {
                case .read(let key), .readRange(let key), .write(let key, _), .writeSum(let key),
                    .setDeadline(let key, _, _), .readBetween(let key, _):
                    key
                case .fail, .count: nil
                }
            }
    }

    var writes: Bool {
        steps.contains { step in
            switch step {
            case .read, .readRange, .readBetween, .count, .fail: false
            case .write, .writeSum, .setDeadline: true
            }
        }
    }

    func run(on store: inout some ScriptStore) throws -> Observations {
        var seen = Observations(scanned: scans ? try store.values(withPrefix: "") : [:])
        var sum: Int { seen.values.reduce(id) { ($0 * 31 + $1 + 1) % 1_000_003 } }
        for step in steps {
            switch step {
            case .read(let key): seen.values.append(try store.value(of: key) ?? -1)
            case .readRange(let prefix): seen.add(try store.values(withPrefix: prefix))
            case .readBetween(let start, let end):
                seen.add(try store.values(from: start, before: end))
            case .count: seen.values.append(try store.count())
            case .write(let key, let value): try store.set(key, to: value)
            case .writeSum(let key): try store.set(key, to: sum)
            case .setDeadline(let key, let milliseconds, let steps):
                try store.schedule(Script(id: id, key: key, steps: steps), after: milliseconds)
            case .fail: throw Failure(sum: sum)
            }
        }
        return seen
    }
}

/// What a script has read.
struct Observations: Codable, BinaryCodable, Hashable {
    /// In the order of the steps. An absent key is -1.
    var values: [Int] = []
    var scanned: [String: Int] = [:]

    fileprivate mutating func add(_ found: [String: Int]) {
        values += [found.count] + found.sorted(by: <).map(\.value)
    }
}

/// Where a `Script` runs.
protocol ScriptStore {
    func value(of key: String) throws -> Int?
    func values(withPrefix prefix: String) throws -> [String: Int]
    func values(from start: String, before end: String?) throws -> [String: Int]
    func count() throws -> Int
    mutating func set(_ key: String, to value: Int?) throws
    mutating func schedule(_ script: Script, after milliseconds: Int) throws
}
