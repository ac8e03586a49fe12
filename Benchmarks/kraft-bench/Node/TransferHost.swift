import KraftMultiRaft
import KraftSQLite
import Synchronization

/// A keyspace of accounts, in SQLite or in records.
struct Bank: Codable, Sendable {
    var name: String
    var groupCount: Int
    /// Each account takes about 1 KiB in SQLite.
    var accountCount: Int
    var isInSQLite: Bool = true
    var hasRowIDs: Bool = false
    /// The rows that each even account has in a second table. If there are any, transfers use the even
    /// accounts, and plain writes use the odd ones.
    var entryCount: Int = 0

    var groups: [String] { (1...groupCount).map { "\(name).\($0)" } }

    /// Keys of equal length, in the order of their numbers.
    static func key(_ account: Int) -> String { BenchRows.key(UInt64(account)) }
}

/// An order about a `Bank`. The answer is `done`.
enum BankOrder: Codable, Sendable {
    /// - `stepCount`: how many migrations the program has. Each adds a column.
    case open(stepCount: Int)
    case fill(Range<Int>)
    /// Returns when this node's replicas have applied all that was committed.
    case catchUp
    case awaitMigration
    /// Fails unless the balances add up to 0.
    case audit
}

/// Adds an amount to an account, or creates the account.
struct Booking: BinaryCodable {
    var account: UInt32
    var amount: Int32 = 0
    var isCreation: Bool = false
}

extension Booking {
    func encode(into writer: inout ByteWriter) {
        writer.write(account)
        writer.write(amount)
        // The account's notes pass through the log, so that they cause checkpoints as usual.
        if isCreation { writer.write(raw: [UInt8](repeating: 0, count: BenchRows.largeSizeBytes)) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(account: try reader.read(), amount: try reader.read())
        isCreation = reader.remaining > 0
        _ = try reader.read(count: reader.remaining)
    }
}

private struct RecordAccounts: RecordStateMachine {
    var records: Records<Int> = Records()

    static func key(of booking: Booking) -> String { Bank.key(Int(booking.account)) }
    static func key(of isAudit: Bool) -> String? { nil }

    mutating func apply(_ booking: Booking, at context: ApplyContext) -> Bool {
        records[Bank.key(Int(booking.account)), default: 0] += Int(booking.amount)
        return true
    }

    func answer(_ isAudit: Bool) -> Int { isAudit ? records.reduce(0) { $0 + $1.value } : 0 }
}

private struct SQLAccounts: SQLiteModel {
    /// The program that this process plays. These are set before any group opens.
    static let stepCount: Atomic<Int> = Atomic(0)
    static let entryCount: Atomic<Int> = Atomic(0)
    static let hasRowIDs: Atomic<Bool> = Atomic(false)

    private static var hasEntries: Bool { entryCount.load(ordering: .relaxed) > 0 }
    static var schema: String {
        let end: String = hasRowIDs.load(ordering: .relaxed) ? ";" : " WITHOUT ROWID;"
        let entries: String =
            "CREATE TABLE entries (name TEXT, id INTEGER, note BLOB, PRIMARY KEY (name, id)) WITHOUT ROWID"
        return "CREATE TABLE accounts (name TEXT NOT NULL PRIMARY KEY, balance INTEGER, notes BLOB)"
            + end + (hasEntries ? entries : "")
    }
    static var keyColumns: [String: String] {
        hasEntries ? ["accounts": "name", "entries": "name"] : ["accounts": "name"]
    }
    static var migrations: [SchemaMigration] {
        (0..<stepCount.load(ordering: .relaxed)).map {
            SchemaMigration(
                "c\($0)", sql: "ALTER TABLE accounts ADD COLUMN c\($0) TEXT NOT NULL DEFAULT 'EUR'")
        }
    }

    static func key(of booking: Booking) -> String { Bank.key(Int(booking.account)) }
    static func key(of isAudit: Bool) -> String? { nil }

    func apply(_ booking: Booking, at context: ApplyContext, in db: Database) throws -> Bool {
        let name: String = Bank.key(Int(booking.account))
        if booking.isCreation {
            try db.execute(
                "REPLACE INTO accounts (name, balance, notes) VALUES (?, 0, zeroblob(?))", name,
                BenchRows.largeSizeBytes)
        }
        if booking.isCreation, Self.hasEntries, booking.account % 2 == 0 {
            try db.execute(
                """
                WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < ?)
                REPLACE INTO entries SELECT ?, id, zeroblob(80) FROM ids
                """, Self.entryCount.load(ordering: .relaxed), name)
        }
        return try db.execute(
            "UPDATE accounts SET balance = balance + ? WHERE name = ?", Int(booking.amount),
            name) == 1
    }

