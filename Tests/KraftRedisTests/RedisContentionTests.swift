import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

@Suite("Commands beside a client that writes all the time")
struct RedisContentionTests {
    /// Before each of 100 runs, another client tries to write `a`, and creates and deletes `c`.
    private func busyServer() -> LocalRedis {
        var server = LocalRedis(groups: 2)
        var index: UInt64 = 1_000
        server.beforeRun = { stores in
            guard index < 1_100 else { return }
            index += 1
            for (operation, key) in [(EditOperation.set, "a"), (.set, "c"), (.delete, "c")] {
                var edits = EditWriter()
                Array(key.utf8).withUnsafeBytes { edits.add(operation, key: $0) }
                _ = stores[1].accepts(edits, at: index)
            }
        }
        return server
    }

    @Test(arguments: [
        ("EVAL 'INCR b;APPEND a x' 2 a b", ":1|"), ("EVAL 'GET b;GET a' 0", "$0||"),
        ("RENAME a b", "+OK|"), ("COPY a b", ":1|"),
    ])
    func `a computation holds its keys after two conflicts, and releases them`(
        command: String, answer: String
    ) {
        var server = busyServer()
        let answers = server.pipeline(command + "|SET a 1|PING")
        let count = server.transactionCount
        #expect(answers == answer + "+OK|+PONG|" && count == 3)
        #expect(server.pipeline("SET b 1") == "+OK|")
    }

    @Test func `a computation takes turns on the key of its conflict`() {
        var stream = RedisServerStream()
        Array("EVAL 'INCR a;INCR b' 2 a b\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        for _ in 0..<9 where stream.computedKey ?? [97] == [97] {
            _ = stream.next(
                route: { _ in 0 }, groups: { nil },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
            if let computation = stream.computation {
                stream.computed(computation.run(with: ListInterpreter()))
            } else if stream.kind == .reads {
                stream.answer(call: 0, from: KeyValueStore(), at: .zero)
            } else if stream.kind == .transaction {
                stream.refuseTransaction(.condition(1, actual: LogIndex(1)))
            }
        }
        let found = stream.computedKey
        #expect(found == Array("b".utf8))
    }

    @Test func `a long read with misses locks its keys after a few rounds`() {
        let misses = (0..<RedisLongRead.stepKeyCount).map { "k\($0)" }
        let values = "*\(misses.count + 1)|" + String(repeating: "$-1|", count: misses.count)
        for (name, answer) in [("MGET", values + "$1|1|"), ("EXISTS", ":1|")] {
            var server = busyServer()
            let answers = server.pipeline("SET b 1|\(name) \(misses.joined(separator: " ")) b|PING")
            let count = server.transactionCount
            #expect(answers == "+OK|\(answer)+PONG|" && count == 1)
        }
    }

    @Test func `a read whose time is over gets one error, and the next command its answer`() {
        var stream = RedisServerStream()
        Array("MGET a b\r\nPING\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        while stream.next(
            route: { LocalRedis.group(of: $0, among: 2) }, groups: { nil },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        {
            let store = KeyValueStore(tableSeed: 0)
            for call in stream.calls.indices { stream.answer(call: call, from: store, at: .zero) }
            if stream.rereadKeyCount == 2 { stream.giveUpRead() }
        }
        let output = String(decoding: stream.output, as: UTF8.self)
        #expect(output == "-TRYAGAIN there was no time to read all keys at one moment\r\n+PONG\r\n")
    }

    @Test func `the oldest hold wins, lets reads pass, and is swept if its owner goes`() {
        func edits(_ action: KeyHold.Action, since start: UInt64) -> EditWriter {
            var edits = EditWriter()
            KeyHold(since: GroupTime(milliseconds: start), random: 0).add(
                action, of: [1], to: &edits)
            return edits
        }
        var store = KeyValueStore(tableSeed: 0)
        let accepted = [5, 6, 5, 4, 5].map { store.accepts(edits(.acquire, since: $0), at: 1) }
        #expect(accepted == [true, false, true, true, false])
        let lock = StoreReads.payload(reading: [1]).withUnsafeBytes {
            StoreReads.lock(of: $0, in: store, upTo: LogIndex(.max))
        }
        #expect(lock == nil)
        let answer = store.answer(.get(KeyBytes([1])!))
        #expect(answer == .missing)
        store = store.onAnotherReplica(seed: 1)
        let later = GroupTime(milliseconds: 1_000)
        #expect(store.leftovers(at: later, olderThan: .milliseconds(500), limit: 9).count == 1)
        for start: UInt64 in [5, 4] {
            var share = Transaction()
            share.add(edits(.release, since: start), on: KeyBytes([1])!)
            store.releaseHolds(of: share, at: ApplyContext(index: LogIndex(2), time: later))
            #expect(store.hasLocks == (start == 5))
        }
    }
}

extension KeyValueStore {
    fileprivate mutating func accepts(_ edits: EditWriter, at index: UInt64) -> Bool {
        var replies = ByteWriter()
        let context = ApplyContext(index: LogIndex(index), time: .zero)
        return edits.bytes.withUnsafeBytes { applyEdits($0, at: context, &replies) }
            && replies.bytes != KeyValueStore.lockedReply
    }
}
