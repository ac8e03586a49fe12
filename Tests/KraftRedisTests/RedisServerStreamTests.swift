import Foundation
import KraftBase
import KraftKeyValue
import Testing

@testable import KraftRedis

@Suite("The Redis protocol")
struct RedisServerStreamTests {
    /// Commands as lines, and the answer to each.
    private func check(_ dialogue: [(String, String)], groups: Int = 1) {
        var server = LocalRedis(groups: groups)
        for (command, answer) in dialogue {
            let found = server.receive(command + "\r\n")
            #expect(found == answer.replacing("|", with: "\r\n"), "\(command)")
        }
    }

    @Test("strings are set, read and deleted under the conditions of Redis")
    func strings() {
        check([
            ("GET a", "$-1|"), ("SET a 1", "+OK|"), ("get a", "$1|1|"), ("SET a 2 NX", "$-1|"),
            ("SET a 2 XX GET", "$1|1|"), ("SET a 3 NX GET", "$1|2|"), ("SET b 1 XX", "$-1|"),
            ("SET a 3 IFEQ 1", "$-1|"), ("SET a 3 IFEQ 2", "+OK|"), ("SETNX a 4", ":0|"),
            ("SETNX b 4", ":1|"), ("GETSET b 5", "$1|4|"), ("GETDEL b", "$1|5|"),
            ("EXISTS b", ":0|"),
            ("DELIFEQ a 4", ":0|"), ("DELIFEQ a 3", ":1|"), ("TYPE a", "+none|"),
            ("MSET a 1 b 2", "+OK|"), ("MGET a x b", "*3|$1|1|$-1|$1|2|"), ("TYPE a", "+string|"),
            ("EXISTS a a x", ":2|"), ("DEL a x b", ":2|"), ("DBSIZE", ":0|"),
            ("SET a 1 NX XX", "-ERR syntax error|"), ("SET a 1 IFEQ", "-ERR syntax error|"),
            ("HSET a b c", "-ERR not_implemented HSET|"),
        ])
    }

    @Test("numbers and ranges follow the rules of Redis")
    func numbers() {
        let notANumber = "-ERR value is not an integer or out of range|"
        check([
            ("INCR n", ":1|"), ("DECRBY n 5", ":-4|"),
            ("INCRBY n 9223372036854775807", ":9223372036854775803|"),
            ("INCRBY n 5", "-ERR increment or decrement would overflow|"), ("SET n 01", "+OK|"),
            ("INCR n", notANumber), ("INCRBY n 1x", notANumber),
            ("DECRBY n -9223372036854775808", "-ERR decrement would overflow|"),
            ("SET s Hello", "+OK|"), ("APPEND s -World", ":11|"), ("STRLEN s", ":11|"),
            ("GETRANGE s 0 4", "$5|Hello|"), ("GETRANGE s -5 -1", "$5|World|"),
            ("GETRANGE s 5 3", "$0||"),
            ("SETRANGE s 6 Redis", ":11|"), ("GET s", "$11|Hello-Redis|"),
            ("SETRANGE t 2 x", ":3|"),
            ("SETRANGE t -1 x", "-ERR offset is out of range|"),
            (
                "SETRANGE t 1048576 x",
                "-ERR string exceeds maximum allowed size (proto-max-bulk-len)|"
            ),
            ("SETRANGE u 5 \"\"", ":0|"), ("EXISTS u", ":0|"), ("GET t", "$3|\0\0x|"),
        ])
    }

