import Foundation
import Kraft
import KraftServer

/// Balances by account. Splits, merges, snapshots and transactions come with `RecordStateMachine`.
struct Balances: RecordStateMachine {
    struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
    var records = Records<Int>()

    static func key(of deposit: Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

/// Notes by name. Replies whether the note is new.
struct Notes: RecordStateMachine {
    struct Write: Codable, BinaryCodable { var name: String, text: [UInt8] }
    var records = Records<[UInt8]>()

    static func key(of write: Write) -> String { write.name }
    mutating func apply(_ write: Write, at context: ApplyContext) -> Bool {
        defer { records[write.name] = write.text }
        return records[write.name] == nil
    }
    func answer(_ name: String) -> [UInt8]? { records[name] }
}

/// Opens both keyspaces, and gives them routes.
struct Bank: KraftService {
    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft = server.kraft
        let accounts = try await kraft.keyspace("accounts", .range(borders: ["h", "p"]), copies: 3)
        {
            Balances()
        }
        // A small limit, so that a few notes make a group split.
        let notes = try await kraft.keyspace(
            "notes", .range(borders: []), copies: 3, splitSizeBytes: 256 << 10
        ) { Notes() }
        return [
            HTTPRoute("POST", "/accounts/{name}/{amount}", needs: .write) { request in
                guard let amount = Int32(try request.text(at: 1)) else {
                    throw KraftError(.badRequest, "amount: must be a number of 32 bits")
                }
                let deposit = Balances.Deposit(
                    account: try request.text(at: 0), amount: Int(amount))
                return .json(.integer(Int64(try await accounts.propose(deposit))))
            },
            HTTPRoute("GET", "/accounts/{name}", needs: .read) { request in
                .json(.integer(Int64(try await accounts.read(request.text(at: 0)) ?? 0)))
            },
            HTTPRoute("PUT", "/notes/{name}", needs: .write) { request in
                let write = Notes.Write(name: try request.text(at: 0), text: request.body)
                return HTTPAnswer(status: try await notes.propose(write) ? 201 : 200, body: [])
            },
            HTTPRoute("GET", "/notes/{name}", needs: .read) { request in
                guard let text = try await notes.read(request.text(at: 0)) else {
                    throw KraftError(.notFound, "there is no such note")
                }
                return HTTPAnswer(body: text)
            },
        ]
    }
}

// accounts NODE FOLDER [PORT]: node N has the peer port PORT + N, and the HTTP port PORT + 100 + N.
let arguments = CommandLine.arguments
guard arguments.count >= 3, let id = UInt8(arguments[1]), (1..<100).contains(id),
    let port = arguments.count > 3 ? UInt16(arguments[3]).map(Int.init) : 7100
else {
    print("usage: accounts NODE FOLDER [PORT], with a NODE of 1 to 99")
    exit(64)
}
let first: [NodeID: String] = [
    1: "127.0.0.1:\(port + 1)", 2: "127.0.0.1:\(port + 2)", 3: "127.0.0.1:\(port + 3)",
]

do {
    // Nodes 1 to 3 found the cluster, and the others join it.
    let kraft = try KraftMultiRaft(
        .init(
            node: NodeID(UInt32(id)), dataDirectory: arguments[2],
            listen: "127.0.0.1:\(port + Int(id))",
            peers: id <= 3 ? first : [:], join: id <= 3 ? [] : Array(first.values),
            placement: .automatic))
    try await kraft.start()
    let http = "127.0.0.1:\(port + 100 + Int(id))"
    try await KraftServer(kraft, http: http, services: [Bank()]).run()
} catch {
    print("accounts: \(error)")
    exit(1)
}
