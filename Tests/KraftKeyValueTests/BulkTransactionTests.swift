import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftKeyValue

/// Three stores, a coordinator whose commands arrive in any order, and cleaners.
private struct World: KeyOwners {
    var stores = [Store](repeating: Store(), count: 3)
    var time = GroupTime(milliseconds: 1_000)
    var index = LogIndex.zero
    var longestCommandBytes = 0
    var mostUnderWay = 0
    /// How long each answer seems to take, by its number and its group.
    var answerTime: (Int, Route) -> Duration = { _, _ in .zero }

    func place(_ key: [UInt8]) -> Int { Int(key[key.count - 1]) % 3 }
    func route(_ key: [UInt8]) -> Route {
        Route(group: GroupName("g\(place(key))")!, epoch: .first)
    }

    var keyCount: Int { stores.reduce(0) { $0 + $1.keyCount } }

    mutating func apply(_ command: TransactionCommand, _ route: Route) -> TransactionReply {
        var writer = ByteWriter()
        command.encode(into: &writer)
        longestCommandBytes = max(longestCommandBytes, writer.count)
        let decoded = writer.bytes.withUnsafeBytes { TransactionCommand(ofStore: $0)! }
        index = index.next
        let place = Int(route.group.string.dropFirst())!
        return stores[place].apply(decoded, at: ApplyContext(index: index, time: time))
    }

    /// One attempt. The coordinator dies after `limit` commands.
    mutating func perform(
        _ transaction: Transaction, seed: UInt64 = 1, limit: Int = .max,
        before: (inout World, Int) -> Void = { _, _ in }
    ) -> (outcome: Transaction.Outcome?, commandCount: Int) {
        var dice = SeededGenerator(state: seed)
        var coordinator = TransactionCoordinator(transaction)
        var orders = coordinator.begin(.init(process: seed, number: 1), at: time, self)
        var (outcome, count) = (Transaction.Outcome?.none, 0)
        while !orders.isEmpty, count < limit {
            mostUnderWay = max(mostUnderWay, orders.count)
            switch orders.remove(at: .random(in: orders.indices, using: &dice)) {
            case .send(let number, let route, let command):
                before(&self, count)
                count += 1
                let reply = apply(command, route)
                coordinator.note(answerTime: answerTime(count, route), for: number)
                orders += coordinator.take(.reply(reply), for: number, self, hasTime: true)
            case .answer(let answer): outcome = answer
            case .settle(let head):
                _ = apply(.settle([head.id], isOver: true), route(head.primary.bytes))
            case .pause, .withdraw: break
            }
        }
        return (outcome, count)
    }

    mutating func clean(_ place: Int, olderThan age: Duration = .zero) {
        for leftover in stores[place].leftovers(at: time, olderThan: age, limit: 64) {
            var cleaner = TransactionCleaner(leftover)
            var orders = cleaner.begin(self)
            while let order = orders.popLast() {
                orders += cleaner.take(.reply(apply(order.command, order.route)), self)
            }
        }
    }

    mutating func restart() throws {
        for place in stores.indices {
            var copy = Store(tableSeed: 5)
            try #require(copy.unpack(stores[place].packed()) == true)
            #expect(copy.digest() == stores[place].digest())
            stores[place] = copy
        }
    }
}

private func bulk(_ count: Int, _ operation: EditOperation = .set, valueBytes: Int = 1)
    -> Transaction
{
    var transaction = Transaction()
    transaction.allowsBulk = true
    let value = [UInt8](repeating: 7, count: operation == .set ? valueBytes : 0)
    for number in 0..<count {
        let key = Store.Key("key:\(number)")!
        var edits = EditWriter()
        key.bytes.withUnsafeBytes { key in
            value.withUnsafeBytes { edits.add(operation, key: key, value: $0) }
        }
        transaction.add(edits, on: key)
    }
    return transaction
}

@Suite struct BulkTransactionTests {
    /// Four pieces in each group.
    private let sample = bulk(300, valueBytes: 10_000)

    @Test func `65,536 keys go in small pieces, a few at a time, and one more is refused`() {
        var world = World()
        guard case .failed(let error)? = world.perform(bulk(65_537)).outcome else {
            Issue.record("not refused")
            return
        }
        #expect(error.code == .tooLarge && world.keyCount == 0)
        let outcome = world.perform(bulk(65_536)).outcome
        #expect(outcome == .committed(replies: Array(repeating: [1], count: 65_536)))
        #expect(world.keyCount == 65_536 && world.stores.allSatisfy(\.transactions.isEmpty))
        #expect(world.longestCommandBytes < 300_000 && world.mostUnderWay <= 5)
    }

    @Test(arguments: [(20, 1, 4), (75, 1, 15), (300, 1, 32), (300, 600, 4)])
    func `one distant group lets more pieces go at once, unless they are large`(
        milliseconds: Int, valueBytes: Int, window: Int
    ) {
        var world = World()
        world.answerTime = { .milliseconds($1.group.string == "g1" ? milliseconds : 1) }
        _ = world.perform(bulk(valueBytes == 1 ? 20_000 : 6_000, valueBytes: valueBytes))
        #expect(world.keyCount == (valueBytes == 1 ? 20_000 : 6_000))
        // The answer to the caller comes on top, and so does the short last piece of each group.
        #expect((window...window + 4).contains(world.mostUnderWay))
    }

