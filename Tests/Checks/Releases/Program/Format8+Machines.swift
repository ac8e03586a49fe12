import Kraft
import KraftSQLite

extension Format8 {
    enum Command: Codable, BinaryCodable {
        case add(String, Int)
        /// Adds one to both keys.
        case pair(String, String)
        /// Adds the first record of the prefix to the key.
        case first(String, prefix: String)
        /// Adds all records of the prefix to the key.
        case sum(String, prefix: String)
        /// Deletes the records of the prefix, and adds one to the key.
        case sweep(String, prefix: String)

        var key: String {
            switch self {
            case .add(let key, _), .pair(let key, _), .first(let key, _), .sum(let key, _),
                .sweep(let key, _):
                key
            }
        }

        func apply(to records: inout Records<Int>) -> Int {
            var amount = 1
            switch self {
            case .add(_, let number): amount = number
            case .pair(_, let other): records[other, default: 0] += 1
            case .first(_, let prefix): amount = records[prefix: prefix].first?.value ?? 0
            case .sum(_, let prefix): amount = records[prefix: prefix].reduce(0) { $0 + $1.value }
            case .sweep(_, let prefix):
                for key in records[prefix: prefix].map(\.key) { records[key] = nil }
            }
            records[key, default: 0] += amount
            return records[key, default: 0]
        }
    }

    /// The writer's machine. It had no partition key, so its groups have stored which keys are linked.
    struct UndeclaredCounters: RecordStateMachine {
        static let typeName = "Counters"
        var records = Records<Int>()

        static func key(of command: Command) -> String { command.key }
        mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
            command.apply(to: &records)
        }
        func answer(_ key: String) -> Int { records[key] ?? 0 }
    }

    /// The same machine after the upgrade step, for commands that use keys with different prefixes.
    struct WholeCounters: RecordStateMachine {
        static let typeName = "Counters"
        static let partitionKey = PartitionKey.wholeKeyspace
        var records = Records<Int>()

        static func key(of command: Command) -> String { command.key }
        mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
            command.apply(to: &records)
        }
        func answer(_ key: String) -> Int { records[key] ?? 0 }
    }

    /// The same machine after the upgrade step, for commands that use keys with one prefix.
    struct Counters: RecordStateMachine {
        static let partitionKey = PartitionKey.components(1, separator: "/")
        var records = Records<Int>()

        static func key(of command: Command) -> String { command.key }
        mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
            command.apply(to: &records)
        }
        func answer(_ key: String) -> Int { records[key] ?? 0 }
    }

    struct TenantCounters: RecordStateMachine {
        static let partitionKey = PartitionKey.components(1, separator: "/")
        var records = Records<Int>()

        static func key(of command: Command) -> String { command.key }
        mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
            command.apply(to: &records)
        }
        func answer(_ key: String) -> Int { records[key] ?? 0 }
    }

    /// Gives each of the accounts one cent.
    struct Credits: SQLiteModel {
        static let partitionKey = PartitionKey.components(1, separator: "/")
        static let schema = "CREATE TABLE accounts (name TEXT PRIMARY KEY, cents INTEGER) STRICT"
        static let keyColumns = ["accounts": "name"]

        struct Grant: Codable, BinaryCodable { var accounts: [String] }
        static func key(of grant: Grant) -> String { grant.accounts[0] }

        func apply(_ grant: Grant, at context: ApplyContext, in db: Database) throws -> Int {
            for name in grant.accounts {
                try db.execute(
                    "INSERT INTO accounts VALUES (?, 1) ON CONFLICT DO UPDATE SET cents = cents + 1",
                    name)
            }
            return try answer(grant.accounts[0], in: db)
        }

        func answer(_ name: String, in db: Database) throws -> Int {
            try db.row("SELECT cents FROM accounts WHERE name = ?", name, as: Int.self) ?? 0
        }
    }

    struct Node: Sendable {
        let kraft: KraftMultiRaft
        let links: Keyspace<Counters>
        let walks: Keyspace<WholeCounters>
        let parts: Keyspace<TenantCounters>
        let credits: Keyspace<SQLiteMachine<Credits>>
        let tenants: KeyspaceFamily<TenantCounters>

        init(_ kraft: KraftMultiRaft) async throws {
            self.kraft = kraft
            tenants = try await kraft.keyspaceFamily(prefix: "tenant-") { TenantCounters() }
            async let links = kraft.keyspace("links", .range(borders: ["m"])) { Counters() }
            async let walks = kraft.keyspace("walks", .range(borders: ["sam/m"])) {
                WholeCounters()
            }
            async let parts = kraft.keyspace("parts", .hash(groups: 2)) { TenantCounters() }
            async let credits = kraft.keyspace("credits", .range(borders: ["m/"])) {
                SQLiteMachine(Credits())
            }
            (self.links, self.walks) = try await (links, walks)
            (self.parts, self.credits) = try await (parts, credits)
        }

        static func start(_ count: UInt32, in folder: String, ports: UInt32 = 7400) async throws
            -> [Node]
        {
            try await startNodes(count, in: folder, ports: ports).each { try await Node($0) }
        }
    }

    /// Starts some of three founders with manual placement, and opens their keyspace.
    static func startFounders(_ founders: [NodeID], in folder: String) async throws
        -> [(kraft: KraftMultiRaft, counters: Keyspace<Counters>)]
    {
        try await startNodes(3, only: founders, in: folder, ports: 7500) { $0.placement = .manual }
            .each { ($0, try await $0.keyspace("counters", .range(borders: ["m"])) { Counters() }) }
    }
}
