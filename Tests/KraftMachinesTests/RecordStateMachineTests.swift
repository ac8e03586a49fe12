import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

private struct Accounts: RecordStateMachine {
    struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
    var records = Records<Int>()

    static func key(of deposit: Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

/// Has keys of bytes, a constant and refusals. Its commands and queries have the same type.
private struct Tickets: RecordStateMachine {
    let limit: Int
    var records = Records<Int>()

    static func key(of seat: [UInt8]) -> [UInt8] { seat }
    static func isRefusal(_ isSold: Bool) -> Bool { !isSold }
    mutating func apply(_ seat: [UInt8], at context: ApplyContext) -> Bool {
        guard records[seat, default: 0] < limit else { return false }
        records[seat, default: 0] += 1
        return true
    }
    func answer(_ seat: [UInt8]) -> Int? { records[seat] }
}

/// Its queries are strings, but no keys.
private struct Words: RecordStateMachine {
    var records = Records<Bool>()

    static func key(of word: String) -> String { word }
    static func key(of prefix: String) -> String? { nil }
    mutating func apply(_ word: String, at context: ApplyContext) -> Bool {
        records[word] = true
        return true
    }
    func answer(_ prefix: String) -> Int { records[prefix: prefix].count }
}

/// Counts in its own record. Some commands also use others.
private struct Meddler: RecordStateMachine {
    var records = Records<Int>()

    static func key(of deed: String) -> String { deed }
    mutating func apply(_ deed: String, at context: ApplyContext) -> Int {
        records[deed, default: 0] += 1
        switch deed {
        case "write": records["other"] = 2
        case "delete": records["other"] = nil
        case "read": return records["other"] ?? 0
        case "neighbour": records["good", default: 0] += 1
        case "count": return records.count
        case "scan": return records[prefix: "o"].count
        case "clear": records = Records()
        default: break
        }
        return 0
    }
    func answer(_ key: String) -> Int? { records[key] }
}

/// Wraps another machine, and counts the records that it absorbs.
private struct Counted: RecordStateMachine {
    var accounts = Accounts()
    var count = 0
    var records: Records<Int> {
        get { accounts.records }
        set { accounts.records = newValue }
    }

    static func key(of deposit: Accounts.Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Accounts.Deposit, at context: ApplyContext) -> Int {
        accounts.apply(deposit, at: context)
    }
    func answer(_ account: String) -> Int? { records[account] }
    mutating func absorb(_ part: Counted) {
        count += part.records.count
        accounts.absorb(part.accounts)
    }
}

@Suite("State machines of records")
struct RecordStateMachineTests {
    private let context = ApplyContext(index: LogIndex(1))
    private let head = TransactionHead(
        id: TransactionID(process: 7, number: 1), primary: KeyBytes("home".utf8)!,
        deadline: GroupTime(milliseconds: 10_000))

    private func transaction<Machine: KeyedStateMachine>(
        _: Machine.Type, _ commands: [Machine.Command]
    ) -> Transaction {
        var transaction = Transaction()
        for command in commands {
            var writer = ByteWriter()
            command.encode(into: &writer)
            transaction.add(writer.bytes, on: KeyBytes(Machine.key(of: command))!)
        }
        return transaction
    }

    private func transfer(from: String, to: String) -> Transaction {
        transaction(
            Accounts.self, [.init(account: from, amount: -5), .init(account: to, amount: 5)])
    }

    @Test("a keyspace sees the keys of commands and queries as bytes")
    func keys() {
        func key<Schema: KeyspaceSchema>(_: Schema.Type, query: Schema.Query) -> [UInt8]? {
            Schema.key(of: query)
        }
        #expect(transfer(from: "a", to: "é").keys.map(\.bytes) == [[97], [0xC3, 0xA9]])
        #expect(key(Accounts.self, query: "a") == [97])
        #expect(key(Tickets.self, query: [1]) == [1])
        #expect(key(Words.self, query: "a") == nil)
    }

    @Test("a refused command undoes its transaction, and parts keep the machine's constants")
    func refusal() {
        var held = TransactionalMachine(Tickets(limit: 2))
        _ = held.apply(.atomic(transaction(Tickets.self, [[1], [2], [1]])), at: context)
        let digest = held.digest()
        let reply = held.apply(.atomic(transaction(Tickets.self, [[2], [3], [1]])), at: context)
        #expect(reply == .refused(.step(2, reply: [0])))
        #expect(held.machine.records.map(\.value) == [2, 1] && held.digest() == digest)
        #expect(held.stateSize == StateSize(keyCount: 2, byteCount: 18))
    }

    @Test(
        "a transaction whose command uses another record fails, and changes nothing",
        arguments: ["write", "delete", "read", "neighbour", "count", "scan", "clear"])
    func otherRecords(deed: String) {
        var machine = Meddler()
        machine.records["other"] = 1
        var held = TransactionalMachine(machine)
        let share = transaction(Meddler.self, ["good", deed])
        for command: TransactionCommand in [
            .atomic(share), .prepare(head, share), .decide(head, others: [], share),
        ] {
            #expect(held.apply(command, at: context) == .otherRecord)
            #expect(held.digest() == machine.digest() && !held.hasLocks)
        }
        _ = held.apply(.atomic(transaction(Meddler.self, ["good", "good"])), at: context)
        #expect(held.machine.records.map(\.value) == [2, 1])
    }

    @Test("a transaction bypasses only the default methods of a machine")
    func ownMethods() {
        var (plain, held) = (TransactionalMachine(Accounts()), TransactionalMachine(Counted()))
        _ = plain.apply(.atomic(transfer(from: "ada", to: "bob")), at: context)
        _ = held.apply(.atomic(transfer(from: "ada", to: "bob")), at: context)
        #expect(plain.state.cache.hasDefaultParts == true && held.machine.count == 2)
    }

    @Test("a seal waits for other keyspaces, and survives a snapshot and a move")
    func seal() throws {
        var mark = ByteWriter()
        TransactionMark.write(to: &mark)
        let foreign = try #require(KeyBytes(mark.bytes + [1, 97, 98]))
        let share = transfer(from: "ada", to: "bob")
        var first = TransactionalMachine(Accounts())
        func reply(_ command: TransactionCommand, _ held: inout TransactionalMachine<Accounts>)
            -> TransactionReply?
        {
            guard case .transaction(let reply) = held.apply(.transaction(command), at: context)
            else { return nil }
            return reply
        }
        _ = reply(.decide(head, others: [foreign], share), &first)
        #expect(reply(.seal, &first) == .locked)
        _ = reply(.settle([head.id], isOver: true), &first)
        #expect(reply(.seal, &first) == .finished)

        var second = TransactionalMachine(Accounts())
        let elsewhere = TransactionHead(id: head.id, primary: foreign, deadline: head.deadline)
        _ = reply(.prepare(elsewhere, share), &second)
        #expect(reply(.seal, &second) == .locked)

        var restored = TransactionalMachine(Accounts())
        let isRead = restored.unpack(first.packed())
        var held = TransactionalMachine(Accounts())
        held.absorb(restored.split(off: KeyPart(allOf: .key)))
        #expect(isRead && reply(.atomic(share), &held) == .locked)
        #expect(reply(.decide(head, others: [foreign], share), &held) == .aborted)
        _ = held.apply(.own(.init(account: "ada", amount: 1)), at: context)
        #expect(held.machine.records.map(\.value) == [-5, 5])
    }

    @Test("a prepared transaction survives a snapshot and a split")
    func prepared() throws {
        var first = TransactionalMachine(Accounts())
        for account in ["ada", "bob"] {
            _ = first.apply(.own(.init(account: account, amount: 10)), at: context)
        }
        let share = transfer(from: "ada", to: "bob")
        _ = first.apply(.prepare(head, share), at: context)
        var held = TransactionalMachine(Accounts())
        let isRead = held.unpack(first.packed())
        #expect(isRead && held.digest() == first.digest())
        let middle = try #require(held.middle(of: KeyPart(allOf: .key)))
        var upper = held.split(off: try #require(KeyPart(.key, from: middle)))
        _ = upper.apply(.finish(head.id, isCommitted: true, share.keys), at: context)
        #expect(upper.machine.records.map(\.value) == [15])
        held.absorb(upper)
        _ = held.apply(.finish(head.id, isCommitted: true, share.keys), at: context)
        #expect(held.machine.records.map(\.value) == [5, 15] && !held.hasLocks)
    }

    @Test("a transaction copies no page")
    func copiesNothing() {
        func addresses(_ held: TransactionalMachine<Accounts>) -> [RecordPage] {
            let records = held.machine.records
            return [records.table.page(at: .start, height: 1)] + records.table.leaves
        }
        func fresh() -> TransactionalMachine<Accounts> {
            var accounts = Accounts()
            for number in 1_000..<2_000 { accounts.records[String(number)] = 10 }
            return TransactionalMachine(accounts)
        }
        var held = fresh()
        let before = addresses(held)
        let share = transfer(from: "1010", to: "1600")
        // Two copies could end up at the first address again. So each step is checked.
        for command: TransactionCommand in [
            .atomic(share), .prepare(head, share), .finish(head.id, isCommitted: true, share.keys),
        ] {
            _ = held.apply(command, at: context)
            #expect(addresses(held) == before)
        }
        #expect(held.machine.answer("1010") == 0 && held.machine.answer("1600") == 20)
    }
}
