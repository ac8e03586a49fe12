import KraftMachines
import KraftRouting
import RaftCore
import Testing

private protocol Score: BinaryCodable {
    static var migrations: [Migration] { get }
    init()
    var count: Int { get set }
}

extension Score { static var migrations: [Migration] { [] } }

private struct Failed: Error {}

private struct Positive: Codable, Score { var count = 0 }
extension Positive {
    init(from decoder: any Decoder) throws {
        count = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .count)
        guard count >= 0 else { throw Failed() }
    }
}

private struct Signed: Codable, Score {
    static let migrations = [Migration("signed")]
    var count = 0
}

private final class Object: Codable, Score, @unchecked Sendable { var count = 0 }
private struct Holder: Codable, Score {
    var objects = [Object()]
    var count: Int {
        get { objects[0].count }
        set { objects[0].count = newValue }
    }
}

private struct WithFax: Codable, Score {
    struct Office: Codable { var city = "Oslo", fax: String? = "556" }
    var fax: String? = "555", count = 0, offices = [Office()]
}

private struct WithoutFax: Codable, Score {
    static let migrations = [
        Migration(
            "no-fax", convert: { (old: WithFax) in WithoutFax(count: old.count) },
            revert: { WithFax(fax: nil, count: $0.count, offices: [.init(fax: nil)]) })
    ]
    var count = 0
}

private enum Action: Codable {
    case add(Int)
    case set(Int?)
    case poke, pokeAll, fail
}

private struct Scores<Value: Score>: RecordStateMachine {
    struct Call: Codable, BinaryCodable { var key: String, actions: [Action] }
    static var migrations: [Migration] { Value.migrations }
    var records = Records<Value>()

    static func key(of call: Call) -> String { call.key }
    func answer(_ key: String) -> Int? { records[key]?.count }

    mutating func apply(_ call: Call, at context: ApplyContext) throws -> Bool {
        for action in call.actions {
            switch action {
            case .add(let amount): records[call.key, default: Value()].count += amount
            case .set(let count):
                var value = Value()
                value.count = count ?? 0
                records[call.key] = count == nil ? nil : value
            case .poke:
                var value = records[call.key]
                value?.count += 1
            case .pokeAll: for var record in records[prefix: call.key] { record.value.count += 1 }
            case .fail: throw Failed()
            }
        }
        return true
    }
}

private struct Group<Value: Score> {
    typealias Held = TransactionalMachine<Scores<Value>>
    var held = Held(Scores())

    subscript(key: String) -> String {
        switch held.answer(Held.Query(key)) {
        case .own(let count): count.map(String.init) ?? "nil"
        default: "refused"
        }
    }

    @discardableResult
    mutating func run(_ entries: [[UInt8]]) -> [Held.Ending] {
        held.run(entries: entries, owning: KeyPart(allOf: .key), noting: ChangeLog(), format: 7)
    }

    func entry(_ key: String, _ actions: [Action]) -> [UInt8] {
        Held.encoding(Scores<Value>.Call(key: key, actions: actions))
    }

    @discardableResult
    mutating func run(_ key: String, _ actions: Action...) -> Held.Ending {
        run([entry(key, actions)])[0]
    }

    /// Returns whether a transaction on the key "a" has committed.
    mutating func transact(_ actions: Action...) -> Bool {
        var share = Transaction()
        share.add(entry("a", actions), on: "a")
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: "~", deadline: .never)
        run([Held.encoding(Held.Command.transaction(.prepare(head, share)))])
        defer {
            run([
                Held.encoding(Held.Command.transaction(.finish(head.id, isCommitted: true, ["a"])))
            ])
        }
        return held.hasLocks
    }

    func restored<Next>(as _: Next.Type) -> Group<Next>? {
        var next = Group<Next>()
        return next.held.unpack(held.packed()) ? next : nil
    }

    /// Returns whether the snapshot is kept.
    func capture(_ inspection: SnapshotInspection) -> Bool {
        var (snapshot, writer) = (held.snapshot().inspected(by: inspection), ByteWriter())
        while snapshot.writePiece(into: &writer) { writer.removeAll() }
        return snapshot.failure == nil
    }
}

@Suite struct OddRecordTests {
    /// The key "a" is set aside, and "b" has 7.
    private func spoiled() -> Group<Positive> {
        var group = Group<Positive>()
        group.run("b", .add(7))
        group.run("a", .add(1))
        let first = SnapshotInspection(after: nil)
        #expect(group.capture(first))
        group.run("a", .add(-2))
        let second = SnapshotInspection(after: first)
        #expect(!group.capture(second) && group["a"] == "-1")
        group.run(second.entries)
        #expect(group.capture(SnapshotInspection(after: second)))
        return group
    }

