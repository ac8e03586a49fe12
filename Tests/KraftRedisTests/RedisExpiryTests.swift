import KraftKeyValue
import KraftMachines
import RaftCore
import Testing

@testable import KraftRedis

@Suite("Redis commands and time")
struct RedisExpiryTests {
    /// Commands as lines, and the answer to each. A number alone lets so many milliseconds pass.
    private func check(_ dialogue: [(String, String)]) {
        var server = LocalRedis()
        for (command, answer) in dialogue {
            if let span = Int64(command) {
                server.time = server.time + .milliseconds(span)
                continue
            }
            let found = server.receive(command + "\r\n")
            #expect(found == answer.replacing("|", with: "\r\n"), "\(command)")
        }
    }

    @Test func `RENAME and COPY keep a time to live and a named time apart`() {
        var server = LocalRedis(groups: 3)
        _ = server.receive("SET a 1 PX 5000\r\nSET b 1 PXAT 1005000\r\n")
        _ = server.receive("RENAME a c\r\nRENAME b d\r\nCOPY c e\r\nCOPY d f\r\n")
        var hasJumped: Bool = false
        server.beforeRun = { stores in
            guard !hasJumped else { return }
            hasJumped = true
            for index in stores.indices { stores[index].postpone(by: .seconds(1)) }
            let context = ApplyContext(
                index: LogIndex(99), time: GroupTime(milliseconds: 1_001_000))
            for index in stores.indices { stores[index].advance(at: context) }
        }
        let times: [String] = ["c", "d", "e", "f"].map { server.receive("PEXPIRETIME \($0)\r\n") }
        #expect(times == [1_006_000, 1_005_000, 1_006_000, 1_005_000].map { ":\($0)\r\n" })
    }

    @Test("a key is there until the millisecond of its expiry, and gone from then on")
    func exact() {
        check([
            ("SET a 1 PX 100", "+OK|"), ("PTTL a", ":100|"), ("99", ""), ("GET a", "$1|1|"),
            ("PTTL a", ":1|"), ("1", ""), ("GET a", "$-1|"), ("PTTL a", ":-2|"),
            ("DBSIZE", ":0|"),
            ("SET a 1 EX 2", "+OK|"), ("TTL a", ":2|"), ("PEXPIRETIME a", ":1002100|"),
            ("EXPIRETIME a", ":1002|"), ("1999", ""), ("EXISTS a", ":1|"), ("1", ""),
            // Writes see it at the same time, whether or not the store was told of the deadline.
            ("SET a 2 XX", "$-1|"), ("SET a 2 NX", "+OK|"), ("TTL a", ":-1|"),
        ])
    }

    @Test("TIME shows the clock by which keys expire")
    func time() {
        check([
            ("1500", ""), ("TIME", "*2|$4|1001|$6|500000|"), ("SET a 1", "+OK|"),
            ("EXPIREAT a 1031", ":1|"), ("PTTL a", ":29500|"),
        ])
    }

    @Test("writes keep or remove the expiry as in Redis")
    func kept() {
        check([
            ("SETEX n 10 5", "+OK|"), ("INCR n", ":6|"), ("APPEND n 0", ":2|"),
            ("SETRANGE n 0 7", ":2|"), ("INCRBYFLOAT n 0.5", "$4|70.5|"), ("PTTL n", ":10000|"),
            ("SET n 1 KEEPTTL", "+OK|"), ("PTTL n", ":10000|"), ("GETSET n 2", "$1|1|"),
            ("PTTL n", ":-1|"), ("PSETEX n 7 x", "+OK|"), ("MSET n 1", "+OK|"), ("PTTL n", ":-1|"),
            ("GETEX n PX 5", "$1|1|"), ("PTTL n", ":5|"), ("GETEX n", "$1|1|"), ("PTTL n", ":5|"),
            ("GETEX n PERSIST", "$1|1|"), ("PTTL n", ":-1|"), ("GETEX x EX 5", "$-1|"),
            ("GETEX n PXAT 1", "$1|1|"), ("EXISTS n", ":0|"),
        ])
    }

