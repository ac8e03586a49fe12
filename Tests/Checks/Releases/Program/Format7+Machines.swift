import Kraft
import KraftSQLite

/// Stored refusals name their type together with the types around it, so this type isn't nested.
enum Refusal: Error, Codable, BinaryCodable, Equatable {
    case soldOut(left: Int)
    case stuck
}

extension Format7 {
    /// Counters, and holds that give their seat back to the counter `TENANT/seats` when they
    /// expire.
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
        static let partitionKey = PartitionKey.components(1, separator: "/")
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
                records[key] = Entry(
                    count: 1, until: context.time + .milliseconds(1), ending: .refund)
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

    /// The first version of a program, in which passes never expire.
    struct LastingPasses: RecordStateMachine {
        static let typeName = "Passes"
        var records = Records<GroupTime>()

        static func key(of name: String) -> String { name }
        mutating func apply(_ name: String, at context: ApplyContext) -> Bool {
            records[name] = context.time + (name.hasPrefix("long") ? millennium : .zero)
            return true
        }
        func answer(_ name: String) -> Bool { records[name] != nil }
    }

    /// The second version, in which passes expire.
    struct Passes: ExpiringStateMachine {
        static let typeName = "Passes"
        static let migrations = [Migration("passes-expire")]
        static let expiryMigration = "passes-expire"
        var records = Records<GroupTime>()

        static func key(of name: String) -> String { name }
        mutating func apply(_ name: String, at context: ApplyContext) -> Bool {
            records[name] = context.time + (name.hasPrefix("long") ? millennium : .zero)
            return true
        }
        func answer(_ name: String) -> Bool { records[name] != nil }

        static func deadline(of end: GroupTime) -> GroupTime? { end }
        mutating func expire(_ name: String, at context: ApplyContext) { records[name] = nil }
    }

    static let millennium = Duration.seconds(1_000 * 365 * 86_400)

    /// An `advance` that moves the record `alarm` to `rung`. It is undone if another group has
    /// `rung`.
    struct Alarms: RecordStateMachine {
        var records = Records<GroupTime>()

        static func key(of name: String) -> String { name }
        mutating func apply(_ name: String, at context: ApplyContext) -> Bool {
            records[name] = records[name] == nil ? context.time : nil
            return records[name] != nil
        }
        func answer(_ name: String) -> Bool { records[name] != nil }

        var nextDeadline: GroupTime? { records["alarm"] }
        mutating func advance(at context: ApplyContext) {
            guard records["alarm"] != nil else { return }
            records["alarm"] = nil
            records["rung"] = context.time
        }
    }

    /// Records that are objects, and whose decoder rejects a negative number.
    struct Boxes: RecordStateMachine {
        final class Box: Codable, BinaryCodable, @unchecked Sendable {
            var number: Int
            init(_ number: Int) { self.number = number }
            init(from decoder: any Decoder) throws {
                number = try decoder.container(keyedBy: CodingKeys.self).decode(
                    Int.self, forKey: .number)
                guard number >= 0 else { throw Refusal.stuck }
            }
        }
        enum Command: Codable, BinaryCodable {
            case set(String, Int)
            case share(String, from: String)
            case raise(String)
        }
        static let partitionKey = PartitionKey.components(1, separator: "/")
        var records = Records<Box>()

        static func key(of command: Command) -> String {
            switch command {
            case .set(let key, _), .share(let key, _), .raise(let key): key
            }
        }

        mutating func apply(_ command: Command, at context: ApplyContext) -> Bool {
            switch command {
            case .set(let key, let number): records[key] = Box(number)
            case .share(let key, let source): records[key] = records[source]
            case .raise(let key): records[key]?.number += 1
            }
            return true
        }
        func answer(_ key: String) -> Int? { records[key]?.number }
    }

    struct Payment: Codable, BinaryCodable {
        var account: String, cents: Int
        /// Its balance is added too.
        var matching: String?
    }

    struct Ledger: SQLiteModel {
        static let partitionKey = PartitionKey.components(1, separator: "/")
        static let schema = "CREATE TABLE accounts (name TEXT PRIMARY KEY, cents INTEGER) STRICT"
        static let keyColumns = ["accounts": "name"]

        static func key(of payment: Payment) -> String { payment.account }
        /// Nil asks for the sum of all accounts.
        static func key(of account: String?) -> String? { account }

        func apply(_ payment: Payment, at context: ApplyContext, in db: Database) throws -> Int {
            let before = try answer(payment.account, in: db)
            let after =
                try before + payment.cents + (payment.matching.map { try answer($0, in: db) } ?? 0)
            try db.execute("INSERT OR REPLACE INTO accounts VALUES (?, ?)", payment.account, after)
            guard after >= 0 else { throw Refusal.soldOut(left: before) }
            return after
        }

        func answer(_ account: String?, in db: Database) throws -> Int {
            guard let account else {
                return try db.rows("SELECT cents FROM accounts", as: Int.self).reduce(0, +)
            }
            return try db.rows("SELECT cents FROM accounts WHERE name = ?", account, as: Int.self)
                .first ?? 0
        }
    }
}
