import KraftKeyValue
import KraftMachines
import RaftCore
import Testing

/// Changes its records in the ways that a command can.
private struct Notes: RecordStateMachine {
    enum Edit: Codable, BinaryCodable {
        case set(String, Int?)
        case setTwice(String)
        case setAndRollBack(String)
        case takeOut(String)
        case replaceAll
    }

    var records = Records<Int>()

    static func key(of edit: Edit) -> String { if case .set(let key, _) = edit { key } else { "" } }

    mutating func apply(_ edit: Edit, at context: ApplyContext) -> Bool {
        switch edit {
        case .set(let key, let value): records[key] = value
        case .setTwice(let key): for _ in 1...2 { records[key, default: 0] += 1 }
        case .setAndRollBack(let key):
            let before = records
            records[key] = -1
            records = before
        case .takeOut(let key): _ = records.split(off: [Array(key.utf8)])
        case .replaceAll: records = Records()
        }
        return true
    }

    mutating func advance(at context: ApplyContext) { records["expiring"] = nil }

    func answer(_ key: String) -> Int? { records[key] }
}

extension FollowableState {
    /// Applies commands from the index `first` on. Returns the changes as "position key value"; nil if
    /// they can't be told. A version that isn't the position follows after "@".
    fileprivate mutating func changes(
        by commands: [[UInt8]], from first: UInt64 = 1, time: UInt64 = 0, advances: Bool = false,
        _ describe: ([UInt8]) -> String = { String(decoding: $0, as: UTF8.self) }
    ) -> [String]? {
        func context(_ offset: Int) -> ApplyContext {
            ApplyContext(
                index: LogIndex(first + UInt64(offset)), time: GroupTime(milliseconds: time))
        }
        let (log, all) = (ChangeLog(), Array(commands.joined()))
        all.withUnsafeBytes { bytes in
            var (start, replies) = (0, ReplyBuffer())
            let entries = commands.enumerated().map { offset, command in
                defer { start += command.count }
                return CommittedBatch.Entry(
                    context: context(offset),
                    bytes: .init(rebasing: bytes[start..<start + command.count]))
            }
            entries.withUnsafeBufferPointer {
                apply(
                    CommittedBatch($0), after: advances ? context(0) : nil, auditing: nil,
                    replies: &replies,
                    noting: log)
            }
        }
        defer { withExtendedLifetime(log) {} }
        var (reader, lines) = (ByteReader(log.bytes), [String]())
        while let record = try? ChangeRecord(from: &reader) {
            var value = record.value.map { describe(Array($0)) } ?? "-"
            if record.version != record.position { value += " @\(record.version)" }
            lines.append(
                "\(record.position) \(String(decoding: record.key, as: UTF8.self)) \(value)")
        }
        return log.isIncomplete ? nil : lines
    }
}

private func bytes(_ value: some BinaryCodable) -> [UInt8] {
    var writer = ByteWriter()
    value.encode(into: &writer)
    return writer.bytes
}

