import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

/// One group of `Seats`, which owns the keys before "m" unless a test says otherwise. Its
/// commands are entries of format 7, which may use any keys of their group.
private struct Group {
    typealias Held = TransactionalMachine<Seats>

    var held = Held(Seats())
    var owned = KeyPart(.key, from: [], to: Array("m".utf8))
    var format = 7
    var time: UInt64 = 1
    let log = ChangeLog()

    subscript(key: String) -> Int? { held.machine.records[key] }

    @discardableResult
    mutating func run(_ entries: [[UInt8]], advances: Bool = false) -> [Held.Ending] {
        held.run(
            entries: entries, owning: owned, noting: log, format: format, at: time,
            advances: advances)
    }

    @discardableResult
    mutating func run(_ call: Seats.Call) -> Held.Ending { run([Held.encoding(call)])[0] }

    static func prepare(_ key: KeyBytes, _ value: Int) -> [UInt8] {
        let text = String(decoding: key.bytes, as: UTF8.self)
        var share = Transaction()
        share.add(Held.encoding(Seats.Call(text, .set(text, value))), on: key)
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: "~", deadline: .never)
        return Held.encoding(Held.Command.transaction(.prepare(head, share)))
    }

    static func finish(_ key: KeyBytes) -> [UInt8] {
        Held.encoding(
            Held.Command.transaction(
                .finish(.init(process: 1, number: 1), isCommitted: true, [key])))
    }

    /// Returns whether the key is locked.
    @discardableResult
    mutating func lock(_ key: KeyBytes, _ value: Int = 9) -> Bool {
        run([Group.prepare(key, value)])
        return held.isLocked(key.bytes)
    }

    mutating func commit(_ key: KeyBytes) { run([Group.finish(key)]) }

    func ask(_ call: Seats.Call, isLocal: Bool = false) -> String {
        var query = Held.Query(call)
        query.owned = owned
        if isLocal { query.lastLock = .zero }
        return switch held.answer(query) {
        case .own(let sum), .reported(let sum, _): "\(sum)"
        case .locked, .overtaken: "waits"
        case .forbidden: "forbidden"
        case .refused, .stalled: "refused"
        }
    }
}

private struct OwnBatch: RecordStateMachine {
    var seats = Seats()
    var records: Records<Int> {
        get { seats.records }
        set { seats.records = newValue }
    }
    var nextDeadline: GroupTime? { seats.nextDeadline }

    static func key(of call: Seats.Call) -> String { call.key ?? "" }
    mutating func advance(at context: ApplyContext) { seats.advance(at: context) }
    func answer(_ key: String) -> Int? { records[key] }

    mutating func apply(_ call: Seats.Call, at context: ApplyContext) -> Int {
        (try? seats.apply(call, at: context)) ?? -1
    }

    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch {
            var reader = ByteReader(bytes)
            guard let call = try? Seats.Call(from: &reader) else { return replies.stop() }
            if nextDeadline ?? .never <= context.time { advance(at: context) }
            replies.append(apply(call, at: context))
        }
    }
}

@Suite struct FootprintTests {
    private static let waysToAKey: [Seats.Call] = [
        .init("a", .get("a/2")), .init("a", .set("a/2", nil)), .init("a", .sum(prefix: "a/")),
        .init("a", .get("a/2"), .fail), .init("a", .clear(prefix: "a/")),
    ]

    @Test(arguments: waysToAKey + [.init("a", .sum(prefix: "")), .init("a", .before(prefix: "b"))])
    func `every way to a locked key waits, but old entries replay as they did`(call: Seats.Call) {
        var group = Group()
        group.run(.init("a", .set("a", 1)))
        group.lock("a/2")
        var old = group
        old.format = 6
        #expect(old.run(call) != .locked && old.held.linkedKeys ?? [] == [])
        #expect(group.run(call) == .locked)
        #expect(group.run(.init("b", .get("a/1"), .sum(prefix: "b/"), .price("a/2"))) == .applied)
        group.commit("a/2")
        #expect(group.run(call) != .locked)
    }