    func answer(_ isAudit: Bool, in db: Database) throws -> Int {
        isAudit ? try db.row("SELECT ifnull(sum(balance), 0) FROM accounts", as: Int.self) ?? 0 : 0
    }
}

/// Carries out the orders about banks on one node.
struct TransferHost: Sendable {
    private static let timeLimit: Duration = .seconds(280)

    private let kraft: KraftMultiRaft

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    /// What both kinds of keyspace can do.
    private struct Handle: Sendable {
        var book: @Sendable ([Booking]) async throws(KraftError) -> Void
        var create: @Sendable ([Booking]) async throws -> Void
        var sum: @Sendable (_ isAudit: Bool) async throws -> Int
    }

    private func open(_ bank: Bank) async throws -> Handle {
        let routing: KeyspaceRouting = .range(
            borders: (1..<bank.groupCount).map {
                Bank.key($0 * bank.accountCount / bank.groupCount)
            })
        func handle<Machine: KeyedStateMachine>(
            _ keyspace: Keyspace<Machine>, _ get: @escaping @Sendable (Machine.Answer) throws -> Int
        ) -> Handle where Machine.Command == Booking, Machine.Query == Bool {
            Handle { bookings async throws(KraftError) in
                guard bookings.count == 1 else {
                    _ = try await keyspace.transaction(bookings)
                    return
                }
                _ = try await keyspace.propose(bookings[0])
            } create: { bookings in
                let results = await keyspace.propose(bookings, timeout: TransferHost.timeLimit)
                for result in results { _ = try result.get() }
            } sum: {
                try await keyspace.readAll($0, timeout: TransferHost.timeLimit).map(get).reduce(
                    0, +)
            }
        }
        guard bank.isInSQLite else {
            return handle(try await kraft.keyspace(bank.name, routing) { RecordAccounts() }) { $0 }
        }
        return handle(
            try await kraft.keyspace(bank.name, routing) { SQLiteMachine(SQLAccounts()) }
        ) {
            try $0.get()
        }
    }

    func perform(_ order: BankOrder, in bank: Bank) async throws {
        if case .open(let stepCount) = order {
            SQLAccounts.stepCount.store(stepCount, ordering: .relaxed)
            SQLAccounts.entryCount.store(bank.entryCount, ordering: .relaxed)
            SQLAccounts.hasRowIDs.store(bank.hasRowIDs, ordering: .relaxed)
        }
        let handle: Handle = try await open(bank)
        switch order {
        case .open: break
        case .fill(let accounts):
            try await handle.create(accounts.map { Booking(account: UInt32($0), isCreation: true) })
        case .catchUp: _ = try await handle.sum(false)
        case .awaitMigration:
            try await kraft.cluster.schemaPlan(of: bank.name).wait(timeout: TransferHost.timeLimit)
        case .audit:
            let sum: Int = try await handle.sum(true)
            guard sum == 0 else {
                throw BenchFailure("the balances of \(bank.name) add up to \(sum)")
            }
        }
    }

    /// Starts tasks that make transfers between the two halves of the accounts, or else plain writes.
    func begin(_ bank: Bank, tasks: Int, transfers: Bool) async throws -> AsyncClients {
        let handle: Handle = try await open(bank)
        let half: UInt64 = UInt64(bank.accountCount / 2)
        let oddBit: UInt32 = bank.entryCount > 0 ? 1 : 0
        let clients: AsyncClients = AsyncClients(executor: nil)
        clients.start(tasks, on: bank.name, commandCount: 1) { sequence throws(KraftError) in
            let number: UInt64 = Checksum.mix(sequence)
            let bookings: [Booking] =
                transfers
                ? [
                    Booking(account: UInt32(number % half) & ~oddBit, amount: -1),
                    Booking(account: UInt32(half + (number >> 32) % half) & ~oddBit, amount: 1),
                ] : [Booking(account: UInt32(number % (2 * half)) | oddBit)]
            try await handle.book(bookings)
        }
        return clients
    }
}
