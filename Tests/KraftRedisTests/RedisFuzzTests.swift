import Foundation
import KraftSeeds
import Testing

@testable import KraftRedis

@Suite("Fuzz: the Redis protocol")
struct RedisFuzzTests {
    private static let commands: [[UInt8]] = [
        resp("SET", "a", "1"), resp("GET", "a"), resp("MSET", "a", "1", "b", "2"),
        resp("SET", "a", "2", "NX", "GET"), resp("HELLO", "3"), resp("SETRANGE", "a", "5", "xyz"),
        Array("INCR a\r\n".utf8), Array("SET a \"x\\x41\\n\" XX\r\n".utf8),
        resp("GETRANGE", "a", "-2", "9"), resp("SET", "b", "7", "PX", "50", "GET"),
        resp("GETEX", "b", "EXAT", "9999"), resp("EXPIRE", "a", "100", "NX"), resp("TTL", "a"),
        resp("INCRBYFLOAT", "a", "1.5e1"), resp("SCAN", "0", "MATCH", "[a-b]", "COUNT", "1"),
        resp("KEYS", "*"), resp("DBSIZE"), resp("FLUSHDB"), resp("RANDOMKEY"),
        resp("MULTI"), resp("EXEC"), resp("DISCARD"), resp("WATCH", "a", "b"), resp("UNWATCH"),
        resp("MSETNX", "a", "1", "b", "2"), resp("DEL", "a", "b"),
        resp("CLIENT", "INFO"), resp("COMMAND", "INFO", "get", "nope"),
        resp("CLIENT", "LIST", "ID", "7"), resp("COMMAND", "DOCS", "set"), resp("WAIT", "1", "0"),
        resp("OBJECT", "ENCODING", "a"),
    ]

    @Test("any bytes are understood the same, however they are cut, or end their connection")
    func anyBytes() {
        let rounds = FuzzRounds(20_000, environment: ProcessInfo.processInfo.environment)
        rounds.run { mutator in
            var bytes: [UInt8] = []
            for _ in 0..<mutator.random.number(in: 1...5) {
                var command = mutator.random.pick(RedisFuzzTests.commands)
                if mutator.random.chance(600) {
                    mutator.mutate(&command, others: RedisFuzzTests.commands)
                }
                bytes += command
            }
            var whole = LocalRedis(groups: 2)
            let expected = whole.receive(bytes)
            var cut = LocalRedis(groups: 2)
            var found: [UInt8] = []
            var rest = bytes[...]
            while !rest.isEmpty {
                let part = rest.prefix(mutator.random.number(in: 1...9))
                rest = rest.dropFirst(part.count)
                found += cut.receive(Array(part))
            }
            #expect(found == expected, "\(FuzzRounds.reproduction(mutator.seed))")
        }
    }
}