    @Test(arguments: waysToAKey)
    func `keys that a call names stay together, or the call is refused`(call: Seats.Call) {
        var group = Group()
        // A command that throws links nothing.
        let links = group.run(call) == .applied
        #expect(group.held.keepsLinks(at: "a/1") != links && group.held.keepsLinks(at: "b"))
        #expect(group.held.linkedKeys?.first == (links ? "\"a\"" : nil))
        group.owned = KeyPart(.key, from: [], to: "a/1".keyBytes)
        #expect(group.run(call).isRefusal(naming: "\"a/") && group.ask(call) == "refused")
    }

    @Test func `scans, cleanups and deadlines link nothing, and may delete a stray record`() {
        var group = Group(owned: KeyPart(allOf: .hash))
        for key in ["s/1", "s/2", "x", "y"] { group.run(.init(key, .set(key, 1))) }
        group.run(.init("due/b", .addLater("b", milliseconds: 0)))
        #expect(group.run(.init("s/3", .clear(prefix: "s/"), .set("s/3", 1))) == .applied)
        #expect(group["b"] == 1 && group["s/1"] == nil)
        group.owned = Group().owned
        #expect(group.ask(.init(nil, .get("z"), .get("b"))) == "1")
        #expect(group.run(.init("a", .get("x"))) != .applied)
        #expect(group.run(.init("a", .set("x", nil))) == .applied)
        #expect(group.run(.init("a", .clear(prefix: ""))) == .applied)
        #expect(group.held.linkedKeys == nil && group.held.machine.records.isEmpty)
    }

    @Test func `a write keeps the range that it counts whole, unless that spans groups already`() {
        let call = Seats.Call("a/1", .sum(prefix: "a/"), .set("a/1", 1))
        let half = KeyPart(.key, from: [], to: "a/5".keyBytes)
        var (whole, parted) = (Group(), Group(owned: half))
        #expect(whole.run(call) == .applied && !whole.held.keepsLinks(at: "a/5"))
        whole.owned = half
        #expect(whole.run(.init("a/2", .sum(prefix: "a/"), .set("a/2", 1))) != .applied)
        #expect(parted.run(call) == .applied)
        #expect(parted.run(.init("a/1", .sum(prefix: "ban/"), .set("a/1", 2))) != .applied)
    }

    @Test func `a split through linked keys frees the group, but their range stays refused`() throws
    {
        let call = Seats.Call("a/1", .sum(prefix: "a/"), .set("a/1", 1))
        let all = KeyPart(allOf: .key)
        var group = Group(owned: all, format: 8)
        group.run(call)
        for border in ["b", "a/5"] {
            #expect(group.held.linkedKeys != nil)
            let part = try #require(KeyPart(.key, from: border.keyBytes))
            group.held.forgetLinks(partedBy: part, of: all)
            group.owned = all.subtracting(part)
        }
        let next = Seats.Call("a/1", .sum(prefix: "a/"), .set("a/1", 2))
        #expect(group.held.linkedKeys == nil && group.run(next).isRefusal(naming: "other groups"))
    }

    @Test func `a query waits for a lock on a key with its tag`() {
        var group = Group(owned: KeyPart(allOf: .hash))
        group.lock("{a}2")
        for call in [Seats.Call("a", .get("{a}2")), .init("a", .sum(prefix: "{a}"))] {
            #expect(group.ask(call) == "waits" && group.ask(call, isLocal: true) == "0")
        }
    }

    @Test func `a list under a hash router needs a tag`() {
        let half = KeyPart(.hash, from: KeyPart.position(of: 1))
        #expect(Group(owned: half).ask(.init("sam", .sum(prefix: "sam/"))) == "refused")
        #expect(Group(owned: half).ask(.init("sam", .sum(prefix: "seat/sam/"))) == "refused")
        #expect(Group(owned: half).ask(.init("sam", .sum(prefix: "{sam}/"))) == "0")
    }