    @Test(arguments: [false, true])
    func `an unreadable record costs its key until it is overwritten`(isRestored: Bool) throws {
        var group = isRestored ? try #require(spoiled().restored(as: Positive.self)) : spoiled()
        let endings = [group.run("a", .add(5)), group.run("a", .pokeAll), group.run("c", .add(-1))]
        #expect(endings.allSatisfy { $0.isRefusal(naming: "its own type") })
        group.run("a", .set(1), .fail)
        let commits = [group.transact(.add(5)), group.transact(.set(-1)), group.transact()]
        #expect(commits == [false, false, true])
        #expect([group["a"], group["b"], group["c"]] == ["refused", "7", "nil"])
        for count in [3, nil] {
            var (single, locked) = (group, group)
            single.run([single.entry("a", [.set(count)]), single.entry("b", [.fail])])
            _ = locked.transact(.set(count))
            #expect(single["a"] == (count == nil ? "nil" : "3") && locked["a"] == single["a"])
            #expect(single.held.unreadableKey == nil && locked.held.unreadableKey == nil)
        }
    }

    @Test func `its bytes outlive a backup, a split and a merge, and a migration recovers them`()
        throws
    {
        var source = Group<Positive>()
        source.run("a", .add(-1))
        var group = try #require(source.restored(as: Signed.self))
        let part = Group(held: group.held.split(off: KeyPart(only: ["a".keyBytes])))
        #expect(part["a"] == "refused" && group.held.unreadableKey == nil)
        group.held.absorb(part.held)
        group.run([MigrationCommand.bytes(step: 1, of: Scores<Signed>.declaredSteps)])
        #expect(group["a"] == "-1" && group.held.unreadableKey == nil)
    }

    @Test(arguments: [1, -1]) func `an unreadable whole state gets no snapshot`(count: Int) {
        struct Whole: StateMachine, Codable, BinaryCodable {
            var score: Positive
            func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
            func answer(_ query: Void) -> Int { score.count }
        }
        var snapshot = Whole(score: Positive(count: count)).snapshot().inspected(
            by: .init(after: nil))
        var writer = ByteWriter()
        while snapshot.writePiece(into: &writer) {}
        #expect((snapshot.failure == nil) == (count > 0))
    }

    @Test func `a changed type is refused, even for one record`() {
        var group = Group<Signed>()
        for key in 0..<20 { group.run("\(key)", .add(key - 1)) }
        #expect(group.restored(as: Positive.self) == nil)
    }

    @Test func `a change in place is stored, undone, and hidden from copies`() throws {
        func check<Value: Score>(_: Value.Type) throws {
            var (group, plain) = (Group<Value>(), Group<Value>())
            group.run("a", .set(0), .poke)
            let copy = group
            group.run("a", .poke, .poke, .pokeAll)
            group.run("a", .poke, .add(1), .poke)
            group.run("a", .poke, .add(1), .fail)
            group.run("b", .set(0), .poke, .set(nil))
            _ = group.transact(.poke)
            group.run("a", .poke)
            plain.run("a", .set(9))
            #expect([copy["a"], group["a"], group["b"]] == ["1", "9", "nil"])
            #expect(group.held.digest() == plain.held.digest())
        }
        try check(Object.self)
        try check(Holder.self)
    }

    @Test func `a removed field stays until its step, and proves nothing`() throws {
        var old = Group<WithFax>()
        old.run("a", .add(1))
        var new = try #require(old.restored(as: WithoutFax.self))
        _ = (old.run("a", .add(1)), old.transact(.add(1)))
        _ = (new.run("a", .add(1)), new.transact(.add(1)))
        #expect(old.held.packed() == new.held.packed() && new["a"] == "3")
        for (amount, differs) in [(1, false), (2, true)] {
            old.run("b", .add(1))
            new.run("b", .add(amount))
            let note = try #require(old.held.fingerprint(comparableTo: nil))
            let outline = try #require(old.held.outline(round: 0))
            #expect((new.held.fingerprint(comparableTo: note)?.hash != note.hash) == differs)
            #expect(
                (new.held.outline(round: 0)?.verdict(against: outline) == .different) == differs)
        }
    }
}
