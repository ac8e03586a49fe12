import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

/// Its scripts are commands with `;` between them. The answer is that of the last one. The script
/// `INPUT` returns its input, and `RANDOM` increments a key that is named after its input.
final class ListInterpreter: RedisInterpreter {
    func keep(_ source: [UInt8]) -> String { "" }
    func source(named name: String) -> [UInt8]? { nil }
    func forgetAll() {}
    func rejection(to source: [UInt8]) -> [UInt8]? { nil }

    func run(_ source: [UInt8], input: [UInt8], call: ([UInt8]) -> [UInt8]?) -> [UInt8]? {
        if source.elementsEqual("INPUT".utf8) { return input }
        if source.elementsEqual("RANDOM".utf8) { return call(resp([Array("INCR".utf8), input])) }
        var answer: [UInt8]?
        for command in source.split(separator: UInt8(ascii: ";")) {
            answer = call(command + [13, 10])
            if answer == nil { break }
        }
        return answer
    }
}

@Suite struct RedisCacheTests {
    private func check(_ server: inout LocalRedis, _ dialogue: KeyValuePairs<String, String>) {
        for (command, answer) in dialogue {
            let found = server.receive(command.replacing("|", with: "\r\n") + "\r\n")
            #expect(found == answer.replacing("|", with: "\r\n"), "\(command)")
        }
    }

    @Test func `databases have their own keys, also within MULTI and scripts`() {
        var server = LocalRedis(groups: 3)
        check(
            &server,
            [
                "MSET a 0 b 0|SELECT 12|GET a|SET a 12 EX 9": "+OK|+OK|$-1|+OK|",
                "KEYS *|DBSIZE|RANDOMKEY": "*1|$1|a|:1|$1|a|",
                "MULTI|SELECT 1|SET a 1|EXEC|GET a": "+OK|+QUEUED|+QUEUED|*2|+OK|+OK|$1|1|",
                "MULTI|SELECT 2|DISCARD|GET a": "+OK|+QUEUED|+OK|$1|1|",
                "WATCH w|SET w 1|MULTI|SELECT 2|SET a 2|EXEC|GETDEL w":
                    "+OK|+OK|+OK|+QUEUED|+QUEUED|*-1|$1|1|",
                "EVAL 'INCR a' 0|COPY a c DB 0": ":2|:1|",
                "INFO keyspace": "$109|# Keyspace|db0:keys=3,expires=0,avg_ttl=0|"
                    + "db1:keys=1,expires=0,avg_ttl=0|db12:keys=1,expires=1,avg_ttl=0||",
                "RESET|KEYS k*|GET c|FLUSHDB|DBSIZE": "+RESET|*0|$1|2|+OK|:0|",
                "SELECT 16|SELECT 1|GET a|FLUSHALL": "-ERR DB index is out of range|+OK|$1|2|+OK|",
            ])
        #expect(server.keyCount == 0)
    }

    @Test func `a script runs again if a key has changed before its commit`() {
        var server = LocalRedis(groups: 1)
        check(&server, ["SET a 1": "+OK|"])
        server.beforeCommit = { stores in
            stores[0].apply(.expire(KeyBytes("a")!, .at(GroupTime(milliseconds: 1_005_000))))
        }
        check(&server, ["EVAL 'INCR b;PTTL a' 0|GET b": ":5000|$1|1|"])
        #expect(server.transactionCount == 2)
    }

    @Test func `each call of a script has its own seed, which its attempts share`() {
        var server = LocalRedis()
        // The input ends with the seed.
        let inputs: [String] = (0..<3).map { _ in server.receive("EVAL INPUT 0\r\n") }
        #expect(Set(inputs).count == 3)
        let both: String = server.receive("MULTI\r\nEVAL INPUT 0\r\nEVAL INPUT 0\r\nEXEC\r\n")
        #expect(Set(both.split(separator: "*4\r\n").dropFirst()).count == 2)
        // Without the same seed, each attempt would need another key.
        check(&server, ["EVAL RANDOM 0": ":1|"])
    }

