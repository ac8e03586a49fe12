import KraftSeeds
import Testing

@testable import KraftRedis

@Suite("Reads between a pipeline's writes")
struct RedisMixedRunTests {
    private let long = String(repeating: "x", count: RedisRun.loggedValueLimitBytes + 1)

    @Test func `they share one entry in each group, and see only the writes before them`() {
        var server = LocalRedis(groups: 2, isOrdered: false)
        let answers = server.pipeline("SET a 1|GET b|INCR b|GET a|TTL b|INCR a|EXISTS b|DEL b")
        #expect(answers == "+OK|$-1|:1|$1|1|:-1|:2|:1|:1|")
        #expect(server.runCount == 1 && server.entryCount == 2)
    }

    @Test func `reads behind the last write stay out of the log`() {
        var server = LocalRedis(groups: 2, isOrdered: false)
        #expect(server.pipeline("INCR a|GET b|GET a|PING") == ":1|$-1|$1|1|+PONG|")
        #expect(server.runCount == 2 && server.entryCount == 1)
    }

    @Test func `a long value is read before the writes behind it, which take effect once`() {
        var server = LocalRedis(groups: 2, isOrdered: false)
        _ = server.pipeline("SET c \(long)")
        #expect(
            server.pipeline("INCR a|GET c|INCR b|INCR a|DEL c|GET c|INCR a")
                == ":1|$\(long.count)|\(long)|:1|:2|:1|$-1|:3|")
        #expect(server.entryCount == 5)
    }

    @Test func `a full node refuses neither the reads nor the deletions`() {
        var server = LocalRedis(groups: 2)
        _ = server.pipeline("MSET a 0 c 0")
        server.fullGroup = 1
        #expect(
            server.pipeline("DEL c|GET b|INCR a|GET a|INCR b|DEL a|GET a")
                == ":1|$-1|-OOM full|$1|0|:1|:1|$-1|")
    }

    @Test func `a lost group holds back the answers of the others for two attempts`() {
        var server = LocalRedis(groups: 2, isOrdered: false)
        server.lostGroup = 1
        let answers = server.pipeline(
            (1...20).map { _ in "SET a 1|GET c|INCR b" }.joined(separator: "|"))
        #expect(answers == (1...20).map { "-ERR lost|-ERR lost|:\($0)|" }.joined())
        #expect(server.runCount == 2)
    }

    @Test func `after an unknown outcome nothing is repeated`() {
        var server = LocalRedis()
        server.writeFailure = "UNKNOWNOUTCOME late"
        let answers = server.pipeline("INCR a|GET a|INCR a").split(separator: "|")
        #expect(answers.map { $0.prefix(8) } == ["-UNKNOWN", "-ERR una", "-UNKNOWN"])
        #expect(server.entryCount == 0)
    }

    @Test func `a pipeline that is dropped gives the answers of what has taken effect`() {
        var stream = RedisServerStream()
        stream.ordersAcrossGroups = false
        Array("INCR a\r\nGET a\r\nDEL b\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        _ = stream.next(
            route: { Int($0[0]) }, groups: { nil },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        stream.fail(call: 0, "ERR lost")
        _ = [UInt8(1)].withUnsafeBytes { stream.complete(call: 1, reply: $0) }
        stream.drop("ERR dropped")
        let answers = String(decoding: stream.output, as: UTF8.self).split(separator: "\r\n")
        #expect(answers.map { $0.prefix(8) } == ["-ERR los", "-ERR una", ":1", "-ERR dro"])
    }

    @Test func `the error that ends a connection never answers a write under way`() {
        var stream = RedisServerStream()
        Array("DEL a\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        _ = stream.next(
            route: { _ in 0 }, groups: { nil },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        let hasEndedEarly = stream.end("NOAUTH early")
        _ = [UInt8(1)].withUnsafeBytes { stream.complete(call: 0, reply: $0) }
        let hasEnded = stream.end("NOAUTH late")
        let answers = String(decoding: stream.output, as: UTF8.self)
        #expect(!hasEndedEarly && hasEnded && answers == ":1\r\n-NOAUTH late\r\n")
    }

    @Test(arguments: 1...30 as ClosedRange<UInt64>, [true, false])
    func `a pipeline is answered like its commands one by one`(seed: UInt64, isOrdered: Bool) {
        var random = SeededRandom(seed: seed)
        let forms = [
            "SET # 1", "SET # \(long)", "SET # 2 PX 900", "INCR #", "APPEND # 3", "DEL # c",
            "GETDEL #",
            "GET #", "GET #", "STRLEN #", "PTTL #", "EXPIRETIME #", "EXISTS #", "TYPE #", "MGET #",
            "MGET # a", "GETRANGE # 0 2", "GETRANGE # x 2", "INCRBY # x", "MEMORY USAGE #",
            "OBJECT ENCODING #", "PING", "SELECT 1", "SELECT 0", "MULTI|INCR #|EXEC",
        ]
        let commands = (0..<300).map { _ in
            random.pick(forms).replacing("#", with: random.pick(["a", "b", "c", "d"]))
        }
        var together = LocalRedis(groups: 1 + Int(seed % 3), isOrdered: isOrdered)
        var alone = LocalRedis(groups: 1 + Int(seed % 3))
        var expected = ""
        for command in commands {
            expected += alone.receive(command.replacing("|", with: "\r\n") + "\r\n")
        }
        let isEqual =
            together.receive(commands.map { $0.replacing("|", with: "\r\n") + "\r\n" }.joined())
            == expected
        #expect(isEqual)
    }
}
