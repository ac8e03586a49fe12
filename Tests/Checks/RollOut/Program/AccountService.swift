import Kraft
import KraftSQLite
import KraftServer
import Synchronization

/// A keyspace of one of the state machines.
enum Book {
    case records(Keyspace<Wallets<Everyone>>)
    case tenant(Keyspace<Wallets<Tenant>>)
    case rows(Keyspace<SQLiteMachine<Ledger>>)

    func propose(_ command: AccountCommand) async throws {
        switch self {
        case .records(let keyspace): _ = try await keyspace.propose(command)
        case .tenant(let keyspace): _ = try await keyspace.propose(command)
        case .rows(let keyspace): _ = try await keyspace.propose(command)
        }
    }

    func read(_ query: AccountQuery, in transaction: InteractiveTransaction) async throws
        -> Statement
    {
        switch self {
        case .records(let keyspace): try await transaction.read(query, in: keyspace)
        case .tenant(let keyspace): try await transaction.read(query, in: keyspace)
        case .rows(let keyspace): try await transaction.read(query, in: keyspace).get()
        }
    }

    func add(_ command: AccountCommand, to transaction: InteractiveTransaction) throws {
        switch self {
        case .records(let keyspace): try transaction.add(command, to: keyspace)
        case .tenant(let keyspace): try transaction.add(command, to: keyspace)
        case .rows(let keyspace): try transaction.add(command, to: keyspace)
        }
    }
}

/// The routes that the driver calls. It opens each keyspace after each start.
final class AccountService: KraftService {
    private struct Account: Decodable { var keyspace: String, name: String }
    private struct Transfer: Decodable { var id: String, amount: Int, from: Account, to: Account }
    private struct Write: Decodable { var id: String, account: Account, milliseconds: Int? }

    private let kraft: KraftMultiRaft
    /// A deleted keyspace stays here, so that the driver can try to write to it.
    private let books = Mutex<[String: Book]>([:])

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        [
            route("open", open), route("delete", delete), route("write", write),
            route("transfer", transfer), route("statement", statement), route("digest", digest),
        ]
    }

    private func route<Body: Decodable, Answer: Encodable>(
        _ name: String, _ handle: @escaping @Sendable (Body) async throws -> Answer
    ) -> HTTPRoute {
        HTTPRoute("POST", "/\(name)", needs: .write) { request in
            .json(try JSON(encoding: try await handle(request.decode(Body.self))))
        }
    }

    private func book(of account: Account) throws -> Book {
        guard let book = books.withLock({ $0[account.keyspace] }) else {
            throw KraftError(.unavailable, "\(account.keyspace) isn't open on this node")
        }
        return book
    }

    @Sendable private func open(_ name: String) async throws -> Bool {
        let routing = KeyspaceRouting.range(borders: name.hasPrefix("tenant") ? [] : ["m"])
        let book: Book =
            if name.hasSuffix("sql") {
                .rows(try await kraft.keyspace(name, routing) { SQLiteMachine(Ledger()) })
            } else if name.hasPrefix("tenant") {
                .tenant(try await kraft.keyspace(name, routing) { Wallets<Tenant>() })
            } else {
                .records(try await kraft.keyspace(name, routing) { Wallets<Everyone>() })
            }
        books.withLock { $0[name] = book }
        return true
    }

    @Sendable private func delete(_ name: String) async throws -> Bool {
        try await kraft.deleteKeyspace(name).wait(timeout: .seconds(60))
        return true
    }

    @Sendable private func write(_ write: Write) async throws -> Bool {
        let name: String = write.account.name
        try await book(of: write.account).propose(
            write.milliseconds.map { .hold(name, id: write.id, milliseconds: $0) }
                ?? .enter(name, id: write.id, amount: 0))
        return true
    }

    @Sendable private func transfer(_ transfer: Transfer) async throws -> Bool {
        let sides = [(transfer.from, -transfer.amount), (transfer.to, transfer.amount)]
        try await kraft.transaction { transaction in
            for (account, amount) in sides {
                let book: Book = try self.book(of: account)
                let before = try await book.read(.balance(account.name), in: transaction)
                try book.add(.setBalance(account.name, before.balance + amount), to: transaction)
                try book.add(.enter(account.name, id: transfer.id, amount: amount), to: transaction)
            }
        }
        return true
    }

    @Sendable private func statement(of account: Account) async throws -> Statement {
        switch try book(of: account) {
        case .records(let keyspace): try await keyspace.read(.statement(account.name))
        case .tenant(let keyspace): try await keyspace.read(.statement(account.name))
        case .rows(let keyspace): try await keyspace.read(.statement(account.name)).get()
        }
    }

    /// The applied index and the digest of this node's replica.
    @Sendable private func digest(of group: String) async throws -> [String] {
        let (digest, index) = try await kraft.digest(of: group)
        return ["\(index)", "\(digest)"]
    }
}
