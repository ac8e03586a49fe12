import Foundation
import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

@Suite("Redis commands on all keys")
struct RedisWalkTests {
    /// The strings in an answer, however deep.
    private static func strings(_ answer: [UInt8]) -> [String] {
        let lines = String(decoding: answer, as: UTF8.self).components(separatedBy: "\r\n")
        return lines.indices.filter { $0 > 0 && lines[$0 - 1].hasPrefix("$") }.map { lines[$0] }
    }

    private static func filled(groups: Int, keys: Int) -> LocalRedis {
        var server = LocalRedis(groups: groups)
        for key in 0..<keys { _ = server.receive("SET key:\(key) v\r\n") }
        return server
    }

    @Test("DBSIZE, KEYS, RANDOMKEY and FLUSHDB are about the keys of all groups")
    func all() {
        var server = RedisWalkTests.filled(groups: 5, keys: 300)
        #expect(server.receive("DBSIZE\r\n") == ":300\r\n")
        let keys = RedisWalkTests.strings(server.receive(resp("KEYS", "key:1?")))
        #expect(keys.sorted() == (10...19).map { "key:\($0)" })
        #expect(RedisWalkTests.strings(server.receive(resp("KEYS", "*"))).count == 300)

        var seen: [String] = []
        for _ in 0..<2_000 {
            let key = RedisWalkTests.strings(server.receive(resp("RANDOMKEY"))).first ?? ""
            if !seen.contains(key) { seen.append(key) }
        }
        #expect(seen.count > 250, "each has its chance")

        #expect(server.receive("FLUSHDB ASYNC\r\nDBSIZE\r\n") == "+OK\r\n:0\r\n")
        #expect(server.receive("RANDOMKEY\r\nKEYS *\r\n") == "$-1\r\n*0\r\n")
        #expect(server.receive("SCAN 0\r\n") == "*2\r\n$1\r\n0\r\n*0\r\n")
        #expect(server.receive("FLUSHDB now\r\n") == "-ERR syntax error\r\n")
    }