    @Test(
        "others needn't wait long because a long text isn't a number",
        arguments: [("INCR n", 2_000), ("INCRBYFLOAT n 1", 200)])
    func longNumbers(command: String, count: Int) {
        /// Only this thread's own processor time counts, so other work on the machine doesn't.
        func cost(_ work: () -> Void) -> Int {
            var (start, end) = (timespec(), timespec())
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &start)
            work()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &end)
            return (end.tv_sec - start.tv_sec) * 1_000_000_000 + end.tv_nsec - start.tv_nsec
        }
        var server = LocalRedis()
        let text = String(repeating: "0", count: 1_000_000) + "x"
        _ = server.receive(resp("SET", "n", text))
        var answers = ""
        let ours = cost {
            answers = server.receive(String(repeating: "\(command)\r\n", count: count))
        }
        // The C library reads digit by digit, which is what the commands must beat.
        let digitByDigit = cost { for _ in 0..<200 { #expect(strtoull(text, nil, 10) == 0) } }
        #expect(ours < digitByDigit)
        #expect(answers.hasPrefix("-ERR value is not"))
    }

    @Test("commands sent at once are answered as if sent one by one")
    func pipelining() {
        var server = LocalRedis(groups: 4, isOrdered: false)
        let commands = [
            "SET a 1", "SET b 2", "INCR a", "GET a", "GET b", "PING", "SET a 9", "GET a", "DEL a",
            "GET a",
        ].map { $0 + "\r\n" }
        let answers = server.receive(commands.joined())
        #expect(
            answers
                == "+OK\r\n+OK\r\n:2\r\n$1\r\n2\r\n$1\r\n2\r\n+PONG\r\n+OK\r\n$1\r\n9\r\n:1\r\n$-1\r\n"
        )
        // Writes, reads, and so on: four runs, not ten.
        #expect(server.runCount == 4)
    }

    @Test("writes with options are carried out together, unless their answers may be long")
    func options() {
        func runs(_ command: String) -> Int {
            var server = LocalRedis()
            _ = server.receive(String(repeating: command + "\r\n", count: 20))
            return server.runCount
        }
        #expect(runs("SET a 1 NX") == 1)
        #expect(runs("SET a 1 XX get") > 1)
    }

    @Test("sessions speak both versions, and end when asked")
    func sessions() {
        var server = LocalRedis()
        #expect(server.receive("HELLO 4\r\n") == "-NOPROTO unsupported protocol version\r\n")
        #expect(
            server.receive("HELLO 3 SETNAME me\r\n").hasPrefix("%7\r\n$6\r\nserver\r\n$5\r\nredis"))
        #expect(server.receive("GET a\r\n") == "_\r\n")
        let long = String(repeating: "a", count: 257)
        for command in ["CLIENT SETNAME \(long)", "HELLO 3 SETNAME \(long)"] {
            #expect(server.receive("\(command)\r\n").hasPrefix("-ERR Client names"))
        }
        #expect(server.receive("CLIENT GETNAME\r\n") == "$2\r\nme\r\n")
        #expect(server.receive("RESET\r\n") == "+RESET\r\n")
        #expect(server.receive("GET a\r\n") == "$-1\r\n")
        #expect(
            server.receive("SELECT 16\r\nSELECT 0\r\n")
                == "-ERR DB index is out of range\r\n+OK\r\n"
        )
        #expect(server.receive("TIME\r\n") == "*2\r\n$4\r\n1000\r\n$1\r\n0\r\n")
        #expect(server.receive("AUTH default x\r\nAUTH me x\r\n").hasPrefix("+OK\r\n-WRONGPASS"))
        #expect(server.receive("QUIT\r\nPING\r\n") == "+OK\r\n")
        #expect(server.isEnding == true)
    }

    @Test("client libraries find what they ask for when they connect")
    func introductions() {
        var server = LocalRedis()
        let commands = server.receive("COMMAND\r\n")
        #expect(server.receive("COMMAND INFO\r\n") == commands)
        let all = server.receive("INFO\r\n")
        for line in ["redis_version:7.", "connected_clients:1\r\n", "role:master\r\n"] {
            #expect(all.contains(line))
        }
        let part = server.receive("INFO server\r\n")
        #expect(part.contains("redis_version:7.") && !part.contains("role:"))
        #expect(server.receive("CLIENT INFO\r\n").contains(" multi=-1 "))
    }

    @Test func `tools get answers to their small calls`() {
        check([
            ("ROLE", "*3|$6|master|:0|*0|"), ("WAIT 1 0", ":0|"), ("ACL WHOAMI", "$7|default|"),
            ("WAIT 1 -1", "-ERR timeout is negative|"),
            ("ACL LIST", "-ERR not_implemented ACL has only WHOAMI|"),
            ("OBJECT ENCODING a", "$-1|"), ("SELECT 1", "+OK|"), ("SET a 1", "+OK|"),
            ("OBJECT ENCODING a", "$3|raw|"),
            ("OBJECT ENCODING", "-ERR not_implemented OBJECT has only ENCODING key|"),
            ("MULTI", "+OK|"), ("OBJECT ENCODING a", "+QUEUED|"), ("OBJECT ENCODING b", "+QUEUED|"),
            ("EXEC", "*2|$3|raw|$-1|"), ("MULTI", "+OK|"),
            ("CLIENT LIST", "-ERR not_implemented CLIENT LIST inside MULTI|"), ("DISCARD", "+OK|"),
            ("CLIENT LIST ID 8", "$0||"), ("CLIENT LIST TYPE pubsub", "$0||"),
            ("CLIENT LIST ID x", "-ERR Invalid client ID|"),
            ("CLIENT LIST x", "-ERR syntax error|"),
        ])
        var server = LocalRedis()
        _ = server.receive("HELLO 3 SETNAME me\r\n")
        let own: String = server.receive("CLIENT INFO\r\n")
        #expect(own.contains("id=7 ") && own.contains(" name=me ") && own.contains(" resp=3\n"))
        let listed: String = own.replacing(" cmd=client|info ", with: " cmd=client|list ")
        for options in ["", " ID 7 8", " TYPE normal"] {
            #expect(server.receive("CLIENT LIST\(options)\r\n") == listed)
        }
    }

    @Test(arguments: [2, 3]) func `COMMAND DOCS is one well-formed answer`(version: Int) {
        var server = LocalRedis()
        _ = server.receive("HELLO \(version)\r\n")
        #expect(server.receive("COMMAND DOCS nope\r\n") == (version == 2 ? "*0\r\n" : "%0\r\n"))
        #expect(
            server.receive("COMMAND DOCS get GET\r\n") == server.receive("COMMAND DOCS get\r\n"))
        var missingCount: Int = 1
        for line in server.receive("COMMAND DOCS\r\n").split(separator: "\r\n" as Character) {
            #expect(missingCount > 0)
            let count: Int = Int(line.dropFirst()) ?? 0
            switch line.first {
            case "*": missingCount += count - 1
            case "%": missingCount += 2 * count - 1
            // The string's text is the next line.
            case "$": break
            default: missingCount -= 1
            }
        }
        #expect(missingCount == 0)
    }

    @Test(
        "a browser's request ends the connection before its body is taken for commands",
        arguments: ["POST / HTTP/1.1", "Host: x", "host: x"])
    func webPage(line: String) {
        var server = LocalRedis()
        #expect(
            server.receive("\(line)\r\nSET a 1\r\n") == "-ERR this is not an HTTP port\r\n")
        #expect(server.isEnding == true)
        #expect(server.keyCount == 0)
    }

    @Test("long answers aren't collected, because their client may not read them")
    func longAnswers() {
        var server = LocalRedis()
        _ = server.receive(String(repeating: "COMMAND\r\n", count: 20))
        #expect(server.runCount == 20)
    }

    @Test("what was answered is forgotten, even if no packet ends with a command")
    func steadyClient() {
        var reader = RedisReader()
        Array("*1\r\n".utf8).withUnsafeBytes { reader.receive($0) }
        let packet = Array(String(repeating: "$4\r\nPING\r\n*1\r\n", count: 1_000).utf8)
        var (count, mostKept) = (0, 0)
        for _ in 0..<100 {
            packet.withUnsafeBytes { reader.receive($0) }
            while reader.next() == .command { count += 1 }
            mostKept = max(mostKept, reader.keptByteCount)
        }
        #expect(count == 100_000)
        #expect(mostKept < 200_000)
    }

    @Test("arguments need memory, even if they are empty")
    func emptyArguments() {
        var reader = RedisReader()
        let bytes = Array("*1000000\r\n\(String(repeating: "$0\r\n\r\n", count: 100_000))".utf8)
        bytes.withUnsafeBytes { reader.receive($0) }
        let event = reader.next()
        let kept = reader.keptByteCount
        #expect(event == RedisReader.Event.none && kept >= 2_200_000)
    }

    @Test("a call whose keys have moved follows them, if they are still together")
    func movedKeys() {
        var stream = RedisServerStream()
        Array("SET a 1\r\nDEL b\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        let hasBegun = stream.next(
            route: { _ in 0 }, groups: { RedisGroups(numbers: [0], mark: 1) },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        #expect(hasBegun)
        let together = stream.group(ofCall: 0) { _ in 2 }
        #expect(together == 2)
        let apart = stream.group(ofCall: 0) { Int($0[0]) }
        #expect(apart == nil)
    }

    @Test("runs stay small, however much is sent and asked at once")
    func longValues() {
        var server = LocalRedis()
        let value = [UInt8](repeating: 7, count: 1 << 20)
        var writes: [UInt8] = []
        for _ in 0..<5 { writes += resp([Array("SET".utf8), [1], value]) + resp("INCR", "n") }
        let answers = String(decoding: server.receive(writes), as: UTF8.self)
        #expect(answers == (1...5).map { "+OK\r\n:\($0)\r\n" }.joined())
        // The engine refuses longer ones.
        #expect(server.longestCommandBytes <= 1 << 20 + 64 << 10)

        let runsBefore = server.runCount
        let reads = (0..<40).flatMap { _ in resp([Array("GET".utf8), [1]]) }
        let found = server.receive(reads)
        #expect(found.count == 40 * ("$1048576\r\n".utf8.count + value.count + 2))
        #expect(server.runCount - runsBefore >= 6)
    }

    @Test("a command doesn't become too long because of the one before it")
    func manyKeys() {
        var server = LocalRedis()
        let keys = (0..<45_000).map { Array("\($0)".utf8) }
        let removal = resp([Array("DEL".utf8)] + keys)
        let write = resp([Array("SET".utf8), [1], [UInt8](repeating: 7, count: 40_000)])
        #expect(server.receive(removal + write) == Array(":0\r\n+OK\r\n".utf8))
        // The engine refuses longer ones.
        #expect(server.longestCommandBytes <= 1 << 20 + 64 << 10)
    }

    @Test("values that are too long to be answered together are answered one after the other")
    func manyLongValues() {
        var server = LocalRedis()
        let value = [UInt8](repeating: 7, count: 1 << 20)
        _ = server.receive(resp([Array("SET".utf8), [1], value]))
        // After so many short answers, many commands share a run.
        for _ in 0..<3 { _ = server.receive(String(repeating: "GET a\r\n", count: 1_000)) }
        let one = Array("$1048576\r\n".utf8) + value + [13, 10]
        let error = Array(
            "-ERR overloaded the values are too long to be read together\r\n".utf8)
        let get = resp([Array("GET".utf8), [1]])
        let keys = [[UInt8]](repeating: [1], count: 20)
        var commands: [UInt8] = []
        var expected: [UInt8] = []
        for _ in 0..<20 {
            commands += get
            expected += one
        }
        commands += resp("PING")
        expected += Array("+PONG\r\n".utf8)
        commands += resp([Array("MGET".utf8)] + keys)
        expected += error
        commands += get
        expected += one
        let answers = server.receive(commands)
        #expect(answers == expected)
        #expect(server.longestAnswersBytes < 18 << 20)
        // In several groups.
        var other = LocalRedis(groups: 2)
        for key in 0..<2 as Range<UInt8> {
            _ = other.receive(resp([Array("SET".utf8), [key], value]))
        }
        let both = (0..<20).map { [UInt8($0 % 2)] }
        #expect(other.receive(resp([Array("MGET".utf8)] + both)) == error)
    }

    @Test("values that another node has left out are asked for again")
    func omittedValues() {
        var stream = RedisServerStream()
        func begin(_ stream: inout RedisServerStream) -> [UInt8] {
            let hasBegun = stream.next(
                route: { _ in 0 }, groups: { RedisGroups(numbers: [0], mark: 1) },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
            return hasBegun ? stream.calls[0].payload : []
        }
        func reply(_ replies: [EditReply], to stream: inout RedisServerStream) {
            var writer = ByteWriter()
            for reply in replies { reply.write(to: &writer) }
            _ = writer.bytes.withUnsafeBytes { stream.complete(call: 0, reply: $0) }
        }
        Array("GET a\r\nGET b\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        let both = begin(&stream)
        [UInt8](repeating: 7, count: 7 << 20).withUnsafeBytes {
            reply([.value($0), .omitted], to: &stream)
        }
        let length = stream.output.count
        #expect(length == "$7340032\r\n\r\n".utf8.count + 7 << 20)
        let again = begin(&stream)
        #expect(both.suffix(again.count) == again[...] && again.last == UInt8(ascii: "b"))
        reply([.none], to: &stream)
        let rest = Array(stream.output.dropFirst(length))
        #expect(rest == Array("$-1\r\n".utf8))
        let nothing = begin(&stream)
        #expect(nothing == [])
    }

    @Test(
        "another node may reply anything, and this one goes on",
        arguments: [
            ("SCAN 0", [0, 0, 1, -1]), ("SCAN 0", [0, 0, .max, 0]), ("DBSIZE", [.max]),
            ("TTL a", [.max]),
        ] as [(String, [Int64])])
    func wrongReplies(command: String, numbers: [Int64]) {
        var stream = RedisServerStream()
        Array("\(command)\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        let hasBegun = stream.next(
            route: { _ in 0 }, groups: { RedisGroups(numbers: [0, 1], mark: 1) },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        #expect(hasBegun)
        var replies = ByteWriter()
        for number in numbers { EditReply.number(number).write(to: &replies) }
        for call in stream.calls.indices {
            _ = replies.bytes.withUnsafeBytes { stream.complete(call: call, reply: $0) }
        }
        let hasAnswered = !stream.isRunning && !stream.output.isEmpty
        #expect(hasAnswered)
    }

    @Test("long texts aren't collected either")
    func longTexts() {
        var server = LocalRedis()
        let echo = resp([Array("ECHO".utf8), [UInt8](repeating: 7, count: 100_000)])
        let answers = server.receive((0..<10).flatMap { _ in echo })
        #expect(answers.count == 10 * "$100000\r\n\r\n".utf8.count + 1_000_000)
        #expect(server.runCount == 4)
    }

    @Test("a value that is too long is refused, and the next command answered")
    func tooLarge() {
        var server = LocalRedis()
        let long = [UInt8](repeating: 7, count: 1 << 20 + 1)
        let bytes = resp([Array("SET".utf8), [1], long]) + resp("PING")
        var answer: [UInt8] = []
        for start in stride(from: 0, to: bytes.count, by: 60_000) {
            answer += server.receive(Array(bytes[start..<min(start + 60_000, bytes.count)]))
        }
        let text = String(decoding: answer, as: UTF8.self)
        #expect(text.hasPrefix("-ERR string exceeds") && text.hasSuffix("+PONG\r\n"))
    }

    @Test func `the error for too many bytes in a command doesn't blame one value`() {
        var server = LocalRedis()
        let pair: [[UInt8]] = [[1], [UInt8](repeating: 7, count: 1 << 20)]
        let answer = server.receive(resp([Array("MSET".utf8)] + (0..<33).flatMap { _ in pair }))
        #expect(answer == Array("-ERR too_large a command may have 32 MiB\r\n".utf8))
    }

    @Test("a long line of words is refused, although all of it has arrived")
    func longLine() {
        var server = LocalRedis()
        // The value couldn't be stored, and EXEC would have left out the commands behind it.
        let value = String(repeating: "7", count: 1 << 20 + 1)
        let answers = server.receive("MULTI\r\nSET a \(value)\r\nSET b 1\r\nEXEC\r\n")
        #expect(answers == "+OK\r\n-ERR Protocol error: too big inline request\r\n")
        #expect(server.isEnding == true)
        #expect(server.keyCount == 0)
    }

    @Test("a command with too many long arguments is dropped while it arrives")
    func tooLargeCommand() {
        var reader = RedisReader()
        func next(_ bytes: [UInt8], _ reader: inout RedisReader) -> RedisReader.Event {
            bytes.withUnsafeBytes { reader.receive($0) }
            return reader.next()
        }
        let nothing = RedisReader.Event.none
        let value = [UInt8](repeating: 7, count: 1_000_000)
        let argument = Array("$1000000\r\n".utf8) + value + [13, 10]
        var events = [next(Array("*50\r\n".utf8), &reader)]
        for _ in 0..<49 {
            // In two parts, because they arrive so.
            events.append(next(Array(argument[..<600_000]), &reader))
            events.append(next(Array(argument[600_000...]), &reader))
            let count = reader.count
            #expect(count <= 33)
        }
        #expect(events == Array(repeating: nothing, count: 99))
        let end = next(argument + resp("PING"), &reader)
        #expect(end == RedisReader.Event.tooLarge)
        let following = next([], &reader)
        #expect(following == RedisReader.Event.command)
        let name = reader[0]
        #expect(name == Array("PING".utf8))
    }

    @Test(
        "bytes that break the protocol end the connection",
        arguments: [
            ("*1\r\n:1\r\n", "expected '$', got ':'"), ("*x\r\n", "invalid multibulk length"),
            ("*1\r\n$-5\r\n", "invalid bulk length"),
            ("SET a \"b\r\n", "unbalanced quotes in request"),
        ])
    func malformed(bytes: String, reason: String) {
        var server = LocalRedis()
        #expect(server.receive(bytes + "PING\r\n") == "-ERR Protocol error: \(reason)\r\n")
        #expect(server.isEnding == true)
    }
}
