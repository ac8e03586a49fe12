import Foundation
import Kraft
import KraftQueueService
import KraftServer

enum Refusal: Error, Codable, BinaryCodable {
    case emailTaken, noAccount, soldOut, notHeld, tooLittleMoney
}

struct Account: Codable, BinaryCodable { var money: Int }

struct Seat: Codable, BinaryCodable {
    var buyer: String
    var price: Int
    /// When the buyer's hold ends; nil once the seat is paid for.
    var heldUntil: GroupTime?
}

/// Lets a repeated request get the first answer.
struct Order: Codable, BinaryCodable { var ticket: String, keptUntil: GroupTime }

struct Mail: Codable { var to: String, ticket: String }

/// Accounts, orders and seats. Money moves from an account to the seat that it buys.
struct Shop: ExpiringStateMachine {
    /// Each user is a partition, such as `user/ada/`, and so is each show. A command may use its whole
    /// partition. An order changes a user and a show, so it is a transaction.
    static let partitionKey = PartitionKey.components(2, separator: "/")

    static func account(of user: String) -> String { "user/\(user)/account" }
    static func order(_ id: String, of user: String) -> String { "user/\(user)/order/\(id)" }
    static func seat(_ number: Int, in show: String) -> String { "show/\(show)/seat/\(number)" }

    enum Record: Codable, BinaryCodable {
        case account(Account)
        case order(Order)
        case seat(Seat)
    }
    var records = Records<Record>()

    // MARK: Commands

    enum Command: Codable, BinaryCodable {
        case register(user: String)
        /// Holds the first free one of a show's four seats for three seconds.
        case hold(show: String, user: String)
        /// Takes the price from the account, and remembers the order for a day.
        case pay(user: String, order: String, ticket: String, price: Int)
        case sell(show: String, seat: Int, user: String, price: Int)
    }

    enum Reply: Codable, BinaryCodable {
        case done
        case held(seat: Int)
    }

    static func key(of command: Command) -> String {
        switch command {
        case .register(let user), .pay(let user, _, _, _): account(of: user)
        case .hold(let show, _): seat(1, in: show)
        case .sell(let show, let number, _, _): seat(number, in: show)
        }
    }

    mutating func apply(_ command: Command, at context: ApplyContext) throws -> Reply {
        let key: String = Shop.key(of: command)
        switch command {
        case .register:
            guard records[key] == nil else { throw Refusal.emailTaken }
            records[key] = .account(Account(money: 100))
        case .hold(let show, let user):
            guard let free = (1...4).first(where: { records[Shop.seat($0, in: show)] == nil })
            else { throw Refusal.soldOut }
            records[Shop.seat(free, in: show)] = .seat(
                Seat(buyer: user, price: 10, heldUntil: context.time + .seconds(3)))
            return .held(seat: free)
        case .pay(let user, let id, let ticket, let price):
            guard case .account(let account) = records[key] else { throw Refusal.noAccount }
            guard account.money >= price else { throw Refusal.tooLittleMoney }
            records[key] = .account(Account(money: account.money - price))
            records[Shop.order(id, of: user)] = .order(
                Order(ticket: ticket, keptUntil: context.time + .seconds(86_400)))
        case .sell(_, _, let user, let price): records[key] = .seat(Seat(buyer: user, price: price))
        }
        return .done
    }

    // MARK: Queries

    enum Query: Codable, BinaryCodable {
        case order(String, user: String)
        case seat(Int, show: String)
        /// The money in all accounts and sold seats of a group.
        case money
    }

    enum Answer: Codable, BinaryCodable {
        case order(Order)
        case seat(Seat)
        case money(Int)
        case notFound
    }

    static func key(of query: Query) -> String? {
        switch query {
        case .order(let id, let user): order(id, of: user)
        case .seat(let number, let show): seat(number, in: show)
        case .money: nil
        }
    }

    func answer(_ query: Query) -> Answer {
        guard let key: String = Shop.key(of: query) else {
            return .money(records.reduce(0) { $0 + Shop.money(in: $1.value) })
        }
        return switch records[key] {
        case .order(let order): .order(order)
        case .seat(let seat): .seat(seat)
        case .account, nil: .notFound
        }
    }

