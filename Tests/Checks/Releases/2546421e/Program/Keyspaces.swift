import Kraft
import KraftClient

/// What clients know of `Accounts`.
enum Bank: KeyspaceSchema {
    struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
    enum Query: Codable, BinaryCodable {
        case balance(String)
        case total
    }
    typealias Command = Deposit
    typealias Reply = Int
    typealias Answer = Int

    static func key(of deposit: Deposit) -> [UInt8] { Array(deposit.account.utf8) }
    static func key(of query: Query) -> [UInt8]? {
        if case .balance(let account) = query { Array(account.utf8) } else { nil }
    }
}

struct Accounts: KeyedStateMachine, Codable, BinaryCodable {
    private var balances: [String: Int] = [:]

    static func key(of deposit: Bank.Deposit) -> [UInt8] { Bank.key(of: deposit) }
    static func key(of query: Bank.Query) -> [UInt8]? { Bank.key(of: query) }

    mutating func apply(_ deposit: Bank.Deposit, at context: ApplyContext) -> Int {
        balances[deposit.account, default: 0] += deposit.amount
        return balances[deposit.account, default: 0]
    }

    func answer(_ query: Bank.Query) -> Int {
        switch query {
        case .balance(let account): balances[account] ?? 0
        case .total: balances.values.reduce(0, +)
        }
    }

    mutating func split(off part: KeyPart) -> Accounts {
        let taken = balances.filter { part.contains(Array($0.key.utf8)) }
        for key in taken.keys { balances[key] = nil }
        return Accounts(balances: taken)
    }

    mutating func absorb(_ part: Accounts) { balances.merge(part.balances) { mine, _ in mine } }
}

/// Between the first group of the bank and the last.
func transfer(_ amount: Int) -> [Bank.Deposit] {
    [.init(account: "ada", amount: -amount), .init(account: "zoe", amount: amount)]
}

extension Cluster {
    func openBank() async throws -> [Keyspace<Accounts>] {
        let openings = nodes.map { kraft in
            Task { try await kraft.keyspace("bank", .range(borders: ["m"])) { Accounts() } }
        }
        var banks: [Keyspace<Accounts>] = []
        for opening in openings { banks.append(try await opening.value) }
        return banks
    }
}

func useKeyspaces(_ cluster: Cluster, seeds: [String]) async throws {
    let banks = try await cluster.openBank()
    try expect(try await banks[0].propose(.init(account: "ada", amount: 100)), is: 100)
    try expect(try await banks[1].transaction(transfer(5)), is: [95, 5])
    let session: KeyspaceSession<Accounts> = try await banks[2].openSession()
    for _ in 0..<2 {
        try expect(try await session.transaction(transfer(5), number: 1), is: [90, 10])
    }

    let client = try KraftClient(seeds: seeds, clusterID: "release", requestTimeout: .seconds(30))
    defer { client.close() }
    let bank = try await client.keyspace("bank", of: Bank.self)
    try expect(try await bank.read(.balance("zoe")), is: 10)

    let split: KeyMove = try await cluster.nodes[0].split("bank.2", at: "t")
    try await split.finished()
    try expect(try await bank.propose(.init(account: "zoe", amount: 1)), is: 11)
    try expect(try await banks[1].readAll(.total).sorted(), is: [0, 11, 90])
    try await cluster.nodes[0].merge("bank.2", into: "bank.1").finished()
    try expect(try await bank.readAll(.total, into: 0) { $0 += $1 }, is: 101)

    try await expect(.configuration) { try KeyValueClient(nodes: []) }
}
