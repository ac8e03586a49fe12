import Foundation
import Kraft
import KraftServer

enum Refusal: Error, Codable, BinaryCodable { case soldOut, emailTaken, notHeld, tooLittleMoney }

/// Accounts, seats and receipts. Money moves from an account to the seat that it buys.
struct Entries: ExpiringStateMachine {
    /// Each command and query uses one record. Transactions combine them.
    static let partitionKey = PartitionKey.wholeKey

    struct Entry: Codable, BinaryCodable {
        var owner: String
        var money: Int = 0
        var until: GroupTime?
    }
    struct Change: Codable, BinaryCodable {
        var key: String, owner: String
        var amount: Int = 0
        var seconds: Int?
    }
    var records = Records<Entry>()

    static func key(of change: Change) -> String { change.key }
    mutating func apply(_ change: Change, at context: ApplyContext) throws -> Int {
        let money: Int = (records[change.key]?.money ?? 0) + change.amount
        guard money >= 0 else { throw Refusal.tooLittleMoney }
        let until: GroupTime? = change.seconds.map { context.time + .seconds($0) }
        records[change.key] = Entry(owner: change.owner, money: money, until: until)
        return money
    }

    /// The query nil asks for the sum of all money.
    static func key(of query: String?) -> String? { query }
    func answer(_ key: String?) -> Entry? {
        if let key { return records[key] }
        return Entry(owner: "all", money: records.reduce(0) { $0 + $1.value.money })
    }

    static func deadline(of entry: Entry) -> GroupTime? { entry.until }
    mutating func expire(_ key: String, at context: ApplyContext) { records[key] = nil }
}

struct Booking: KraftService {
    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft: KraftMultiRaft = server.kraft
        let shop = try await kraft.keyspace("shop", .hash(groups: 3)) { Entries() }

        /// A route whose body is one transaction. Only a refusal is 409: an unknown outcome stays 504.
        func post(
            _ path: String,
            _ body:
                @escaping @Sendable (ServerRequest, InteractiveTransaction) async throws -> String
        ) -> HTTPRoute {
            HTTPRoute("POST", path, needs: .write) { request in
                do {
                    return .json(
                        .string(try await kraft.transaction { try await body(request, $0) }))
                } catch {
                    let thrown: Refusal? = (error as? KraftError)?.refusal(as: Refusal.self)
                    guard let refusal = thrown ?? error as? Refusal else { throw error }
                    return .json(.string("\(refusal)"), status: 409)
                }
            }
        }

        return [
            post("/users/{email}") { request, transaction in
                let user: String = "user/\(try request.text(at: 0))"
                guard try await transaction.read(user, in: shop) == nil else {
                    throw Refusal.emailTaken
                }
                try transaction.add(.init(key: user, owner: user, amount: 100), to: shop)
                return user
            },
            // Holds the first free one of a show's four seats for three seconds.
            post("/users/{email}/holds/{show}") { request, transaction in
                let user: String = "user/\(try request.text(at: 0))"
                for number in 1...4 {
                    let seat: String = "\(try request.text(at: 1))-\(number)"
                    guard try await transaction.read("seat/\(seat)", in: shop) == nil else {
                        continue
                    }
                    try transaction.add(
                        .init(key: "seat/\(seat)", owner: user, seconds: 3), to: shop)
                    return seat
                }
                throw Refusal.soldOut
            },
            // Buys a held seat. For a day, a request with the same idempotency key gets the same answer.
            post("/users/{email}/orders/{key}/{seat}") { request, transaction in
                let user: String = "user/\(try request.text(at: 0))"
                let order: String = "order/\(user)/\(try request.text(at: 1))"
                if let earlier = try await transaction.read(order, in: shop) {
                    return earlier.owner
                }
                let seat: String = "seat/\(try request.text(at: 2))"
                let hold: Entries.Entry? = try await transaction.read(seat, in: shop)
                guard hold?.owner == user, hold?.until != nil else { throw Refusal.notHeld }
                try transaction.add(.init(key: user, owner: user, amount: -10), to: shop)
                try transaction.add(.init(key: seat, owner: user, amount: 10), to: shop)
                try transaction.add(.init(key: order, owner: seat, seconds: 86_400), to: shop)
                return seat
            },
            HTTPRoute("GET", "/money", needs: .read) { _ in
                .json(.integer(try await shop.report(nil).reduce(0) { $0 + Int64($1?.money ?? 0) }))
            },
        ]
    }
}

let arguments: [String] = CommandLine.arguments
guard arguments.count == 7, let id = UInt32(arguments[1]), (1...3).contains(id) else {
    print("usage: booking NODE FOLDER HTTP_ADDRESS PEER_1 PEER_2 PEER_3")
    exit(64)
}
let kraft = try KraftMultiRaft(
    .init(
        node: NodeID(id), dataDirectory: arguments[2], listen: arguments[3 + Int(id)],
        peers: [1: arguments[4], 2: arguments[5], 3: arguments[6]], placement: .automatic))
try await kraft.start()
try await KraftServer(kraft, http: arguments[3], services: [Booking()]).run()