    @Test func `a deadline waits for a lock, and only calls on its footprint wait behind it`() {
        var group = Group()
        for key in ["a", "b"] { group.run(.init("due/" + key, .addLater(key, milliseconds: 5))) }
        group.run(.init("due/e", .addLater("e", milliseconds: 10)))
        group.lock("a", 10)
        group.time = 6
        group.log.removeAll()
        group.run([], advances: true)
        let isRestored = group.held.unpack(group.held.packed())
        #expect(isRestored && group.log.bytes.isEmpty && group["b"] == nil)
        // What expires meanwhile joins the footprint.
        #expect(group.run(.init("e")) == .applied)
        group.time = 20
        #expect(group.run(.init("e")) == .locked)
        for call in [Seats.Call("b", .get("b")), .init("c", .get("b")), .init("due/c")] {
            #expect(group.run(call) == .locked)
        }
        #expect(group.ask(.init("b")) == "waits" && group.ask(.init("due/c")) == "waits")
        #expect([group.lock("b"), group.lock("d")] == [false, true])
        #expect(group.run(.init("c", .set("c", 1))) == .applied && group.ask(.init("c")) == "0")
        group.commit("a")
        #expect(group.held.nextDeadline?.milliseconds == 6 && group.ask(.init("a")) == "waits")
        group.log.removeAll()
        #expect(group.run(.init("b")) == .applied && group["a"] == 11 && group["b"] == 1)
        #expect(!group.log.bytes.isEmpty && group.held.nextDeadline == nil)
    }

