import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

/// Of two groups, the first has 'b' and 'd', and the second 'a' and 'c'.
@Suite("The order of a connection's commands across groups")
struct RedisOrderTests {
    private static func number(_ key: String, in stores: [KeyValueStore]) -> Int {
        Array(key.utf8).withUnsafeBytes { key in
            stores[LocalRedis.group(of: key, among: 2)].withValue(of: key) {
                $0.flatMap { Int(String(decoding: $0, as: UTF8.self)) } ?? 0
            }
        }
    }

    @Test func `a few writes go to one group after the other`() {
        var server = LocalRedis(groups: 2)
        var states: [[Int]] = []
        server.beforeCall = { stores in
            states.append(["a", "b"].map { Self.number($0, in: stores) })
        }
        #expect(
            server.pipeline("PING|INCR a|INCR a|INCR b|PING|INCR a") == "+PONG|:1|:2|:1|+PONG|:3|")
        #expect(states == [[0, 0], [2, 0], [2, 1]])
    }

    @Test func `many writes take effect together, each with its own answer`() {
        var server = LocalRedis(groups: 2)
        let long = String(repeating: "x", count: 5_000)
        let answers = server.pipeline(
            "SET a \(long) EX 9|INCR b|GET a|SET d 2|GET d|INCR a|DEL b d|TTL a")
        #expect(answers == "+OK|:1|$5000|\(long)|+OK|$1|2|-\(RedisProblem.notANumber.text)|:2|:9|")
        #expect(server.transactionCount == 1 && server.entryCount == 0)
    }

    @Test(arguments: [true, false])
    func `reads don't go back in time while their keys keep changing`(isOrdered: Bool) {
        var server = LocalRedis(groups: 2, isOrdered: isOrdered)
        var index = LogIndex(1_000)
        server.beforeCall = { stores in
            index = index.next
            for (group, key) in ["b", "a"].enumerated() {
                var (edits, replies) = (EditWriter(), ByteWriter())
                Array(key.utf8).withUnsafeBytes { edits.add(.increment, key: $0, number: 1) }
                _ = edits.bytes.withUnsafeBytes {
                    stores[group].applyEdits(
                        $0, at: ApplyContext(index: index, time: .zero), &replies)
                }
            }
        }
        let numbers = server.pipeline("GET c|GET b|GET a|GET d|GET a|GET b|GET a")
            .split(separator: "|").compactMap { Int($0) }
        #expect(numbers.count == 5)
        #expect((numbers == numbers.sorted()) == isOrdered)
    }

    @Test func `reads of unchanged keys take a probe and one round`() {
        var server = LocalRedis(groups: 2)
        _ = server.pipeline("MSET a 1 b 2")
        #expect(server.pipeline("GET a|MGET b d|GET c|GET b") == "$1|1|*2|$1|2|$-1|$-1|$1|2|")
        #expect(server.runCount == 3)
    }

    @Test(arguments: ["GET", "DEL"])
    func `commands that have waited follow a changed routing`(command: String) {
        var stream = RedisServerStream()
        Array("\(command) a\r\n\(command) b\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        var groups: [Int] = []
        for shift in [0, 100] {
            _ = stream.next(
                route: { Int($0[0]) + shift }, groups: { nil },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
            groups = stream.calls.map(\.group)
            for call in groups.indices { stream.fail(call: call, "TRYAGAIN moved") }
        }
        #expect(groups == (command == "GET" ? [197, 198] : [198]))
    }

    @Test(arguments: [true, false])
    func `commands that share a call outlive a split of its group`(isOrdered: Bool) {
        var server = LocalRedis(groups: 2, isOrdered: isOrdered)
        for (commands, answers) in [
            ("INCR a|PING|SET c 5|GET c|INCR b|GET a", ":1|+PONG|+OK|$1|5|:1|$1|1|"),
            ("INCR a|GET c|INCR c", ":2|$1|5|:6|"), ("GET a|PING|GET c", "$1|2|+PONG|$1|6|"),
        ] {
            server.callsBeforeSplit = 0
            #expect(server.pipeline(commands) == answers)
        }
    }

    @Test func `nothing overtakes a write whose outcome is unknown`() {
        var server = LocalRedis(groups: 2)
        _ = server.pipeline("SET b 1")
        server.writeFailure = "UNKNOWNOUTCOME late"
        let answers = server.pipeline("SET a 1|DEL b|GET b|MULTI|DEL b|EXEC|FLUSHALL|PING")
        #expect(
            answers.split(separator: "|").map { $0.prefix(5) }
                == ["-UNKN", "-ERR ", "-ERR ", "+OK", "+QUEU", "-EXEC", "-ERR ", "+PONG"])
        #expect(server.pipeline("GET b") == "$1|1|")
    }

    @Test func `a transaction whose outcome is unknown isn't repeated`() {
        var server = LocalRedis(groups: 2)
        server.failure = "UNKNOWNOUTCOME late"
        let answers = server.pipeline("INCR a|INCR b|INCR a|INCR b|INCR a")
        #expect(answers == String(repeating: "-UNKNOWNOUTCOME late|", count: 5))
        #expect(server.keyCount == 0)
    }

    @Test func `a lost group is asked once, and the other commands take effect`() {
        var server = LocalRedis(groups: 2)
        var callCount = 0
        server.lostGroup = 1
        server.beforeCall = { _ in callCount += 1 }
        let answers = server.pipeline((1...9).map { _ in "INCR a|INCR b" }.joined(separator: "|"))
        #expect(answers == (1...9).map { "-ERR lost|:\($0)|" }.joined() && callCount == 10)
        server.lostGroup = nil
        #expect(server.pipeline("INCR b|INCR a") == ":10|:1|")
    }

    @Test(arguments: [1, 2], [true, false])
    func `a full node refuses only the commands that add data`(groups: Int, isOrdered: Bool) {
        var server = LocalRedis(groups: groups, isOrdered: isOrdered)
        _ = server.pipeline("MSET a 0 b 0 c 0 d 0")
        server.fullGroup = groups - 1
        #expect(
            server.pipeline("SET a 1|DEL c|DEL d|EXPIRE a 9|INCR a|EXPIRE b 9|SET a 2|GET a")
                == "-OOM full|:1|:1|:1|-OOM full|:1|-OOM full|$1|0|")
        #expect(server.pipeline("MSET c 1 d 1|DEL a b") == "-OOM full|:2|")
    }
}
