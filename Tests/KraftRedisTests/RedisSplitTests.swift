import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

/// Of two groups, the first has 'b' and 'd', and the second 'a' and 'c'.
@Suite("Commands beside a split")
struct RedisSplitTests {
    private static let check = "|MGET a b c d"

    private func filled(groups: Int = 2) -> LocalRedis {
        var server = LocalRedis(groups: groups)
        _ = server.pipeline("MSET a 1 b 2")
        return server
    }

    private func usualAnswers(to commands: String, groups: Int = 2) -> String {
        var server = filled(groups: groups)
        return server.pipeline(commands + Self.check)
    }

    @Test(
        arguments: [1, 2],
        [
            "INCR a", "GET a|GET b", "MSET a 3 c 4", "EXISTS a b", "DBSIZE", "KEYS *", "SCAN 0",
            "DEL a|RANDOMKEY",
            "INFO keyspace", "FLUSHDB", "FLUSHALL|INCR a", "RENAME a d", "COPY b c",
            "WATCH a b|MULTI|INCR a|EXEC",
        ])
    func `a command gets its usual answer, whichever of its calls meets a split`(
        groups: Int, commands: String
    ) {
        let usual = usualAnswers(to: commands, groups: groups)
        for count in 0... {
            var server = filled(groups: groups)
            server.callsBeforeSplit = count
            #expect(server.pipeline(commands + Self.check) == usual, "call \(count)")
            if server.callsBeforeSplit != nil { break }
        }
    }

    @Test(arguments: [
        "MSET a 3 b 4", "DEL a b c", "MGET a b c", "EXISTS a b c", "INCR a|PING|DEL a b|INCR b",
    ])
    func `a command whose keys are parted becomes a transaction`(commands: String) {
        var server = filled()
        server.isUnsplit = true
        server.callsBeforeSplit = 0
        #expect(
            server.pipeline(commands) + server.pipeline("MGET a b c d")
                == usualAnswers(to: commands))
        #expect(server.transactionCount == 2)
    }

    @Test func `nobody sees the keys that a flush has removed before it ends, wherever they move`()
    {
        func apply(_ step: FlushHold.Step, to store: inout KeyValueStore) {
            var replies = ByteWriter()
            _ = step.command(id: 1, database: 0).bytes.withUnsafeBytes {
                store.applyEdits($0, at: ApplyContext(index: LogIndex(9), time: .zero), &replies)
            }
        }
        let part = KeyPart(.key, from: [100])!
        var (parent, receiver) = (KeyValueStore(), KeyValueStore())
        apply(.acquire, to: &parent)
        #expect(!parent.split(off: part).hasLocks)
        apply(.clear, to: &parent)
        receiver.absorb(parent.split(off: part).onAnotherReplica(seed: 5))
        for store in [parent, receiver] {
            #expect(store.lock(from: [], before: nil, upTo: LogIndex(5)) != nil)
        }
        apply(.release, to: &receiver)
        #expect(!receiver.hasLocks)
    }
}
