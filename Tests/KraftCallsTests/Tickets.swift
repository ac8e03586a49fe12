import KraftTestKit

/// Numbers by key, which may expire.
struct Tickets: ExpiringStateMachine {
    enum Expiry: Codable {
        case delete, stay, fail
        case deleteAndCount(in: String)
    }

    struct Ticket: Codable, BinaryCodable {
        var number: Int
        var end: GroupTime?
        var expiry = Expiry.delete
    }

    /// Adds to a number. With `copies`, it also stores the result under that many keys below its own.
    struct Add: Codable, BinaryCodable {
        var key: String
        var amount = 1
        var seconds: Int?
        var expiry = Expiry.delete
        var copies = 0
    }

    enum Refusal: Error, Codable, BinaryCodable, Equatable { case soldOut(left: Int) }

    var records = Records<Ticket>()

    static func key(of add: Add) -> String { add.key }
    static func key(of query: String) -> String? { query.isEmpty ? nil : query }

    mutating func apply(_ add: Add, at context: ApplyContext) throws -> Int {
        let old = records[add.key]?.number ?? 0
        guard old + add.amount >= 0 else { throw Refusal.soldOut(left: old) }
        let ticket = Ticket(
            number: old + add.amount, end: add.seconds.map { context.time + .seconds($0) },
            expiry: add.expiry)
        records[add.key] = ticket
        for copy in 0..<add.copies { records["\(add.key)/\(copy)"] = ticket }
        return ticket.number
    }

    /// A query that is empty or ends with a slash is the sum of a prefix.
    func answer(_ query: String) -> Int {
        guard query.last ?? "/" == "/" else { return records[query]?.number ?? 0 }
        return records[prefix: query].reduce(0) { $0 + $1.value.number }
    }

    static func deadline(of ticket: Ticket) -> GroupTime? { ticket.end }

    mutating func expire(_ key: String, at context: ApplyContext) throws {
        switch records[key]?.expiry {
        case .stay: return
        case .fail: throw Refusal.soldOut(left: 0)
        case .deleteAndCount(let counter): records[counter, default: Ticket(number: 0)].number += 1
        case .delete, nil: break
        }
        records[key] = nil
    }

    /// A world without faults, delays or low limits.
    static let calm =
        "1 nodes=3 faults=none network=calm disk=calm clock=calm turns=calm limits=plain timing=plain"

    static func run(
        plan: String = "1 nodes=3", routing: KeyspaceRouting = .range(borders: ["h", "p"]),
        _ test:
            @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Tickets>) async throws -> Void
    ) throws {
        try SimulatedCluster.run(plan: plan) { cluster in
            try await test(
                cluster, cluster.keyspace("tickets", routing) { Tickets() })
        }
    }
}
