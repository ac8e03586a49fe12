import KraftMachines
import KraftRouting
import RaftCore
import Testing

/// `Seats` with a partition for each tenant. Its records are a computed property.
private struct Tenants: RecordStateMachine {
    static let partitionKey = PartitionKey.components(1, separator: "/")
    var seats = Seats()
    var records: Records<Int> {
        get { seats.records }
        set { seats.records = newValue }
    }

    init() { for key in ["a", "a/1", "a/2", "a2/1", "b/1"] { records[key] = 1 } }

    static func key(of call: Seats.Call) -> String { call.key ?? "" }
    static func key(of key: String) -> String? { key.isEmpty ? nil : key }

    mutating func apply(_ call: Seats.Call, at context: ApplyContext) throws -> Int {
        try seats.apply(call, at: context)
    }

    /// Walks all records in each way that there is.
    func answer(_ key: String) -> [Int] {
        if key.hasSuffix("?") { return [records["b/1"] ?? 0] }
        return [
            records.count, records.size.keyCount, records.map(\.value).reduce(0, +),
            Array(records.reversed()).count, records[from: ""].count, records[prefix: ""].count,
            records[from: key].count,
        ]
    }

    func longPollTimeout(for key: String) -> Duration? {
        records[from: key].isEmpty ? .seconds(1) : nil
    }
}

/// Its own batch looks at `timer` for each command.
private struct OwnBatch: RecordStateMachine {
    static let partitionKey = Tenants.partitionKey
    var records = Records<Int>()
    var nextDeadline: GroupTime? { records["timer"].map { _ in .never } }

    static func key(of key: String) -> String { "a/1" }
    func answer(_ key: String) -> Int? { records[key] }

    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        records["a/1", default: 0] += 1
        records[key] = nil
        return 0
    }

    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch where nextDeadline ?? .never > context.time {
            var reader = ByteReader(bytes)
            guard let key = try? String(from: &reader) else { return replies.stop() }
            replies.append(apply(key, at: context))
        }
    }
}

private struct Group {
    typealias Held = TransactionalMachine<Tenants>

    var held = Held(Tenants())
    let log = ChangeLog()
    var owned: KeyPart? = KeyPart(allOf: .key)
    /// The format of the entries, and what the group's log declares.
    var rules: (format: Int, key: PartitionKey) = (9, Tenants.partitionKey)

    subscript(key: String) -> Int? { held.machine.records[key] }

    @discardableResult
    mutating func run(_ command: Held.Command) -> Held.Ending {
        held.run(
            entries: [Held.encoding(command)], owning: owned, noting: log, format: rules.format,
            declaring: rules.key, at: 1
        )[0]
    }

    @discardableResult
    mutating func run(_ call: Seats.Call) -> Held.Ending { run(.own(call)) }

