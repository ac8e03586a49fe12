import KraftRouting
import Testing

@testable import KraftMachines

/// The expiry of a key that ends with "!" fails. With `Bool` for its `Kind`, it declares a partition key.
private struct Logins<Kind>: ExpiringStateMachine {
    enum Action: Codable, CaseIterable {
        case get, getOther, walk, count, delete, renew
    }
    struct Call: Codable, BinaryCodable { var key: String, action: Action }
    struct Failure: Error {}

    var records = Records<UInt64>()

    static var partitionKey: PartitionKey {
        Kind.self == Bool.self ? .components(1, separator: "/") : .undeclared
    }
    static func key(of call: Call) -> String { call.key }
    static func key(of call: Call) -> String? { call.key }

    mutating func apply(_ call: Call, at context: ApplyContext) -> Int {
        if call.action == .delete { records[call.key] = nil }
        if call.action == .renew { records[call.key] = 1_000_000 }
        return answer(call)
    }

    func answer(_ call: Call) -> Int {
        switch call.action {
        case .get, .delete, .renew: records[call.key] == nil ? 0 : 1
        case .getOther: records[call.key + "!"] == nil ? 0 : 1
        case .walk: records[prefix: call.key].count
        case .count: records.count
        }
    }

    static func deadline(of milliseconds: UInt64) -> GroupTime? {
        GroupTime(milliseconds: milliseconds)
    }
    mutating func expire(_ key: String, at context: ApplyContext) throws {
        guard key.last != "!" else { throw Failure() }
        records[key] = nil
    }
}

private struct Group<Kind> {
    typealias Held = TransactionalMachine<Logins<Kind>>

    var held: Held
    var format = 9

    /// The expiries of "a/0!" and so on have failed. "b/0" is due at 500 ms.
    init(failing count: Int, keeping keys: [String] = []) {
        var logins = Logins<Kind>()
        for number in 0..<count { logins.records["a/\(number)!"] = 10 }
        for key in keys + ["b/0"] { logins.records[key] = 500 }
        held = Held(logins)
        // The first command shows that the machine has the default batch.
        _ = run(.get, "b/0")
    }

    private mutating func run(_ entry: [UInt8]) -> Held.Ending {
        held.run(
            entries: [entry], owning: KeyPart(allOf: .key), noting: ChangeLog(), format: format,
            at: 20)[0]
    }

    mutating func run(_ action: Logins<Kind>.Action, _ key: String) -> Held.Ending {
        run(Held.encoding(Logins<Kind>.Call(key: key, action: action)))
    }

    /// Returns whether a transaction that deletes the record after this command has taken effect.
    mutating func deletes(_ key: KeyBytes, after action: Logins<Kind>.Action) -> Bool {
        var share = Transaction()
        let text = String(decoding: key.bytes, as: UTF8.self)
        for action in [action, .delete] {
            share.add(Held.encoding(Logins<Kind>.Call(key: text, action: action)), on: key)
        }
        _ = run(Held.encoding(Held.Command.transaction(.atomic(share))))
        return held.machine.records[text] == nil
    }

    func ask(_ action: Logins<Kind>.Action, _ key: String, stalledAt time: UInt64? = nil) -> String
    {
        var query = Held.Query(.init(key: key, action: action))
        query.owned = KeyPart(allOf: .key)
        query.stalledTime = time.map(GroupTime.init(milliseconds:))
        return "\(held.answer(query))"
    }
}

@Suite struct OverdueRecordTests {
    /// Many failed expiries are skipped.
    @Test(arguments: [1, 200])
    func `a call that reads a record whose expiry has failed is refused`(count: Int) {
        var group = Group<Bool>(failing: count)
        #expect((group.held.state.admission.deferredExpiries?.skipped != nil) == (count > 1))
        let calls: [(Logins<Bool>.Action, String)] = [
            (.get, "a/0!"), (.getOther, "a/0"), (.walk, "a/"), (.count, "a/x"),
        ]
        for (action, key) in calls {
            #expect(group.run(action, key).isRefusal(naming: "\"a/0!\" is past its deadline"))
            #expect(group.ask(action, key).contains("its expire has failed"))
            #expect(group.run(action, "b/0") == .applied)
            #expect(group.ask(action, "b/0").hasPrefix("own("))
        }
        #expect(group.ask(.walk, "a/x") == "own(0)")
        #expect(group.held.refusal(toScan: .all, stalledAt: nil)?.code == .badRequest)
        #expect(group.held.refusal(toScan: KeyInterval(prefix: [98]), stalledAt: nil) == nil)

        var other = group
        #expect(group.run(.delete, "a/0!") == .applied && group.ask(.get, "a/0!") == "own(0)")
        #expect(other.run(.renew, "a/0!") == .applied && other.ask(.get, "a/0!") == "own(1)")
    }

    @Test func `a transaction may delete such a record, and not read it`() {
        var (declared, plain) = (Group<Bool>(failing: 1), Group<Void>(failing: 1))
        let results: [Bool] = [
            declared.deletes("a/0!", after: .get), plain.deletes("a/0!", after: .get),
            declared.deletes("a/0!", after: .renew), plain.deletes("a/0!", after: .renew),
        ]
        #expect(results == [false, false, true, true])
    }

    @Test func `a command of format 8 finds such a record, and adds any key`() {
        var group = Group<Void>(failing: 1)
        group.format = 8
        #expect(group.run(.get, "a/0!") == .applied)
        #expect(group.run(.renew, "") == .applied)
        let isDeleted: Bool = group.deletes("a/0!", after: .get)
        #expect(isDeleted)
    }

    @Test func `a query reads no record that is due while the leader can't log`() {
        let group = Group<Bool>(failing: 0)
        #expect(group.ask(.get, "b/0", stalledAt: 499) == "own(1)")
        #expect(group.ask(.get, "b/1", stalledAt: 500) == "own(0)")
        #expect(group.ask(.get, "b/0", stalledAt: 500).hasPrefix("stalled("))
        #expect(group.ask(.count, "b/1", stalledAt: 500).hasPrefix("stalled("))
    }

    @Test(arguments: [0, 4_097])
    func `a stored key beyond the limits can be changed and deleted, and not added`(sizeBytes: Int)
    {
        let key = String(repeating: "k", count: sizeBytes)
        var group = Group<Void>(failing: 0, keeping: [key])
        #expect(group.run(.renew, key) == .applied && group.ask(.get, key) == "own(1)")
        #expect(group.run(.delete, key) == .applied)
        #expect(group.run(.renew, key).isRefusal(naming: "a key of \(sizeBytes) bytes"))
        #expect(group.ask(.get, key) == "own(0)")
    }
}
