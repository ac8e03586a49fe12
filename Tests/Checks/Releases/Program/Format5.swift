import Kraft
import KraftCache
import KraftQueue
import KraftSQLite
import KraftVectors

/// Reads what the release with format 5 has stored in two halves. Nodes 1 and 2 have snapshots of
/// the first half, and node 3 replays its whole log.
///
///     tally    a plain group with a session
///     bank     records with witnesses, an isolated prefix, transactions, and a backup
///     tenants  a key function, read replicas, a split, and a backup
///     orders   SQLite with migrations, transactions, a refused row of another group, and a backup
///     pages    a cache on a weighted ring, with expiry, fenced transactions, and a backup
///     locks    released ones, and held ones. A jump of the clock takes only a part of their lease
///     queues   idempotency windows
///     vectors  sparse ones
enum Format5 {
    private static let halves = 0..<2
    private static let session = SessionID(7)
    private static let accounts = [
        "ada", "acme/ada", "acme/bob", "globex/eve", "initech/max", "zoe",
    ]

    private struct Notes: Decodable {
        var versions: [UInt64]
        var tokens: [UInt64]
        var owners: [String]
        var bankCursor: String
        var cacheCursor: ChangeCursor
        var scanCursor: Cache.Cursor?
    }

    private static func owners(_ node: Node) -> [String] {
        accounts.flatMap { [node.bank.owner(of: $0).string, node.tenants.owner(of: $0).string] }
    }

    private static func awaitMembers(_ node: Node, groups: Int) async throws {
        let wanted = ["bank": ["voter", "voter", "witness"], "tenants": ["learner", "voter"]]
        try await eventually {
            let statistics: ClusterStatistics = try await node.kraft.cluster.statistics()
            for (keyspace, kinds) in wanted {
                let found = statistics.groups.filter { $0.keyspace == keyspace }
                    .map { $0.replicas.map { "\($0.kind)" }.sorted() }
                try expect(found, is: Array(repeating: kinds, count: groups))
            }
            return statistics.nodes == [1, 2, 3]
        }
    }

    static func check(_ folder: String) async throws {
        let notes: Notes = try readNotes(in: folder)
        let cursor = ChangeCursor(notes.bankCursor)
        // The second start reads what the first one has left.
        for round in 0..<2 {
            let nodes = try await Node.start(3, in: folder + "/nodes")
            if round == 0 {
                try await nodes[2].bank.changes(prefix: "z", after: cursor, timeout: timeout)
                    .delivers(["zoe 10"])
                try await nodes[1].cache
                    .changes(
                        in: .key("count"), as: Int.self, after: notes.cacheCursor, timeout: timeout
                    )
                    .delivers(["count 2"])
            }
            for node in nodes {
                try await checkKeyspaces(node, notes, added: round)
                try await checkServices(node, notes)
                try expect(owners(node), is: notes.owners)
            }
            try await awaitMembers(nodes[0], groups: 3)
            try await add(through: nodes[round], added: round)
            let token = try await nodes[2].kraft.withLock("next \(round)", ttl: day) { $0.token }
            try expect(token > notes.tokens[0])
            try await nodes.each { await $0.server.stop() }
        }

        let node = try await Node.start(1, in: folder + "/restored")[0]
        try await node.awaitMigrations()
        let reports = [
            try await node.kraft.restore(node.bank, from: folder + "/bank", timeout: timeout),
            try await node.kraft.restore(node.tenants, from: folder + "/tenants", timeout: timeout),
            try await node.kraft.restore(node.orders, from: folder + "/orders", timeout: timeout),
            try await node.cache.restore(from: folder + "/pages", timeout: timeout),
        ]
        try expect(reports.allSatisfy(\.isOneCut))
        try await checkKeyspaces(node, notes, added: 0)
        try await node.bank.changes(prefix: "z", after: cursor, timeout: timeout)
            .delivers(["reset", "zoe 10", "synced"])
        try await add(through: node, added: 0)
        await node.server.stop()
    }

    private static func checkKeyspaces(_ node: Node, _ notes: Notes, added: Int) async throws {
        for account in accounts {
            try expect(try await node.bank.read(account), is: 10 + added)
            try expect(try await node.tenants.read(account), is: 10 + added)
        }
        try await node.awaitMigrations()
        for customer in ["ada", "zoe"] {
            try expect(
                try await node.orders.read(customer).get(),
                is: Array(["1 EUR", "2 EUR", "3 eur"].prefix(2 + added)))
        }
        try expect(try await node.cache.get(["count", "passing"], as: Int.self), is: ["count": 2])
        for half in halves {
            let entry = try await node.cache.entry("user \(half)", as: Profile.self)
            try expect(entry?.value, is: Profile(name: "Ada", visits: half))
            try expect(entry?.version.rawValue, is: notes.versions[half])
        }
        let rest = try await node.cache.scan(
            prefix: "user", from: notes.scanCursor, as: Profile.self)
        try expect(rest.items.map(\.key), is: ["user 1"])
    }

    private static func checkServices(_ node: Node, _ notes: Notes) async throws {
        for half in halves {
            let retry = try await node.tally
                .proposeIndexed(5, session: session, sequence: UInt64(half + 1))
            try expect(retry.reply, is: 5 * (half + 1))
            let holder = try await node.kraft.locks.holder(of: "held \(half)")
            try expect(holder?.token, is: notes.tokens[half])
            let window = try await node.queues().idempotencyWindow(of: "mail-\(half)")
            try expect(window, is: .seconds(7 + half))
        }
        try expect(try await node.tally.read(()), is: 10)
        try expect(try await node.kraft.locks.holder(of: "released"), is: nil)
        try expect(try await node.vectors.search("mixed", matching: [42: 1]).map(\.id), is: [1, 0])
        let hits = try await node.vectors.search(
            "mixed", matching: [0: 1], near: [1, 0], fusion: .rrf)
        try expect(hits.map(\.id), is: [0, 1])
    }

    private static func add(through node: Node, added: Int) async throws {
        for keyspace in [node.bank, node.tenants] {
            try expect(
                try await keyspace.transaction(accounts.map { deposit(1, to: $0) }),
                is: accounts.map { _ in 11 + added })
        }
        let orders = ["ada", "zoe"].map { Orders.Order(customer: $0, cents: 3 + added) }
        try expect(try await node.orders.transaction(orders), is: [3, 3])
    }
}
