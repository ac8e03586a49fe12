import KraftKeyValue
import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

/// Each key lives for a second after its last command.
private struct Leases: KeyedStateMachine, PostponableStateMachine, BinaryCodable {
    struct Take: Codable, BinaryCodable { var key: String }

    var ends: [String: UInt64] = [:]

    init() {}
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        while reader.remaining > 0 {
            let key = try reader.readString(limit: 8)
            ends[key] = try reader.read(UInt64.self)
        }
    }

    func encode(into writer: inout ByteWriter) {
        for (key, end) in ends.sorted(by: { $0.key < $1.key }) {
            writer.writeString(key)
            writer.write(end)
        }
    }

    static func key(of command: Take) -> [UInt8] { Array(command.key.utf8) }
    static func key(of query: Bool) -> [UInt8]? { nil }

    mutating func apply(_ command: Take, at context: ApplyContext) -> Bool {
        ends.updateValue(context.time.milliseconds + 1_000, forKey: command.key) == nil
    }
    func answer(_ query: Bool) -> Int { ends.count }
    func digest() -> UInt64 { ends.values.reduce(0, &+) }

    mutating func split(off part: KeyPart) -> Leases {
        var other = Leases()
        other.ends = ends.filter { part.contains(Array($0.key.utf8)) }
        for key in other.ends.keys { ends[key] = nil }
        return other
    }
    mutating func absorb(_ part: Leases) { ends.merge(part.ends) { own, _ in own } }
    mutating func postpone(by span: Duration) {
        ends = ends.mapValues { (GroupTime(milliseconds: $0) + span).milliseconds }
    }
}

@Suite("A state is postponed when its clock jumps ahead")
struct PostponeTests {
    private let head = TransactionHead(
        id: TransactionID(process: 1, number: 1), primary: KeyBytes("home"), deadline: .zero)

    private func at(_ time: UInt64) -> ApplyContext {
        ApplyContext(index: LogIndex(9), time: GroupTime(milliseconds: time))
    }

    private func share(_ command: some BinaryCodable, on key: KeyBytes) -> Transaction {
        var writer = ByteWriter()
        command.encode(into: &writer)
        var share = Transaction()
        share.add(writer.bytes, on: key)
        return share
    }

    /// Two keys that expire a second later, one of them once a transaction is committed, and one that stays.
    private func store(at time: UInt64) throws -> KeyValueStore {
        func put(_ key: String, _ expiry: KeyValueStore.Expiry) throws -> KeyValueStore.Command {
            .put(try #require(KeyValueStore.Key(key)), value: [1], expiry: expiry)
        }
        var store = KeyValueStore()
        _ = store.apply(try put("a", .after(milliseconds: 1_000)), at: at(time))
        _ = store.apply(try put("b", .never), at: at(time))
        let share = share(try put("c", .after(milliseconds: 1_000)), on: KeyBytes("c"))
        _ = store.apply(TransactionCommand.prepare(head, share), at: at(time))
        return store
    }

    @Test func `a store is as if its commands had come later, with its locks`() throws {
        var store = try store(at: 5)
        store.postpone(by: .seconds(3_600))
        #expect(store.hasLocks && store.nextDeadline == GroupTime(milliseconds: 3_601_005))
        #expect(store.digest() == (try self.store(at: 3_600_005)).digest())
    }

    @Test func `so is a program's machine, with the records that its locks will write`() {
        func machine(at time: UInt64) -> TransactionalMachine<Leases> {
            var machine = TransactionalMachine(Leases())
            _ = machine.apply(.own(.init(key: "a")), at: at(time))
            let share = share(Leases.Take(key: "b"), on: KeyBytes("b"))
            _ = machine.apply(TransactionCommand.prepare(head, share), at: at(time))
            return machine
        }
        var early = machine(at: 5)
        let isPostponed = early.catchUp(by: .seconds(3_600))
        #expect(isPostponed && early.hasLocks)
        #expect(early.digest() == machine(at: 3_600_005).digest())
    }
}