    @Test func `a script lists the keys of its database, with its own writes`() {
        var server = LocalRedis(groups: 3)
        check(
            &server,
            [
                "MSET a1 1 b1 1|SELECT 1|SET a2 1|EVAL 'KEYS *' 0": "+OK|+OK|+OK|*1|$2|a2|",
                "EVAL 'GET a2;KEYS a?' 0|SELECT 0|EVAL 'KEYS *2' 0": "*1|$2|a2|+OK|*0|",
                "EVAL 'KEYS a*;DEL a1;MSET a3 1 b3 1;SCAN 0 MATCH a*' 0": "*2|$1|0|*1|$2|a3|",
                "EVAL 'SCAN 0 TYPE hash' 0|EVAL 'SCAN 0 COUNT' 0": "*2|$1|0|*0|-ERR syntax error|",
                "MULTI|EVAL 'DEL a3;SCAN x' 0|EVAL 'KEYS a*' 0|EXEC":
                    "+OK|+QUEUED|+QUEUED|*2|-ERR invalid cursor|*1|$2|a3|",
            ])
        #expect(server.receive("EVAL 'SCAN 7' 0\r\n").hasPrefix("-ERR invalid cursor"))
    }

    @Test func `a script lists again after a conflict`() {
        var server = LocalRedis()
        check(&server, ["SET a 1": "+OK|"])
        server.beforeCommit = { stores in
            for key in [KeyBytes("a")!, KeyBytes("b")!] {
                stores[0].apply(.put(key, value: [1], expiry: .never))
            }
        }
        check(&server, ["EVAL 'DEL a;KEYS *' 0": "*1|$1|b|"])
    }

    @Test func `a script that lists and writes revokes the claim of other such scripts`() {
        var server = LocalRedis(groups: 2)
        var isClaimed = false
        server.beforeRun = { stores in isClaimed = stores.contains { !$0.claims.isEmpty } }
        #expect(server.pipeline("EVAL 'KEYS *' 0") == "*0|" && isClaimed)
        #expect(server.pipeline("EVAL 'KEYS *;INCR a' 0|DBSIZE") == ":1|:1|" && !isClaimed)
        #expect(server.pipeline("EVAL 'KEYS *;INCR kraft.listing:*' 0").hasPrefix("-ERR conflict"))
        let answers = server.pipeline("SET kraft.listing:* 1|EVAL 'KEYS *;INCR a' 0|DBSIZE")
        #expect(answers.hasPrefix("+OK|-ERR conflict") && answers.hasSuffix(":2|"))
    }

    @Test func `a script lists again if its claim is revoked, and then holds it`() {
        var server = LocalRedis()
        server.beforeRun = { $0[0].apply(.delete(KeyBytes("kraft.listing:b*")!)) }
        server.beforeCommit = { $0[0].apply(.put(KeyBytes("b")!, value: [1], expiry: .never)) }
        check(&server, ["EVAL 'INCR a;KEYS b*' 0|DEL kraft.listing:b*": "*1|$1|b|:0|"])
        #expect(server.transactionCount == 3)
    }

    @Test func `a script's cursor outlives deletions, and its listed keys are copied at once`() {
        var server = LocalRedis(groups: 3)
        _ = server.receive((0..<2_500).map { "SET k\($0) 1\r\n" }.joined())
        var cursor: String = "0"
        for count in [1_000, 1_000, 500] {
            let lines: [Substring] = server.receive("EVAL 'SCAN \(cursor)' 0\r\n").split(
                separator: "\r\n")
            let deletions: [String] = lines.filter { $0.hasPrefix("k") }.map { ";DEL \($0)" }
            let before: Int = server.runCount
            _ = server.receive("EVAL 'KEYS *\(deletions.joined())' 0\r\n")
            let runCount: Int = server.runCount - before
            #expect(deletions.count == count && runCount < 20)
            cursor = String(lines.dropFirst(2).first ?? "")
        }
        #expect(cursor == "0")
        #expect(server.keyCount == 0)
    }