    @Test func `late answers on a fast link cause no burst`() {
        var world = World()
        world.answerTime = { number, _ in number <= 15 ? .milliseconds(1) : .seconds(1) }
        _ = world.perform(bulk(15_000))
        #expect(world.keyCount == 15_000 && world.mostUnderWay == 5)
    }

    @Test func `cutting takes several steps`() {
        let (world, id) = (World(), TransactionID(process: 1, number: 1))
        var (inSteps, pauseCount) = (TransactionCoordinator(bulk(20_000)), 0)
        while inSteps.cut(by: world) { pauseCount += 1 }
        let orders = inSteps.begin(id, at: world.time, world)
        #expect(pauseCount == 4)
        let counts = orders.map {
            if case .send(_, _, let command) = $0 { command.share?.steps.count } else { 0 }
        }
        #expect(counts == Array(repeating: 512, count: 4))
    }

    @Test func `freeing takes several steps, and none before the end`() {
        var (coordinator, stepCount) = (TransactionCoordinator(bulk(9_000)), 0)
        while coordinator.freeSome() { stepCount += 1 }
        #expect(stepCount == 0)
        _ = coordinator.giveUp()
        while coordinator.freeSome() { stepCount += 1 }
        #expect(stepCount == 2)
    }

    @Test func `2,048 parts in one group are a single command`() {
        var (world, transaction) = (World(), bulk(6_000))
        transaction.steps = Array(
            transaction.steps.filter { world.place($0.key.bytes) == 0 }.prefix(2_048))
        #expect(world.perform(transaction).commandCount == 1 && world.keyCount == 2_048)
    }

    @Test func `all parts on a key share a piece, however many steps lie between them`() {
        var (world, transaction) = (World(), bulk(9_000))
        for step in transaction.steps { transaction.require(step.key, version: .zero) }
        transaction.steps += bulk(100, .delete).steps
        _ = world.perform(transaction)
        #expect(world.keyCount == 8_900 && world.stores.allSatisfy(\.transactions.isEmpty))
    }

    @Test func `whenever the coordinator dies, all keys are written or none`() throws {
        var whole = World()
        var counts: Set<Int> = []
        for limit in 0...whole.perform(sample).commandCount {
            var world = World()
            let outcome = world.perform(sample, seed: UInt64(limit), limit: limit).outcome
            try world.restart()
            // Home cleans up and may forget, long before the others ask.
            for _ in 0..<2 {
                world.clean(world.place(Array("key:0".utf8)))
                world.time = world.time + .seconds(60)
            }
            for place in 0..<3 { world.clean(place) }
            #expect(world.keyCount == 300 || world.keyCount == 0 && outcome == nil, "\(limit)")
            #expect(!world.stores.contains { $0.hasLocks })
            counts.insert(world.keyCount)
        }
        #expect(counts == [0, 300])
    }

    @Test func `a cleaner may step in before any command`() {
        var whole = World()
        for moment in 0..<whole.perform(sample).commandCount {
            var world = World()
            let outcome = world.perform(sample, seed: UInt64(moment)) { world, count in
                if count == moment { world.clean(moment % 3) }
            }.outcome
            #expect(world.keyCount == (outcome == nil ? 0 : 300), "\(moment)")
            #expect(!world.stores.contains { $0.hasLocks })
        }
    }

    @Test func `its locks get more time than others, and don't use up their room`() {
        var world = World()
        _ = world.perform(bulk(60_000), limit: 116)
        let fullest = (0..<3).max {
            world.stores[$0].transactions.locks.count < world.stores[$1].transactions.locks.count
        }!
        #expect(world.stores[fullest].transactions.locks.count > TransactionTable.countLimit)
        var small = Transaction()
        for key: Store.Key in ["x0", "x1", "x2"] { small.add(.increment(key)) }
        guard case .committed? = world.perform(small, seed: 2).outcome else {
            Issue.record("the small one had to wait")
            return
        }
        world.time = world.time + .seconds(2)
        world.clean(fullest, olderThan: .milliseconds(500))
        #expect(world.stores[fullest].hasLocks)
        world.time = world.time + .seconds(8)
        world.clean(fullest, olderThan: .milliseconds(500))
        #expect(!world.stores[fullest].hasLocks)
    }

    @Test func `values that are only deleted may be of any size together`() {
        var world = World()
        _ = world.perform(bulk(60, valueBytes: 1 << 20))
        #expect(world.keyCount == 60)
        _ = world.perform(bulk(60, .delete), seed: 2)
        #expect(world.keyCount == 0)
    }

    @Test func `locks that come and go in batches stay in order`() {
        var dice = SeededGenerator(state: 3)
        var store = Store()
        let keys = (0..<400).map { Store.Key("k\($0)")! }.shuffled(using: &dice)
        let ids = (0..<4).map { TransactionID(process: 1, number: $0) }
        for (number, id) in ids.enumerated() {
            var share = Transaction()
            for key in keys[(number * 100)...].prefix(100) { share.add(.increment(key)) }
            let head = TransactionHead(id: id, primary: "home", deadline: .never)
            _ = store.apply(.prepare(head, share), at: ApplyContext(index: LogIndex(1)))
        }
        #expect(store.transactions.locks.map(\.key) == Transaction.distinct(keys))
        _ = store.apply(
            .finish(ids[3], isCommitted: true, keys), at: ApplyContext(index: LogIndex(2)))
        #expect(store.transactions.locks.map(\.key) == Transaction.distinct(Array(keys[..<300])))
        #expect(
            store.keyCount == 100 && keys[300...].allSatisfy { store.value(of: $0)?.value == "1" })
    }
}