    @Test("EXPIRE and its like follow their conditions")
    func conditions() {
        check([
            ("EXPIRE a 5", ":0|"), ("SET a 1", "+OK|"), ("EXPIRE a 5 XX", ":0|"),
            ("EXPIRE a 5 GT", ":0|"), ("EXPIRE a 5 NX", ":1|"), ("EXPIRE a 9 NX", ":0|"),
            ("EXPIRE a 5 GT", ":0|"), ("PEXPIRE a 5001 GT", ":1|"), ("EXPIRE a 6 LT", ":0|"),
            ("EXPIRE a 4 LT XX", ":1|"), ("PTTL a", ":4000|"), ("PERSIST a", ":1|"),
            ("PERSIST a", ":0|"), ("EXPIRE a 4 LT XX", ":0|"), ("EXPIRE a 4 LT", ":1|"),
            ("EXPIREAT a 2000", ":1|"), ("TTL a", ":1000|"), ("PEXPIREAT a 1500000", ":1|"),
            ("TTL a", ":500|"), ("EXPIRE a -1 GT", ":0|"), ("EXPIRE a -1", ":1|"),
            ("GET a", "$-1|"),
            ("SET a 1", "+OK|"), ("EXPIREAT a 1", ":1|"), ("EXISTS a", ":0|"),
        ])
    }

    @Test("wrong times and options get the errors of Redis, and change nothing")
    func refused() {
        let notANumber = "-ERR value is not an integer or out of range|"
        let syntax = "-ERR syntax error|"
        func invalid(_ command: String) -> String {
            "-ERR invalid expire time in '\(command)' command|"
        }
        check([
            ("SET a 1 EX 0", invalid("set")), ("SET a 1 PX -5", invalid("set")),
            ("SET a 1 EX 9223372036854775", invalid("set")), ("SET a 1 EX x", notANumber),
            ("SET a 1 EX", syntax), ("SET a 1 EX 5 PX 5", syntax), ("SET a 1 EX 5 KEEPTTL", syntax),
            ("SET a 1 KEEPTTL PX 5", syntax), ("SET a 1 PERSIST", syntax),
            ("SET a 1 NX XX", syntax),
            ("SETEX a 0 1", invalid("setex")), ("PSETEX a 1x 1", notANumber),
            ("GETEX a KEEPTTL", syntax), ("GETEX a PERSIST EX 5", syntax), ("EXISTS a", ":0|"),
            ("SET a 1", "+OK|"), ("GETEX a EX 0", invalid("getex")),
            ("EXPIRE a x", notANumber), ("EXPIRE a 9223372036854775807", invalid("expire")),
            ("PEXPIRE a 9223372036854775807", invalid("pexpire")),
            ("EXPIRE a 5 WHAT", "-ERR Unsupported option WHAT|"),
            (
                "EXPIRE a 5 NX GT",
                "-ERR NX and XX, GT or LT options at the same time are not compatible|"
            ),
            ("EXPIRE a 5 GT LT", "-ERR GT and LT options at the same time are not compatible|"),
            ("TTL a", ":-1|"),
        ])
    }

    @Test("INCRBYFLOAT is exact")
    func fractions() {
        let notAFloat = "-ERR value is not a valid float|"
        check([
            ("INCRBYFLOAT f 0.1", "$3|0.1|"), ("INCRBYFLOAT f 0.2", "$3|0.3|"),
            ("SET f 10.50", "+OK|"), ("INCRBYFLOAT f 0.1", "$4|10.6|"),
            ("INCRBYFLOAT f -5", "$3|5.6|"), ("SET f 5.0e3", "+OK|"),
            ("INCRBYFLOAT f 2.0e2", "$4|5200|"), ("INCRBYFLOAT f -5200", "$1|0|"),
            ("INCRBYFLOAT f x", notAFloat), ("INCRBYFLOAT f \"\"", notAFloat),
            ("INCRBYFLOAT f 1.2.3", notAFloat), ("SET f hello", "+OK|"),
            ("INCRBYFLOAT f 1", notAFloat), ("GET f", "$5|hello|"),
        ])
    }
}
