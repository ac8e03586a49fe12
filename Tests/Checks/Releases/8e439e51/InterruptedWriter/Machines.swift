import Foundation
import KraftMultiRaft
import KraftControl
import KraftKeyspaces
import KraftMachines
import KraftEngine
import KraftDirectory

enum Refusal: Error, Codable, BinaryCodable, Equatable {
    case soldOut(left: Int)
    case stuck
}

/// Counters, and holds that give their seat back to the counter `TENANT/seats` when they expire.
struct Shop: ExpiringStateMachine {
    enum Ending: Codable { case refund, renewal, failure }
    struct Entry: Codable, BinaryCodable {
        var count = 0
        var until: GroupTime?
        var ending: Ending?
    }
    enum Command: Codable, BinaryCodable {
        case add(String, Int)
        /// Reads the second key, and writes only the first.
        case copy(String, from: String)
        case hold(String, milliseconds: Int, Ending)
        case remove(String)
    }
    enum Query: Codable, BinaryCodable {
        case count(String)
        case both(String, String)
        case sum(prefix: String)
        case total
    }
    var records = Records<Entry>()

    static func key(of command: Command) -> String {
        switch command {
        case .add(let key, _), .copy(let key, _), .hold(let key, _, _), .remove(let key): key
        }
    }

    static func key(of query: Query) -> String? {
        switch query {
        case .count(let key), .both(let key, _), .sum(let key): key
        case .total: nil
        }
    }

    mutating func apply(_ command: Command, at context: ApplyContext) throws -> Int {
        if case .add(let key, let amount) = command, abs(amount) == 7, key != "stock/a" { prepared(key) }
        switch command {
        case .add(let key, let amount): return try add(amount, to: key)
        case .copy(let key, let source):
            records[key] = Entry(count: count(source))
            return count(key)
        case .hold(let key, let milliseconds, let ending):
            let until = context.time + .milliseconds(milliseconds)
            records[key] = Entry(count: 1, until: until, ending: ending)
            return try add(-1, to: seats(for: key))
        case .remove(let key):
            records[key] = nil
            return 0
        }
    }

    func answer(_ query: Query) -> Int {
        switch query {
        case .count(let key): count(key)
        case .both(let one, let other): count(one) + count(other)
        case .sum(let prefix): records[prefix: prefix].reduce(0) { $0 + $1.value.count }
        case .total: records.reduce(0) { $0 + $1.value.count }
        }
    }

    static func deadline(of entry: Entry) -> GroupTime? { entry.until }

    mutating func expire(_ key: String, at context: ApplyContext) throws {
        let ending = records[key]?.ending
        if ending == .renewal {
            records[key] = Entry(count: 1, until: context.time + .milliseconds(1), ending: .refund)
            _ = try add(1, to: key + "-renewals")
            return
        }
        records[key] = nil
        _ = try add(1, to: seats(for: key))
        if ending == .failure { throw Refusal.stuck }
    }

    private func seats(for key: String) -> String { key.prefix { $0 != "/" } + "/seats" }
    private func count(_ key: String) -> Int { records[key]?.count ?? 0 }

    /// It throws after it has written, so the write must be undone.
    private mutating func add(_ amount: Int, to key: String) throws -> Int {
        records[key, default: Entry()].count += amount
        guard count(key) >= 0 else { throw Refusal.soldOut(left: count(key) - amount) }
        return count(key)
    }
}

