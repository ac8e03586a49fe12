import Kraft
import KraftCache
import KraftQueue
import KraftSQLite
import KraftVectors

/// Reads what the release with format 6 has stored. The writer ran the first version of a program,
/// and then the second. Nodes 1 and 2 have snapshots from after the migrations. Node 3 has those of
/// the planned stop, and replays the migrations. The check runs the second version, and then the
/// third.
///
///     tally    a plain group with a migration and a session
///     bank     converted records, a changed rule, refused commands, keys that were written
///              together, transactions, a forced split, and a backup from each version
///     orders   SQLite with row ids, a collated key, a replaced step, a split, and a backup
///     pages    a cache with a filled claim, an open claim, a flush, and a backup
///     locks    registrations. A jump of the clock takes only a part of their lease
///     queues   a queue under the rules of format 6
///     vectors  a deletion by a range of integers beyond 2^53
enum Format6 {
    private static let session = SessionID(7)
    /// One entry of a migration converts 500 records.
    private static let savers = (100..<620).map { "saver/\($0)" }

    private struct Notes: Decodable {
        var tokens: [UInt64]
        var cursor: String
        var next: [UInt8]?
    }

    static func check(_ folder: String) async throws {
        let notes: Notes = try readNotes(in: folder)
        let second = try await Node<Second>.start(3, in: folder + "/nodes")
        for node in second {
            try await checkKeyspaces(node, notes, plans: ["free", "free", "free"])
            try await checkServices(node, notes)
        }
        try await second[2].bank.changes(
            prefix: "z", after: ChangeCursor(notes.cursor), timeout: timeout
        )
        .delivers(["zoe \(Money(cents: 15, currency: "EUR"))"])
        try await expect(.conflict) {
            try await second[0].kraft.cluster.split("bank.2", at: "the/ot").wait(timeout: timeout)
        }
        try expect(try await second[0].orders.propose(Order(customer: "zoe", cents: 3)), is: 2)
        try await second.each { await $0.server.stop() }

        // This start reads what the first one has left, and takes further steps.
        let third = try await Node<Third>.start(3, in: folder + "/nodes")
        try await checkKeyspaces(third[2], notes, plans: ["FREE", "FREE", "FREE", "FREE"])
        try await checkServices(third[2], notes)
        try await checkThird(third[2])
        try expect(try await third[0].tally.propose(1), is: 27)
        try await third.each { await $0.server.stop() }

        try await checkBackups(folder, notes)
    }

    private static func checkBackups(_ folder: String, _ notes: Notes) async throws {
        let node = try await Node<Fourth>.start(1, in: folder + "/restored")[0]
        let early = try await node.kraft.keyspace("early", .range(borders: [])) { Bank<Fourth>() }
        _ = try await node.kraft.restore(early, from: folder + "/first-bank", timeout: timeout)
        try expect(try await early.scan(in: .key("zoe")).records.map(\.value), is: [euros(5)])

        _ = try await node.kraft.restore(node.bank, from: folder + "/bank", timeout: timeout)
        _ = try await node.kraft.restore(node.orders, from: folder + "/orders", timeout: timeout)
        _ = try await node.cache.restore(from: folder + "/pages", timeout: timeout)
        try await checkKeyspaces(node, notes, plans: ["FREE", "FREE", "FREE"])
        try await node.bank.changes(
            prefix: "z", after: ChangeCursor(notes.cursor), timeout: timeout
        )
        .delivers(["reset", "zoe \(euros(15))", "synced"])
        try await checkThird(node)
        await node.server.stop()
    }

    private static func euros(_ cents: Int) -> Purse { Purse(cents: cents, currencies: ["EUR"]) }

    private static func checkKeyspaces<V>(_ node: Node<V>, _ notes: Notes, plans: [String])
        async throws
    {
        let balances = [
            "acme/ada": 3, "acme/sam": 3, "ada": 10, "debtor": -5, "the/other": 3, "zoe": 15,
        ]
        for (account, cents) in balances {
            try expect(try await node.bank.read(account), is: cents)
        }
        try await expect(.badRequest) { try await node.bank.propose(deposit(-99, to: "ada")) }
        let rest = try await node.bank.all(
            V.Balance.self, in: .prefix("saver/"), from: notes.next, limit: 7)
        try expect(rest.map { "\($0.key)" }, is: Array(savers[510...]))

        try expect(
            try await node.orders.read("zoe").get(), is: plans.enumerated().map { "\($0) \($1)" })
        try expect(try await node.orders.read("ada").get(), is: ["1 \(plans[0])", "2 \(plans[0])"])

        let keys = ["computed 0", "computed 1", "claimed 0", "claimed 1"]
        try expect(try await node.cache.get(keys, as: Int.self), is: [keys[0]: 0, keys[1]: 1])
        try await node.redis(
            ["SELECT 1", "GET flushed", "GET kept"], replies: ["+OK", "$-1", "$1", "1"])
    }

    private static func checkServices<V>(_ node: Node<V>, _ notes: Notes) async throws {
        for (sequence, sum) in [(1, 5), (2, 15), (3, 25)] as [(UInt64, Int)] {
            let retry = try await node.tally.proposeIndexed(5, session: session, sequence: sequence)
            try expect(retry.reply, is: sum)
        }
        try expect(try await node.tally.read(()), is: 25)
        let listed = try await node.kraft.locks.list(prefix: "web/")
        try expect(listed.map { "\($0.name) \($0.holder.owner)" }, is: ["web/0 0", "web/1 1"])
        try expect(listed.map(\.holder.token), is: notes.tokens)
        for half in 0..<2 {
            let window = try await node.queues().idempotencyWindow(of: "mail-\(half)")
            try expect(window, is: .seconds(7 + half))
        }
        try expect(try await node.vectors.points(in: "ids").points.map(\.id), is: [0, 2, 3, 5])
    }

    /// Each record has the third type, and keeps what the second version gave it. Claims end.
    private static func checkThird<V>(_ node: Node<V>) async throws where V.Balance == Purse {
        let records = try await node.bank.all(Purse.self, in: .prefix("saver/"), limit: 1_000)
        try expect(records.map(\.value), is: savers.map { _ in euros(1) })
        let own = try await node.bank.scan(in: .key("ada")).records
        try expect(own.map(\.value), is: [Purse(cents: 10, currencies: ["new"])])
        let transfer = [deposit(-1, to: "ada"), deposit(1, to: "zoe")]
        try expect(try await node.bank.transaction(transfer), is: [9, 16])
        for key in ["claimed 0", "claimed 1"] {
            try expect(try await node.cache.getOrPut(key) { 7 }, is: 7)
            try expect(try await node.cache.get(key, as: Int.self), is: 7)
        }
    }
}