    @Test func `a deadline on another group's key backs off, and runs after a merge`() throws {
        var group = Group()
        group.run(.init("due/z", .addLater("z", milliseconds: 0)))
        var pauses: [UInt64] = []
        for count in 1...8 {
            #expect(group.run(.init("a", .sum(prefix: ""), .set("a", count))) == .applied)
            pauses.append(try #require(group.held.nextDeadline).milliseconds - group.time)
            group.time += pauses[count - 1]
        }
        #expect(pauses == [100, 200, 400, 800, 1_600, 3_200, 4_000, 4_000])
        #expect(group["z"] == nil && group.held.advanceRefusal?.contains("\"z\"") == true)
        group.held.absorb(Group().held)
        group.owned = KeyPart(allOf: .key)
        group.run([], advances: true)
        #expect(group["z"] == 1 && group.held.advanceRefusal == nil)
    }

    @Test func `a command that has met a lock has its turn before the next lock, or loses it`()
        throws
    {
        let call = Seats.Call("a", .get("b"), .get("c"))
        var group = Group()
        group.lock("b")
        #expect(group.run(call) == .locked)
        group.run([try #require(group.held.reservation(for: Group.Held.encoding(call))).entry])
        group.commit("b")
        #expect([group.lock("b"), group.lock("c"), group.lock("d")] == [false, false, true])
        var abandoned = group
        abandoned.time += 500
        #expect(group.run(call) == .applied)
        #expect([group.lock("c"), abandoned.lock("c")] == [true, true])
    }

    @Test func `a batch of the program's own goes on beside a refused deadline`() {
        var held = TransactionalMachine(OwnBatch())
        let calls: [Seats.Call] = [
            .init("a", .set("a", 1)), .init("a", .get("x")),
            .init("due/z", .addLater("z", milliseconds: 0)), .init("a", .set("a", 2)),
            .init("a", .set("a", 3)),
        ]
        let endings = held.run(
            entries: calls.map(Group.Held.encoding), owning: Group().owned, noting: ChangeLog(),
            format: 7, at: 1)
        #expect(endings.map { $0 == .applied } == [true, false, true, true, true])
        #expect(
            held.linkedKeys == nil && held.advanceRefusal != nil && held.machine.records["a"] == 3)
    }

    @Test func `a batch of the program's own keeps to the position from format 9 on`() {
        var held = TransactionalMachine(OwnBatch())
        let calls: [Seats.Call] = [.init("a", .set("a", 1)), .init("a", .set("a", 2), .get("b"))]
        let endings = held.run(
            entries: calls.map(Group.Held.encoding), owning: Group().owned, noting: ChangeLog(),
            format: 9)
        #expect(endings[0] == .applied && endings[1].isRefusal(naming: "uses the key \"b\""))
        #expect(held.machine.records["a"] == 1)
    }

    @Test func `postponing overwrites no record of the group that takes the keys`() throws {
        var (giver, taker) = (Group(), Group(owned: KeyPart(.key, from: "m".keyBytes)))
        giver.run(.init("due/a", .set("due/a", 100)))
        giver.lock("due/b", 200)
        taker.run(.init("shifts", .set("shifts", 7)))
        var replies = ReplyBuffer()
        taker.held.exchange(
            .unpack(
                giver.held.packed(), partLag: .seconds(1), ownKeys: taker.owned,
                partKeys: giver.owned), replies: &replies)
        taker.commit("due/b")
        #expect(taker["due/a"] == 1_100 && taker["due/b"] == 1_200 && taker["shifts"] == 7)
    }

    @Test func `replicas agree, however their batches are cut and whenever they are restored`() {
        for seed in 1...40 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            var (single, batched) = (Group(), Group())
            for _ in 0..<5 {
                let entries = (0..<8).map { _ in
                    let key = random.pick("a", "b", "b", "c", "c", "z")
                    let step: Seats.Step = random.pick(
                        .get(key), .set(key, random.below(2)), .sum(prefix: key),
                        .addLater(key, milliseconds: random.pick(0, 50)), .clear(prefix: "due/"))
                    let call = Group.Held.encoding(Seats.Call(random.pick("a", "c"), step))
                    return random.pick(call, call, call, Group.prepare("b", 5), Group.finish("b"))
                }
                let endings = entries.flatMap { entry in
                    let state = single.held.packed()
                    single.held = Group().held
                    _ = single.held.unpack(state)
                    return single.run([entry])
                }
                #expect(batched.run(entries) == endings, "seed \(seed)")
                #expect(batched.held.packed() == single.held.packed(), "seed \(seed)")
                #expect(Array(batched.log.bytes) == Array(single.log.bytes), "seed \(seed)")
                single.time += random.pick(1, 60, 600)
                batched.time = single.time
            }
        }
    }

    @Test func `a set of keys is the union of its intervals, and stays a superset when it shrinks`()
    {
        var random = SeededRandom(seed: 1)
        func draw() -> [KeyInterval] {
            (0..<random.below(4)).map { _ in
                let start = UInt8(random.below(12))
                return KeyInterval(
                    start: [start], end: random.chance(100) ? nil : [start + random.pick(1, 2, 4)])
            }
        }
        func keys(in intervals: [KeyInterval]) -> [[UInt8]] {
            (0..<20).map { [$0] }.filter { key in
                intervals.contains { key.withUnsafeBytes($0.contains) }
            }
        }
        for _ in 0..<300 {
            let (one, other) = (draw(), draw())
            #expect((0..<20).map { [$0] }.filter(KeySet(one).contains) == keys(in: one))
            #expect(
                KeySet(one).overlaps(KeySet(other))
                    == keys(in: one).contains(where: keys(in: other).contains))
        }
        let many = (0..<10_001).map { "key/\($0)".keyBytes }
        let small = KeySet(many.map(KeyInterval.init(key:))).coarsened
        #expect(small.intervals.count < 1_000 && many.allSatisfy(small.contains))
        #expect(!small.contains("z".keyBytes))
    }
}