    private static func money(in record: Record) -> Int {
        switch record {
        case .account(let account): account.money
        case .seat(let seat): seat.heldUntil == nil ? seat.price : 0
        case .order: 0
        }
    }

    // MARK: Deadlines

    static func deadline(of record: Record) -> GroupTime? {
        switch record {
        case .account: nil
        case .order(let order): order.keptUntil
        case .seat(let seat): seat.heldUntil
        }
    }

    mutating func expire(_ key: String, at context: ApplyContext) { records[key] = nil }
}

struct Booking: KraftService {
    let queues: QueueService

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let shop = try await server.kraft.keyspace("shop", .hash(groups: 3)) { Shop() }
        return [
            post("/users/{email}") { request in
                let user: String = try request.name(at: 0)
                _ = try await shop.propose(.register(user: user))
                return .string(user)
            },
            post("/users/{email}/holds/{show}") { request in
                let reply: Shop.Reply = try await shop.propose(
                    .hold(show: request.name(at: 1), user: request.name(at: 0)))
                guard case .held(let seat) = reply else { throw Refusal.soldOut }
                return .integer(Int64(seat))
            },
            post("/users/{email}/orders/{id}/{show}/{seat}") { request in
                guard let seat = Int(try request.text(at: 3)) else {
                    throw KraftError(.badRequest, "seat: must be a number")
                }
                return .string(
                    try await buy(
                        seat, of: request.name(at: 2), for: request.name(at: 0),
                        order: request.name(at: 1), in: shop))
            },
            HTTPRoute("GET", "/money", needs: .read) { _ in
                var sum: Int = 0
                for case .money(let money) in try await shop.report(.money) { sum += money }
                return .json(.integer(Int64(sum)))
            },
        ]
    }

    /// Buys a held seat, and returns its ticket. The payment, the sale and the mail take effect together, and
    /// only if both reads still hold.
    private func buy(
        _ number: Int, of show: String, for user: String, order id: String, in shop: Keyspace<Shop>
    ) async throws -> String {
        let jobs: Keyspace<QueueShard> = try await queues.keyspace()
        return try await shop.transaction { transaction in
            if case .order(let earlier) = try await transaction.read(
                .order(id, user: user), in: shop)
            {
                return earlier.ticket
            }
            guard
                case .seat(let seat) = try await transaction.read(
                    .seat(number, show: show), in: shop),
                seat.buyer == user, seat.heldUntil != nil
            else { throw Refusal.notHeld }
            let ticket: String = "\(show)-\(number)"
            try transaction.add(
                .pay(user: user, order: id, ticket: ticket, price: seat.price), to: shop)
            try transaction.add(
                .sell(show: show, seat: number, user: user, price: seat.price), to: shop)
            try transaction.enqueue(
                JobRequest(Mail(to: user, ticket: ticket)), to: "mail", in: jobs)
            return ticket
        }
    }

    /// A route that answers a refusal with 409. Other errors keep their status, such as 504 for an unknown outcome.
    private func post(
        _ path: String, _ body: @escaping @Sendable (ServerRequest) async throws -> JSON
    )
        -> HTTPRoute
    {
        HTTPRoute("POST", path, needs: .write) { request in
            do { return .json(try await body(request)) } catch {
                guard let refusal = error.refusal(as: Refusal.self) else { throw error }
                return .json(.string("\(refusal)"), status: 409)
            }
        }
    }
}

extension ServerRequest {
    /// A name from the path that goes into a key. With a slash, it could reach into another partition.
    func name(at position: Int) throws -> String {
        let name: String = try text(at: position)
        guard name.utf8.count <= 256, !name.utf8.contains(UInt8(ascii: "/")) else {
            throw KraftError(.badRequest, "a name has at most 256 bytes, and no slash")
        }
        return name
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
let queues = QueueService()
try await KraftServer(kraft, http: arguments[3], services: [queues, Booking(queues: queues)]).run()