    @Test func `what a script lists has bounds`() {
        var server = LocalRedis(groups: 3)
        let patterns: String = (0...RedisListing.countLimit).map { "KEYS \($0);" }.joined()
        #expect(server.receive("EVAL '\(patterns)' 0\r\n").contains("with 16 patterns"))
        _ = server.receive((0...RedisListing.keyLimit).map { "SET k\($0) 1\r\n" }.joined())
        check(&server, ["EVAL 'DEL k0;KEYS *' 0|DEL k0": "-\(RedisListing.tooManyKeys)|:1|"])
        #expect(server.receive("EVAL 'KEYS *' 0\r\n").hasPrefix("*10000\r\n"))
    }

    @Test func `a script that fails has no effect, and the rest of its EXEC has`() {
        var server = LocalRedis(groups: 3)
        check(
            &server,
            [
                "MULTI|SET a x|EVAL 'SET b 1;DEL a;INCR b 2' 0|MGET a b|EXEC":
                    "+OK|+QUEUED|+QUEUED|+QUEUED|*3|+OK|"
                    + "-ERR Wrong number of args calling Redis command from script|*2|$1|x|$-1|",
                "EXISTS a b": ":1|",
                "EVAL FLUSHALL 0": "-ERR This Redis command is not allowed from script|",
                "EVAL x 1": "-ERR Number of keys can't be greater than number of args|",
            ])
        let count = server.transactionCount
        check(&server, ["EVAL 'GET a' 1 a": "$1|x|"])
        #expect(server.transactionCount == count)
    }

    @Test func `what a computation writes has a bound`() {
        var server = LocalRedis()
        _ = server.receive("SETRANGE a 1000000 x\r\n")
        let script = String(repeating: "COPY a b REPLACE;", count: 100)
        #expect(server.receive("EVAL '\(script)' 0\r\n").hasPrefix("-ERR too_large"))
        #expect(server.keyCount == 1)
    }

    @Test func `WATCH notices an expiry, also before a script`() {
        var server = LocalRedis(groups: 3)
        check(
            &server,
            [
                "SET a 1|WATCH a|EXPIRE a 9|MULTI|SET b 1|EXEC": "+OK|+OK|:1|+OK|+QUEUED|*-1|",
                "WATCH a|PERSIST a|MULTI|RENAME a b|EXEC": "+OK|:1|+OK|+QUEUED|*-1|",
                "WATCH a|MULTI|RENAME a b|EXEC|MGET a b": "+OK|+OK|+QUEUED|*1|+OK|*2|$-1|$1|1|",
            ])
    }

    @Test func `an expiry that can't be kept is refused`() {
        var server = LocalRedis()
        check(
            &server,
            [
                "SET a 1 PXAT 281474976710655|PEXPIRETIME a": "+OK|:281474976710655|",
                "PEXPIREAT a 281474976710656": "-ERR invalid expire time in 'pexpireat' command|",
                "SET a 1 EX 281474976710": "-ERR invalid expire time in 'set' command|",
            ])
    }

    @Test func `short values that are added are locks through renewals, and long ones are evicted`()
    {
        var server = LocalRedis()
        let page = String(repeating: "x", count: 257)
        check(&server, ["SET lock a NX PX 5000": "+OK|", "SET page \(page) NX PX 5000": "+OK|"])
        check(&server, ["SET lock a PX 9000": "+OK|"])
        server.beforeRun = { stores in
            let command = stores[0].eviction(perMille: 1_000)
            #expect(String(decoding: command, as: UTF8.self).contains("page"))
            #expect(!String(decoding: command, as: UTF8.self).contains("lock"))
        }
        check(&server, ["PING": "+PONG|"])
    }
}

extension KeyValueStore {
    fileprivate mutating func apply(_ command: Command) {
        _ = apply(command, at: ApplyContext(index: LogIndex(1_000)))
    }
}
