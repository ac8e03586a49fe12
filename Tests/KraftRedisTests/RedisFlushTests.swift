import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

/// Of two groups, the first has 'b', and the second 'a'.
@Suite("A flush of several groups")
struct RedisFlushTests {
    private let context = ApplyContext(index: LogIndex(9), time: .zero)
    private let done: [UInt8] = [1]
    private let refused: [UInt8] = [0]

    private func filled() -> LocalRedis {
        var server = LocalRedis(groups: 2)
        _ = server.pipeline("MSET a 1 b 1")
        return server
    }

    private func reply(to step: FlushHold.Step, id: UInt64 = 1, _ store: inout KeyValueStore)
        -> [UInt8]
    {
        var replies = ByteWriter()
        _ = step.command(id: id, database: 0).bytes.withUnsafeBytes {
            store.applyEdits($0, at: context, &replies)
        }
        return replies.bytes
    }

    @Test func `once a group is empty, no other group can be read or written`() {
        var server = filled()
        var halfWayCount = 0
        server.beforeCall = { stores in
            guard stores[0].keyCount < stores[1].keyCount else { return }
            halfWayCount += 1
            var store = stores[1].onAnotherReplica(seed: 5)
            var write = Transaction()
            write.add(.put(KeyBytes("a")!, value: []))
            #expect(store.apply(.atomic(write), at: context) == .locked)
            #expect(store.apply(.put(KeyBytes("c")!, value: []), at: context) == .locked)
            #expect(store.apply(.put(KeyBytes("kraft.db1:c")!, value: []), at: context) != .locked)
            let lock = StoreReads.payload(reading: [97]).withUnsafeBytes {
                StoreReads.lock(of: $0, in: store, upTo: LogIndex(.max))
            }
            #expect(lock != nil && store.lock(from: [], before: nil, upTo: LogIndex(.max)) == lock)
        }
        #expect(server.pipeline("FLUSHDB|DBSIZE|INCR a") == "+OK|:0|:1|" && halfWayCount == 1)
    }

    @Test func `a hold waits for a prepared transaction, and admits no other`() {
        func prepare(_ number: UInt8) -> TransactionCommand {
            var write = Transaction()
            write.add(.put(KeyBytes([number])!, value: []))
            let id = TransactionID(process: 1, number: UInt64(number))
            return .prepare(
                TransactionHead(id: id, primary: KeyBytes("p")!, deadline: .zero), write)
        }
        var store = KeyValueStore()
        _ = store.apply(prepare(1), at: context)
        #expect(reply(to: .acquire, &store) == KeyValueStore.lockedReply)
        #expect(store.apply(prepare(2), at: context) == .locked)
        let id = TransactionID(process: 1, number: 1)
        _ = store.apply(.finish(id, isCommitted: true, [KeyBytes([1])!]), at: context)
        #expect(reply(to: .acquire, &store) == done && store.keyCount == 1)
        #expect(reply(to: .commit, &store) == done && store.keyCount == 0 && !store.hasLocks)
    }

    @Test func `holds are bounded and expire, and a late commit removes nothing`() throws {
        var store = KeyValueStore()
        let replies = (0...FlushHold.countLimit).map { reply(to: .acquire, id: UInt64($0), &store) }
        #expect(replies.suffix(2) == [done, KeyValueStore.lockedReply])
        store.advance(at: ApplyContext(index: LogIndex(10), time: try #require(store.nextDeadline)))
        _ = store.apply(.put(KeyBytes("a")!, value: []), at: context)
        #expect(reply(to: .commit, &store) == refused && store.keyCount == 1)
    }

    @Test func `a lost group fails the flush before anything is held`() {
        var server = filled()
        server.lostGroup = 1
        #expect(server.pipeline("FLUSHALL") == "-ERR lost|")
        #expect(server.keyCount == 2 && server.entryCount == 0)
    }

    @Test func `a flush whose groups keep changing releases them, and has no effect`() {
        var server = filled()
        var mark: UInt64 = 0
        server.holders = {
            mark += 1
            return RedisGroups(numbers: [0, 1], mark: mark)
        }
        #expect(
            server.pipeline("FLUSHDB|INCR a|INCR b")
                == "-TRYAGAIN keys are moving to other groups|:2|:2|")
    }

    @Test func `a flush whose holds are about to expire releases them`() {
        let flush = RedisFlush(id: 1, database: nil, RedisGroups(numbers: [0], mark: 1))
        var (run, out) = (RedisRun(), RedisWriter())
        for time: UInt64 in [0, 0, 2_500] {
            flush.begin(
                &run, in: RedisGroups(numbers: [0], mark: 1), at: GroupTime(milliseconds: time))
            _ = done.withUnsafeBytes { run.complete(call: 0, reply: $0) }
            _ = flush.finish(&run, &out)
        }
        #expect(flush.step == .release && out.bytes.starts(with: "-TRYAGAIN".utf8))
    }

    @Test func `a flush that has lost one hold doesn't report success`() {
        var server = filled()
        server.beforeRun = { $0[1].flushHolds = [] }
        #expect(server.pipeline("FLUSHDB").hasPrefix("-UNKNOWNOUTCOME some keys may be left"))
    }
}