    /// Returns the keys that are locked afterwards.
    @discardableResult
    mutating func prepare(_ call: Seats.Call, as number: UInt64 = 1) throws -> [String] {
        var share = Transaction()
        share.add(Held.encoding(call), on: try #require(KeyBytes(call.key ?? "")))
        let id = TransactionID(process: 1, number: number)
        run(.transaction(.prepare(TransactionHead(id: id, primary: "~", deadline: .never), share)))
        return held.transactions.locks.filter { $0.head.id == id }.map {
            String(decoding: $0.key.bytes, as: UTF8.self)
        }
    }

    mutating func finish(_ key: KeyBytes, isCommitted: Bool = true) {
        run(.transaction(.finish(.init(process: 1, number: 1), isCommitted: isCommitted, [key])))
    }
}

@Suite struct PartitionTests {
    @Test(
        arguments: [
            (.get("b/1"), #""b/""#), (.get("a"), #"partition "a":"#), (.set("a2/9", 1), #""a2/""#),
            (.set("b/1", nil), #""b/""#), (.sum(prefix: "a"), #"partition "a":"#),
            (.clear(prefix: "b/"), #""b/""#), (.before(prefix: "a/"), #"partition "a":"#),
        ] as [(Seats.Step, String)])
    func `another partition is refused at the first call, with or without a group`(
        step: Seats.Step, other: String
    ) {
        let call = Seats.Call("a/1", .set("a/2", 7), step, .fail)
        var machine = Tenants()
        let error = #expect(throws: KraftError.self) { try machine.applyInPartition(call) }
        let message = error?.message ?? ""
        #expect(
            message.contains(#"in the partition "a/""#) && message.contains(other), "\(message)")
        var group = Group()
        // The first command of a group and the later ones take different paths.
        #expect(group.run(call) == .refused(message) && group.run(call) == .refused(message))
        #expect([machine.digest(), group.held.digest()].allSatisfy { $0 == Tenants().digest() })
    }

    @Test func `a refusal depends neither on other partitions nor on the order of the keys`() {
        var group = Group()
        let refusal = group.run(.init("a/1", .get("c/1"), .get("b/1")))
        #expect(refusal.isRefusal(naming: "\"b/\""))
        #expect(refusal == group.run(.init("a/1", .get("b/1"), .get("c/1"))))
    }

    @Test func `a walk ends where the partition ends, and a query without a key sees all`() throws {
        let machine = Tenants()
        #expect(try machine.answerInPartition("a/2") == [2, 2, 2, 2, 2, 2, 1])
        #expect(try machine.answerInPartition("a") == [1, 1, 1, 1, 1, 1, 1])
        #expect(try machine.answerInPartition("c/") == [0, 0, 0, 0, 0, 0, 0])
        #expect(try machine.answerInPartition("") == [5, 5, 5, 5, 5, 5, 5])
        #expect(throws: KraftError.self) { try machine.answerInPartition("a/?") }
    }

    @Test func `a long poll waits for its own partition`() {
        let machine = Group().held.machine
        #expect(machine.waitTime(for: "a/3") != nil && machine.waitTime(for: "a/2") == nil)
    }

    @Test func `a batch of the program's own doesn't escape the rule`() {
        typealias Held = TransactionalMachine<OwnBatch>
        var held = Held(OwnBatch())
        let endings = held.run(
            entries: ["a/2", "timer", "a/2"].map { Held.encoding($0) },
            owning: KeyPart(allOf: .key),
            noting: ChangeLog(), format: 8)
        #expect(endings[0] == .applied && endings[1].isRefusal(naming: "timer"))
        #expect(held.machine.records["a/1"] == 2)
    }

    @Test func `nothing is linked, and borders lie between partitions`() {
        var group = Group()
        for number in 0..<200 {
            group.run(.init("b/1", .set("b/\(number)", 1), .sum(prefix: "b/")))
        }
        let all = KeyPart(allOf: .key)
        #expect(group.held.linkedKeys == nil && group.held.middle(of: all) == "b/".keyBytes)
        #expect(group.held.borders(in: all, every: 1) == ["a/", "a2/", "b/"].map(\.keyBytes))
        #expect(KeyPart(.key, from: "b/".keyBytes).flatMap(group.held.middle) == nil)
    }

    @Test(arguments: [true, false])
    func `a transaction locks what it writes in its partition, until it ends`(isCommitted: Bool)
        throws
    {
        var group = Group()
        let locked = try group.prepare(
            .init("a/1", .get("a/limit"), .set("a/2", nil), .set("a/3", 5)))
        #expect(locked == ["a/1", "a/2", "a/3"] && group["a/2"] == 1 && group["a/3"] == nil)
        for step in [.get("a/3"), .set("a/limit", 1), .sum(prefix: "")] as [Seats.Step] {
            #expect(group.run(.init("a/9", step)) == .locked)
        }
        #expect(try group.prepare(.init("a/8", .set("a/limit", 1)), as: 2) == [])
        #expect(group.run(.init("a/9", .get("a/limit"), .set("a/4", 1))) == .applied)
        #expect(group.run(.init("b/1", .sum(prefix: ""))) == .applied)

        let snapshot = group.held.packed()
        group = Group()
        #expect(group.held.unpack(snapshot) == true)
        group.finish("a/1", isCommitted: isCommitted)
        #expect([group["a/2"], group["a/3"]] == (isCommitted ? [nil, 5] : [1, nil]))
        #expect(!group.held.hasLocks && group.run(.init("a/9", .set("a/limit", 1))) == .applied)
    }

    @Test(arguments: [6, 7, 8])
    func `old entries replay as under the program without a declaration`(format: Int) throws {
        var group = Group(rules: (format, .undeclared))
        var earlier = TransactionalMachine(group.held.machine.seats)
        let steps: [Seats.Step] = [.set("b/2", 5), .sum(prefix: ""), .clear(prefix: "a2/"), .count]
        for step in steps {
            let call = Seats.Call("a/1", step)
            _ = earlier.run(
                entries: [Group.Held.encoding(call)], owning: group.owned, noting: ChangeLog(),
                format: format, at: 1)
            #expect(group.run(call) == .applied && group.held.digest() == earlier.digest())
        }
        #expect(try group.prepare(.init("a/1", .set("a/2", 7))) == [])
        #expect(try group.prepare(.init("a/1", .set("a/1", 7))) == ["a/1"])

        group.rules = Group().rules
        #expect(group.run(.init("a/2", .get("a/1"))) == .locked && group.held.linkedKeys == nil)
        group.finish("a/1")
        #expect(group["a/1"] == 7 && group["b/2"] == 5 && !group.held.hasLocks)
        #expect(group.run(.init("a/1", steps[0])).isRefusal(naming: #""b/""#))
    }

    @Test func `queries and transactions keep to their position in a divided partition`() throws {
        var group = Group(owned: KeyPart(.key, from: [], to: "b/5".keyBytes))
        for (key, isWhole) in [("a/1", true), ("b/1", false)] {
            var (query, isAllowed) = (Group.Held.Query(key), true)
            query.owned = group.owned
            _ = group.held.answerUnlocked(key, on: key.keyBytes, at: .zero, &isAllowed) {
                query.owned
            }
            // The short way leaves it to the long one.
            #expect(!isAllowed && "\(group.held.answer(query))".contains("isolate") != isWhole)
        }
        #expect(try group.prepare(.init("b/1", .set("b/2", 1))) == [])
        #expect(try group.prepare(.init("b/1", .set("b/1", 2))) == ["b/1"])
    }

    @Test func `a transaction that writes more keys than a group can lock is refused`() throws {
        var group = Group()
        var call = Seats.Call("a/1")
        call.steps = (0...TransactionTable.countLimit).map { .set("a/x\($0)", 1) }
        #expect(try group.prepare(call) == [])
        call.steps.removeLast(2)
        #expect(try group.prepare(call).count == TransactionTable.countLimit)
    }
}