@Suite struct ChangeLogTests {
    @Test func `records note what each entry has made of a key, however it was written`() {
        var machine = TransactionalMachine(Notes())
        func changes(_ edits: Notes.Edit...) -> [String]? {
            machine.changes(by: edits.map(bytes)) { value in
                value.withUnsafeBytes {
                    var reader = ByteReader($0)
                    return "\((try? Int(from: &reader)) ?? 0)"
                }
            }
        }
        #expect(changes(.set("a", 1), .set("a", 2), .setTwice("b")) == ["1 a 1", "2 a 2", "3 b 2"])
        #expect(changes(.set("a", 2), .set("missing", nil), .setAndRollBack("b")) == [])
        #expect(
            changes(.takeOut("b"), .set("a", nil), .set("c", 3)) == ["1 b -", "2 a -", "3 c 3"])
        #expect(changes(.replaceAll, .set("d", 4)) == nil)
        #expect(changes(.set("d", 5)) == ["1 d 5"])
    }

    @Test func `a transaction notes its existing records before those that it adds`() {
        struct Marks: RecordStateMachine {
            var records = Records<Int>()

            static func key(of name: String) -> String { name }
            mutating func apply(_ name: String, at context: ApplyContext) -> Bool {
                records[name, default: 0] += 1
                return true
            }
            func answer(_ name: String) -> Int? { records[name] }
        }
        var (machine, share) = (TransactionalMachine(Marks()), Transaction())
        for name: String in ["a", "b"] { share.add(bytes(name), on: KeyBytes(name.utf8)!) }
        let atomic = TransactionalMachine<Marks>.Command.transaction(.atomic(share))
        let changes = machine.changes(by: [bytes("b"), bytes(atomic)]) { "\($0[0])" }
        #expect(changes == ["1 b 1", "2 b 2", "2 a 1"])
    }

    @Test func `the store notes writes, expiry and eviction, but no refusal and no new expiry`() {
        var store = Store()
        let writes: [Store.Command] = [
            .put("a", value: [UInt8](text: "1")), .increment("a", by: 2),
            .append("a", value: [UInt8](text: "x")), .put("a", value: [], ifVersion: .zero),
            .put("b", value: [], expiry: .after(milliseconds: 5)),
            .expire("b", .after(milliseconds: 9)), .delete("missing"),
        ]
        #expect(store.changes(by: writes.map(bytes)) == ["1 a 1", "2 a 3", "3 a 3x", "5 b "])
        #expect(store.changes(by: [], from: 8, time: 10, advances: true) == ["8 b -"])
        var eviction: [UInt8] = []
        for _ in 0..<4 where eviction.isEmpty { eviction = store.eviction(perMille: 1_000) }
        #expect(store.changes(by: [eviction], from: 9) == ["9 a -"])
    }

    private let head = TransactionHead(
        id: TransactionID(process: 1, number: 1), primary: "z", deadline: .never)

    @Test(arguments: [false, true])
    func `the version of a key that expires during a transaction doesn't fall`(keepsValue: Bool) {
        var (store, share) = (Store(), Transaction())
        let put: Store.Command = .put(
            "a", value: [UInt8](text: "1"), expiry: .after(milliseconds: 5))
        #expect(store.changes(by: [bytes(put)]) == ["1 a 1"])
        var eviction: [UInt8] = []
        for _ in 0..<4 where eviction.isEmpty { eviction = store.eviction(perMille: 1_000) }
        share.add(keepsValue ? .expire("a", .never) : .put("a", value: [UInt8](text: "2")))
        let prepare = bytes(TransactionCommand.prepare(head, share))
        #expect(!eviction.isEmpty)
        #expect(store.changes(by: [prepare, eviction], from: 10) == [])
        let expiry = store.changes(by: [], from: 20, time: 9, advances: true)
        #expect(expiry == [keepsValue ? "20 a - @1" : "20 a - @9"])
        let finish = bytes(TransactionCommand.finish(head.id, isCommitted: true, ["a"]))
        let commit = store.changes(by: [finish], from: 30, time: 9)
        #expect(commit == [keepsValue ? "30 a 1 @1" : "30 a 2 @10"])
    }

    @Test func `the version of a key that expires during a pipeline's transaction doesn't fall`() {
        var (store, share, edits) = (Store(), Transaction(), EditWriter())
        [UInt8](text: "a").withUnsafeBytes { edits.add(.set, key: $0, value: $0) }
        share.allowsBulk = true
        share.add(eachOf: edits)
        let put: Store.Command = .put("a", value: [], expiry: .after(milliseconds: 5))
        let prepare = bytes(TransactionCommand.prepare(head, share))
        #expect(store.changes(by: [bytes(put), prepare], from: 9) == ["9 a "])
        #expect(store.changes(by: [], from: 20, time: 9, advances: true) == ["20 a - @9"])
        let finish = bytes(TransactionCommand.finish(head.id, isCommitted: true, ["a"]))
        #expect(store.changes(by: [finish], from: 30, time: 9) == ["30 a a @10"])
    }

    @Test func `a record that expires during a transaction gets the version of the commit`() {
        var (machine, share) = (TransactionalMachine(Notes()), Transaction())
        share.add(bytes(Notes.Edit.set("expiring", 2)), on: "expiring")
        let steps: [TransactionalMachine<Notes>.Command] = [
            .transaction(.prepare(head, share)),
            .transaction(.finish(head.id, isCommitted: true, ["expiring"])),
        ]
        let changes = [
            machine.changes(by: [bytes(Notes.Edit.set("expiring", 1)), bytes(steps[0])]) {
                "\($0[0])"
            },
            machine.changes(by: [], from: 3, advances: true),
            machine.changes(by: [bytes(steps[1])], from: 4) { "\($0[0])" },
        ]
        #expect(changes == [["1 expiring 1"], ["3 expiring -"], ["4 expiring 2"]])
    }

    @Test func `a transaction shows at its commit, and not at all if it is aborted`() {
        var store = Store()
        var share = Transaction()
        share.add(.put("a", value: [UInt8](text: "1")))
        for (number, isCommitted) in [(UInt64(1), false), (2, true)] {
            let head = TransactionHead(
                id: TransactionID(process: 1, number: number), primary: "z", deadline: .never)
            let commands: [TransactionCommand] = [
                .prepare(head, share), .finish(head.id, isCommitted: isCommitted, ["a"]),
            ]
            let expected = isCommitted ? ["21 a 1 @20"] : []
            #expect(store.changes(by: commands.map(bytes), from: 10 * number) == expected)
        }
    }
}
