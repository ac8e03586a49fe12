import Kraft
import KraftSQLite

extension Format7 {
    /// A node with the program's keyspaces. Those with two groups have the border `m`.
    struct Node: Sendable {
        let kraft: KraftMultiRaft
        let till: Group<Shop>
        let shop: Keyspace<Shop>
        let tenants: Keyspace<Shop>
        let ledger: Keyspace<SQLiteMachine<Ledger>>
        let passes: Keyspace<Passes>
        let alarms: Keyspace<Alarms>
        let boxes: Keyspace<Boxes>

        private init(_ kraft: KraftMultiRaft) async throws {
            self.kraft = kraft
            let (one, two) = (
                KeyspaceRouting.range(borders: []), KeyspaceRouting.range(borders: ["m"])
            )
            async let till = kraft.createGroup("till") { Shop() }
            async let shop = kraft.keyspace("shop", two) { Shop() }
            async let tenants = kraft.keyspace("tenants", one) { Shop() }
            async let ledger = kraft.keyspace("ledger", two) { SQLiteMachine(Ledger()) }
            async let passes = kraft.keyspace("passes", one) { Passes() }
            async let alarms = kraft.keyspace("alarms", two) { Alarms() }
            async let boxes = kraft.keyspace("boxes", one) { Boxes() }
            (self.till, self.shop, self.tenants) = try await (till, shop, tenants)
            (self.ledger, self.passes) = try await (ledger, passes)
            (self.alarms, self.boxes) = try await (alarms, boxes)
        }

        static func start(_ count: UInt32, in folder: String, ports: UInt32 = 7000) async throws
            -> [Node]
        {
            try await startNodes(count, in: folder, ports: ports).each { try await Node($0) }
        }

    }

    /// Moves all of a counter, which is raised by one after the closure's first read. Returns the
    /// amount.
    static func transferAfterStaleRead(
        from source: String, to target: String, in shop: Keyspace<Shop>
    )
        async throws -> Int
    {
        var isFirstRun = true
        return try await shop.transaction { transaction in
            let count = try await transaction.read(.count(source), in: shop)
            if isFirstRun {
                _ = try await Task.detached { [shop] in try await shop.propose(.add(source, 1)) }
                    .value
            }
            isFirstRun = false
            try transaction.add(.add(source, -count), to: shop)
            try transaction.add(.add(target, count), to: shop)
            return count
        }
    }

    /// One closure reads records and SQL, and writes SQL.
    static func pay(_ account: String, theCountOf key: String, through node: Node) async throws {
        try await node.kraft.transaction { transaction in
            let count = try await transaction.read(.count(key), in: node.shop)
            _ = try await transaction.read("zoe", in: node.ledger).get()
            try transaction.add(Payment(account: account, cents: count), to: node.ledger)
        }
    }
}

extension KraftMultiRaft {
    /// Opens a keyspace with one group.
    func smallShop(_ name: String) async throws -> Keyspace<Format7.Shop> {
        try await keyspace(name, .range(borders: [])) { Format7.Shop() }
    }

}

extension Keyspace<Format7.Shop> {
    /// Compares some counters with what they should be.
    func has(
        _ counts: [String: Int], _ consistency: ReadConsistency = .linearizable,
        file: String = #fileID, line: Int = #line
    ) async throws {
        let keys = Array(counts.keys)
        let found = try await read(keys.map { .count($0) }, consistency).map { try $0.get() }
        let wrong = zip(keys, found).filter { counts[$0] != $1 }.map { "\($0) is \($1)" }
        try expect(wrong, is: [], file: file, line: line)
    }
}
