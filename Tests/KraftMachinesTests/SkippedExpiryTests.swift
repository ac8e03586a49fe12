import KraftRouting
import KraftSeeds
import Synchronization
import Testing

@testable import KraftMachines

/// The expiry of a key that ends with "!" fails, until there is a record "mended". `Kind` tells tests apart.
private struct Holds<Kind>: ExpiringStateMachine {
    struct Put: Codable, BinaryCodable { var key: String, milliseconds: UInt64? }
    struct Failure: Error {}

    var records = Records<UInt64?>()

    static func key(of put: Put) -> String { put.key }
    mutating func apply(_ put: Put, at context: ApplyContext) -> Bool {
        defer { records[put.key] = .some(put.milliseconds) }
        return records[put.key] != nil
    }
    func answer(_ key: String) -> Bool { records[key] != nil }

    static func deadline(of milliseconds: UInt64?) -> GroupTime? {
        if Kind.self == Counted.self { Counted.deadlineCount.add(1, ordering: .relaxed) }
        return milliseconds.map(GroupTime.init(milliseconds:))
    }
    mutating func expire(_ key: String, at context: ApplyContext) throws {
        guard key.last != "!" || records["mended"] != nil else { throw Failure() }
        records[key] = nil
    }
}

private enum Counted { static let deadlineCount = Atomic(0) }

private struct Group<Kind> {
    typealias Held = TransactionalMachine<Holds<Kind>>

    var held: Held
    var format = 8
    var time: UInt64 = 0

    /// Each failing record is due at 10 ms, and has a neighbour that is due much later.
    init(failing count: Int) {
        var holds = Holds<Kind>()
        for number in 0..<count {
            holds.records["\(number)!"] = 10
            holds.records["\(number)"] = 1_000_000
        }
        held = Held(holds)
    }

    var skips: Bool { held.state.admission.deferredExpiries?.skipped != nil }

    @discardableResult
    mutating func run(_ puts: [Holds<Kind>.Put]) -> [Held.Ending] {
        held.run(
            entries: puts.map(Held.encoding), owning: KeyPart(allOf: .key), noting: ChangeLog(),
            format: format, at: time, advances: puts.isEmpty)
    }

    /// Appends an entry for each deadline, as a leader does.
    mutating func wait(until end: UInt64) {
        while let next = held.nextDeadline?.milliseconds, next <= end {
            time = max(time + 1, next)
            run([])
        }
        time = max(time, end)
    }
}

@Suite struct SkippedExpiryTests {
    @Test(arguments: [7, 8])
    func `refused expiries hold up no other from format 8 on, and run once they can`(format: Int) {
        var group = Group<Void>(failing: 600)
        group.format = format
        group.wait(until: 100)
        group.run([.init(key: "login", milliseconds: 200)])
        group.wait(until: 200)
        #expect((group.held.machine.records["login"] == nil) == (format == 8))
        #expect(group.skips == (format == 8))
        group.wait(until: 3_000)
        #expect(group.held.advanceRefusal?.contains("!\" is undone") == true)
        #expect(
            group.run([.init(key: "0!", milliseconds: 10), .init(key: "mended", milliseconds: nil)])
                .count == 2)
        group.wait(until: 6_000)
        #expect(group.held.machine.records.count == 601 && !group.skips)
        #expect(group.held.advanceRefusal == nil)
    }

    @Test func `an entry doesn't go through the skipped records`() {
        var group = Group<Counted>(failing: 3_000)
        group.wait(until: 100)
        #expect(group.held.state.header.count < 20_000)
        group.run([.init(key: "login", milliseconds: 200)])
        Counted.deadlineCount.store(0, ordering: .relaxed)
        group.wait(until: 200)
        let count = Counted.deadlineCount.load(ordering: .relaxed)
        #expect(group.held.machine.records["login"] == nil && count < 2_000, "\(count)")
    }

    @Test func `skipped records are due again after a split or a merge`() throws {
        var group = Group<Void>(failing: 300)
        group.wait(until: 100)
        var half = group
        half.held = group.held.split(off: try #require(KeyPart(.key, from: "2".keyBytes)))
        #expect([group, half].map(\.held.nextDeadline?.milliseconds) == [10, 10])
        half.wait(until: 200)
        var taker = Group<Void>(failing: 0)
        taker.held.absorb(half.held)
        #expect(half.skips && taker.held.nextDeadline?.milliseconds == 10)
        taker.time = 200
        taker.run([.init(key: "mended", milliseconds: nil)])
        taker.wait(until: 3_000)
        #expect(!taker.held.machine.records.contains { $0.key.last == UInt8(ascii: "!") })
    }

    @Test func `replicas agree on skipped records, whenever they are restored`() {
        var random = SeededRandom(seed: 1)
        var (steady, restored) = (Group<Void>(failing: 300), Group<Void>(failing: 300))
        var skipped: [Bool] = []
        for round in 0..<30 {
            let puts: [Holds<Void>.Put] =
                (0..<4).map { _ in
                    .init(
                        key: "\(random.below(300))" + random.pick("", "!"),
                        milliseconds: random.pick(5, steady.time, steady.time + 150, nil))
                } + (round == 20 ? [.init(key: "mended", milliseconds: nil)] : [])
            let endings = puts.flatMap { restored.run([$0]) }
            #expect(steady.run(puts) == endings, "round \(round)")
            let state = restored.held.packed()
            restored.held = Group<Void>(failing: 0).held
            _ = restored.held.unpack(state)
            let end = steady.time + random.pick(50, 100, 1_000)
            steady.wait(until: end)
            restored.wait(until: end)
            #expect(steady.held.packed() == restored.held.packed(), "round \(round)")
            skipped.append(steady.skips)
        }
        #expect(skipped.contains(true))
    }
}