    @Test("what was sent before and behind them is answered in order")
    func pipelined() {
        var server = LocalRedis(groups: 3)
        let commands = [
            "SET a 1", "SET b 2", "DBSIZE", "KEYS a", "DEL a", "PING", "KEYS *", "GET b",
        ]
        let answers = server.receive(commands.map { $0 + "\r\n" }.joined())
        #expect(
            answers
                == "+OK\r\n+OK\r\n:2\r\n*1\r\n$1\r\na\r\n:1\r\n+PONG\r\n*1\r\n$1\r\nb\r\n$1\r\n2\r\n"
        )
    }

    @Test("SCAN takes the options of Redis")
    func options() {
        var server = RedisWalkTests.filled(groups: 2, keys: 20)
        let whole = RedisWalkTests.strings(
            server.receive(resp("SCAN", "0", "MATCH", "key:1*", "COUNT", "1000")))
        #expect(whole.first == "0" && whole.count == 12)
        let none = "*2\r\n$1\r\n0\r\n*0\r\n"
        #expect(server.receive("SCAN 0 TYPE hash\r\n") == none)
        #expect(server.receive("SCAN x\r\n") == "-ERR invalid cursor\r\n")
        #expect(server.receive("SCAN 0 COUNT 0\r\n") == "-ERR syntax error\r\n")
        #expect(server.receive("SCAN 0 MATCH\r\n") == "-ERR syntax error\r\n")
        #expect(server.receive("SCAN 0 COUNT x\r\n").hasPrefix("-ERR value is not an integer"))
        let long = String(repeating: "a", count: 1_025)
        #expect(server.receive("KEYS \(long)\r\n").hasPrefix("-ERR a pattern may have 1024 bytes"))
    }

    /// Whatever is written meanwhile, and whoever leads.
    @Test(
        "SCAN returns each key that is there all the time", arguments: 1...20 as ClosedRange<UInt64>
    )
    func guarantee(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let groups = random.pick([1, 3, 8])
        var server = RedisWalkTests.filled(groups: groups, keys: random.number(in: 1...3_000))
        let staying = Set(RedisWalkTests.strings(server.receive(resp("KEYS", "*"))))
        var found: Set<String> = []
        var cursor = "0"
        var rounds = 0
        var leaderChanges = 0
        repeat {
            rounds += 1
            for _ in 0..<random.below(20) {
                let command = random.pick(["SET", "DEL"])
                let key = "other:\(random.below(5_000))"
                _ = server.receive(command == "SET" ? resp("SET", key, "v") : resp("DEL", key))
            }
            if leaderChanges < 5, random.chance(50) {
                leaderChanges += 1
                let group = random.below(groups)
                let tableSeed = random.next()
                var isDone = false
                server.beforeRun = { stores in
                    if !isDone { stores[group] = stores[group].onAnotherReplica(seed: tableSeed) }
                    isDone = true
                }
            }
            let count = random.pick(["1", "10", "100", "5000"])
            let answer = RedisWalkTests.strings(
                server.receive(resp("SCAN", cursor, "COUNT", count)))
            cursor = answer.first ?? "0"
            found.formUnion(answer.dropFirst())
        } while cursor != "0" && rounds < 50_000
        #expect(cursor == "0", "seed \(seed): it ends")
        #expect(found.isSuperset(of: staying), "seed \(seed): \(staying.subtracting(found).count)")
    }

    @Test("KEYS names no key twice when another replica answers half-way")
    func keysOnce() {
        var server = RedisWalkTests.filled(groups: 2, keys: 10_000)
        var step = 0
        server.beforeRun = { stores in
            step += 1
            if step == 2 { stores[0] = stores[0].onAnotherReplica(seed: 99) }
        }
        let keys = RedisWalkTests.strings(server.receive(resp("KEYS", "*")))
        #expect(keys.count == 10_000 && Set(keys).count == 10_000)
    }

    /// Keys that go to a group which was visited already must not be missed.
    @Test("KEYS and SCAN name all keys, although they move to another group meanwhile")
    func movingKeys() {
        // They move when half of the keys were visited.
        for (command, runsBefore) in [
            (["KEYS", "*"], 1), (["SCAN", "0", "COUNT", "5000"], 1), (["SCAN", "0"], 12),
        ] {
            var server = RedisWalkTests.filled(groups: 2, keys: 100)
            var runCount = 0
            server.beforeRun = { stores in
                runCount += 1
                guard runCount == runsBefore + 1 else { return }
                let moved = stores[1].split(off: KeyPart(allOf: .key))
                stores[0].absorb(moved)
            }
            server.holders = {
                RedisGroups(numbers: [0, 1], mark: runCount > runsBefore ? 2 : 1)
            }
            var words = command
            var found: Set<String> = []
            repeat {
                let answer = server.receive(resp(words.map { Array($0.utf8) }))
                var strings = RedisWalkTests.strings(answer)
                words[1] = command[0] == "SCAN" && !strings.isEmpty ? strings.removeFirst() : "0"
                found.formUnion(strings)
            } while words[1] != "0"
            #expect(runCount > runsBefore && found.count == 100, "\(command)")
        }
    }

    @Test("groups whose keys move all the time can't be visited")
    func restlessKeys() {
        var server = RedisWalkTests.filled(groups: 2, keys: 10)
        var mark: UInt64 = 0
        server.holders = {
            mark += 1
            return RedisGroups(numbers: [0, 1], mark: mark)
        }
        #expect(server.receive("KEYS *\r\n") == "-TRYAGAIN keys are moving to other groups\r\n")
    }

    @Test("a cursor that wouldn't fit into a signed number of 64 bits isn't given")
    func longCursor() throws {
        var reader = RedisReader()
        Array("SCAN 0\r\n".utf8).withUnsafeBytes { reader.receive($0) }
        _ = reader.next()
        let groups = RedisGroups(numbers: Array(0..<4_096), mark: 1)
        for (next, start) in [(1 << 20, "*2\r\n$18\r\n"), (1 << 30, "-ERR not_implemented")] {
            let walk = try RedisWalk(.scan, reader, groups)
            var reply = ByteWriter()
            // The layout, the next position, and how many keys were visited and match.
            for number in [0, next, 10, 0] { EditReply.number(Int64(number)).write(to: &reply) }
            reply.bytes.withUnsafeBytes { walk.take($0) }
            var out = RedisWriter()
            walk.write(to: &out)
            #expect(String(decoding: out.bytes, as: UTF8.self).hasPrefix(start))
        }
    }

    @Test func `a stream that ends between two steps sends nothing after its error`() {
        var stream = RedisServerStream()
        func next(_ stream: inout RedisServerStream) -> Bool {
            stream.next(
                route: { _ in 0 }, groups: { RedisGroups(numbers: [0, 1], mark: 1) },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        }
        Array("KEYS *\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        let hasBegun = next(&stream)
        stream.answer(call: 0, from: KeyValueStore(tableSeed: 0), at: .zero)
        let hasEnded = stream.isInCommand && stream.end("ERR ended") && !next(&stream)
        let output = stream.output
        #expect(hasBegun && hasEnded && output == Array("-ERR ended\r\n".utf8))
    }

    @Test("groups without keys aren't asked")
    func emptyGroups() {
        var server = RedisWalkTests.filled(groups: 3, keys: 90)
        server.holders = { RedisGroups(numbers: [0, 2], mark: 1) }
        #expect(server.receive("DBSIZE\r\n") == ":60\r\n")
        #expect(RedisWalkTests.strings(server.receive(resp("KEYS", "*"))).count == 60)
    }

    @Test(
        "patterns match as in Redis",
        arguments: [
            ("*", "", true), ("a*c", "abbbc", true), ("a*c", "abbb", false), ("a?c", "abc", true),
            ("a?c", "ac", false), ("[a-c]x", "bx", true), ("[c-a]x", "bx", true),
            ("[^a]x", "ax", false), ("[^a]x", "bx", true), ("\\*", "*", true), ("\\*", "a", false),
            ("[\\]]", "]", true), ("[a", "a", true), ("**a**", "bab", true), ("a\\", "a\\", true),
            ("*ab*ab", "abab", true), ("*ab*ab", "aab", false), ("[]a", "a", false), ("", "", true),
            ("", "a", false), ("*a", "aaa", true), ("[a-]x", "-x", false),
        ])
    func patterns(pattern: String, text: String, isMatch: Bool) {
        var effort = 0
        let found = Array(text.utf8).withUnsafeBytes {
            GlobPattern(pattern.utf8).matches($0, effort: &effort)
        }
        #expect(found == isMatch, "\(pattern) \(text)")
    }

    @Test("a hostile pattern costs a bounded effort")
    func hostilePattern() {
        let pattern = GlobPattern(String(repeating: "*a", count: 512).utf8)
        let text = [UInt8](repeating: UInt8(ascii: "a"), count: 4_095) + [UInt8(ascii: "b")]
        var effort = 0
        #expect(!text.withUnsafeBytes { pattern.matches($0, effort: &effort) })
        #expect(effort < 10_000_000)
    }

    @Test("a long set of bytes counts as much as it costs")
    func longSet() {
        let pattern = GlobPattern("*[\(String(repeating: "x", count: 1_000))]".utf8)
        var effort = 0
        let text = [UInt8](repeating: UInt8(ascii: "a"), count: 4_000)
        #expect(!text.withUnsafeBytes { pattern.matches($0, effort: &effort) })
        #expect(effort > 4_000_000)
    }
}
