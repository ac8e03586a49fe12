import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

@Suite("Redis transactions")
struct RedisTransactionTests {
    /// Commands as lines, and the answer to each. 'a' and 'b' are in different groups, 'a' and 'e' in
    /// the same.
    private func check(_ dialogue: [(String, String)], groups: Int = 4) {
        var server = LocalRedis(groups: groups)
        for (command, answer) in dialogue {
            let found = server.receive(command + "\r\n")
            #expect(found == answer.replacing("|", with: "\r\n"), "\(command)")
        }
    }

    @Test("EXEC carries out the queued commands and returns their answers")
    func exec() {
        check([
            ("MULTI", "+OK|"), ("SET a 1", "+QUEUED|"), ("INCR a", "+QUEUED|"),
            ("SET b x", "+QUEUED|"), ("GET a", "+QUEUED|"), ("MGET a b c", "+QUEUED|"),
            ("PING", "+QUEUED|"), ("INCR b", "+QUEUED|"), ("SET a 1 NX XX", "+QUEUED|"),
            (
                "EXEC",
                "*8|+OK|:2|+OK|$1|2|*3|$1|2|$1|x|$-1|+PONG|"
                    + "-ERR value is not an integer or out of range|-ERR syntax error|"
            ),
            ("GET a", "$1|2|"), ("MULTI", "+OK|"), ("EXEC", "*0|"),
            ("MULTI", "+OK|"), ("PING", "+QUEUED|"), ("EXEC", "*1|+PONG|"),
        ])
    }

    @Test("each reading command sees what the transaction did before it")
    func reads() {
        let commands: [(String, String)] = [
            ("SET s Hello PX 5000", "+OK|"), ("STRLEN s", ":5|"), ("STRLEN x", ":0|"),
            ("EXISTS s x s", ":2|"), ("TOUCH s x", ":1|"), ("TYPE s", "+string|"),
            ("TYPE x", "+none|"), ("GETRANGE s 1 2", "$2|el|"), ("TTL s", ":5|"),
            ("PTTL s", ":5000|"), ("PEXPIRETIME s", ":1005000|"), ("EXPIRETIME s", ":1005|"),
            ("PTTL x", ":-2|"), ("PERSIST s", ":1|"), ("PTTL s", ":-1|"), ("EXPIRETIME s", ":-1|"),
            ("GETDEL s", "$5|Hello|"), ("EXISTS s", ":0|"), ("GET s", "$-1|"), ("SETNX s 1", ":1|"),
            ("DEL s x", ":1|"),
        ]
        check(
            [("MULTI", "+OK|")] + commands.map { ($0.0, "+QUEUED|") }
                + [("EXEC", "*\(commands.count)|" + commands.map(\.1).joined())])
    }

    @Test("EXEC has no effect if a watched key has changed")
    func watch() {
        check([
            ("SET a 1", "+OK|"), ("WATCH a b", "+OK|"), ("MULTI", "+OK|"), ("SET a 2", "+QUEUED|"),
            ("SET b 2", "+QUEUED|"), ("EXEC", "*2|+OK|+OK|"),
            // Watched keys are forgotten by EXEC, DISCARD, UNWATCH and RESET.
            ("WATCH a b", "+OK|"), ("SET b 3", "+OK|"), ("MULTI", "+OK|"), ("SET a 3", "+QUEUED|"),
            ("EXEC", "*-1|"), ("GET a", "$1|2|"), ("MULTI", "+OK|"), ("EXEC", "*0|"),
            ("WATCH a", "+OK|"), ("SET a 4", "+OK|"), ("MULTI", "+OK|"), ("DISCARD", "+OK|"),
            ("MULTI", "+OK|"), ("GET a", "+QUEUED|"), ("EXEC", "*1|$1|4|"),
            ("WATCH a", "+OK|"), ("SET a 5", "+OK|"), ("UNWATCH", "+OK|"), ("MULTI", "+OK|"),
            ("UNWATCH", "+QUEUED|"), ("EXEC", "*1|+OK|"),
            ("WATCH a", "+OK|"), ("SET a 6", "+OK|"), ("RESET", "+RESET|"), ("MULTI", "+OK|"),
            ("EXEC", "*0|"),
            // The first version counts, even if a key is watched again.
            ("WATCH a", "+OK|"), ("SET a 7", "+OK|"), ("WATCH a", "+OK|"),
            ("EXEC", "-ERR EXEC without MULTI|"), ("MULTI", "+OK|"), ("EXEC", "*-1|"),
            ("WATCH new", "+OK|"), ("SET new 1", "+OK|"), ("MULTI", "+OK|"), ("PING", "+QUEUED|"),
            ("EXEC", "*-1|"),
            // A missing key is missing again, but the client has seen a value.
            ("WATCH gone", "+OK|"), ("SET gone 1", "+OK|"), ("GET gone", "$1|1|"),
            ("DEL gone", ":1|"), ("MULTI", "+OK|"), ("SET copy 1", "+QUEUED|"), ("EXEC", "*-1|"),
            ("WATCH gone", "+OK|"), ("MGET a gone", "*2|$1|7|$-1|"), ("MULTI", "+OK|"),
            ("SET copy 1", "+QUEUED|"), ("EXEC", "*1|+OK|"),
        ])
    }

    @Test("a refused command spoils the transaction")
    func spoilt() {
        let refusal = "-EXECABORT Transaction discarded because of previous errors.|"
        let arity = "wrong number of arguments for"
        check([
            ("SET a 1", "+OK|"), ("MULTI", "+OK|"), ("SET a 2", "+QUEUED|"),
            ("GET", "-ERR \(arity) 'get' command|"), ("SET a 3", "+QUEUED|"), ("EXEC", refusal),
            ("GET a", "$1|1|"), ("EXEC", "-ERR EXEC without MULTI|"),
            ("MULTI", "+OK|"), ("HSET a b c", "-ERR not_implemented HSET|"), ("EXEC", refusal),
            ("MULTI", "+OK|"), ("HELLO 3", "-ERR not_implemented HELLO inside MULTI|"),
            ("EXEC", refusal), ("MULTI", "+OK|"),
            ("DBSIZE", "-ERR not_implemented DBSIZE inside MULTI|"), ("DISCARD", "+OK|"),
            ("MULTI", "+OK|"), ("MULTI", "-ERR MULTI calls can not be nested|"),
            ("WATCH a", "-ERR WATCH inside MULTI is not allowed|"), ("EXEC", "*0|"),
            ("MULTI", "+OK|"),
            ("EXEC x", "-EXECABORT Transaction discarded because of: \(arity) 'exec' command|"),
            ("DISCARD", "-ERR DISCARD without MULTI|"), ("MULTI", "+OK|"), ("RESET", "+RESET|"),
            ("EXEC", "-ERR EXEC without MULTI|"), ("MULTI", "+OK|"), ("SET a 9", "+QUEUED|"),
            ("QUIT", "+OK|"),
        ])
    }

    @Test("commands whose keys are in several groups take effect together")
    func severalGroups() {
        var server = LocalRedis(groups: 4)
        func check(_ command: String, _ answer: String, transactions: Int) {
            let before = server.transactionCount
            let found = server.receive(command + "\r\n")
            #expect(found == answer.replacing("|", with: "\r\n"), "\(command)")
            let count = server.transactionCount - before
            #expect(count == transactions, "\(command)")
        }
        check("MSET a 1 b 2", "+OK|", transactions: 1)
        check("MSET a 1 e 2", "+OK|", transactions: 0)
        check("MGET a x b", "*3|$1|1|$-1|$1|2|", transactions: 0)
        check("EXISTS a b c a", ":3|", transactions: 0)
        check("DEL a b c", ":2|", transactions: 1)
        check("UNLINK e", ":1|", transactions: 0)
        check("MSETNX a 1 b 2 a 3", ":1|", transactions: 1)
        check("MSETNX b 9 c 9", ":0|", transactions: 1)
        check("MGET a b c", "*3|$1|3|$1|2|$-1|", transactions: 0)
        check("MSETNX a", "-ERR wrong number of arguments for 'msetnx' command|", transactions: 0)
        check("MSET a 1 b", "-ERR wrong number of arguments for 'mset' command|", transactions: 0)
        // Those that arrive together form one transaction, except `MSETNX`, which may be refused.
        server.failure = "ERR lost"
        check(
            "DEL a b\r\nDEL c b\r\nPING\r\nMSETNX a 1 b 1\r\nGET a",
            "-ERR lost|-ERR lost|+PONG|:0|$1|3|", transactions: 2)
    }

    /// Has a transaction lock a key before the first run.
    private func lock(_ key: String, in group: Int, of server: inout LocalRedis) {
        server.beforeRun = { stores in
            guard !stores[group].hasLocks else { return }
            var change = Transaction()
            change.add(.delete(KeyValueStore.Key(key)!))
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), primary: KeyValueStore.Key("home")!,
                deadline: GroupTime(milliseconds: 1 << 40))
            let command = TransactionCommand.prepare(head, change)
            _ = stores[group].apply(command, at: ApplyContext(index: LogIndex(1), time: .zero))
        }
    }

    @Test("a lock that is in the way of all keys isn't in the way of the next command")
    func lockBesideAllKeys() {
        var server = LocalRedis(groups: 2)
        lock("k4", in: 1, of: &server)
        #expect(server.receive("FLUSHDB\r\nINCR k6\r\n") == "-ERR locked\r\n:1\r\n")
    }

    @Test("of the commands that were sent together, only those on locked keys have to wait")
    func locks() {
        var server = LocalRedis()
        lock("k5", in: 0, of: &server)
        let answers = server.receive((0..<10).map { "INCR k\($0)\r\n" }.joined())
        #expect(
            answers == String(repeating: ":1\r\n", count: 5) + "-ERR locked\r\n"
                + String(repeating: ":1\r\n", count: 4))
        // All ten, the first five, the others, two, k5, and the rest in two parts.
        #expect(server.entryCount == 7)
    }

    @Test("several keys must be from one moment, unless they are all keys or will be read again")
    func moments() {
        func isOfOneMoment(_ reads: [(StoreReads.Part, String)]) -> Bool {
            var payload = ByteWriter()
            for (part, key) in reads {
                payload.write(part.rawValue)
                payload.write(UInt16(key.utf8.count))
                payload.write(raw: Array(key.utf8))
            }
            return payload.bytes.withUnsafeBytes { StoreReads.readsOneMoment($0) }
        }
        #expect(isOfOneMoment([(.value, "a"), (.value, "b")]))
        #expect(!isOfOneMoment([(.value, "a"), (.length, "a")]))
        #expect(!isOfOneMoment([(.stamp, "a"), (.value, "a"), (.stamp, "b"), (.value, "b")]))
        #expect(!isOfOneMoment([(.keyCount, ""), (.value, "a"), (.walk, "x")]))
    }

    @Test("keys of several groups are read again while they change, and locked if that doesn't end")
    func rounds() {
        for (changeCount, more, runs, transactions) in [
            (0, 0, 2, 0), (2, 0, 3, 0), (4, 0, 5, 0), (99, 0, 6, 1), (99, 1_100, 6, 1),
        ] {
            var server = LocalRedis(groups: 4)
            _ = server.receive("MSET a 0 b 0\r\n")
            var changes = 0
            server.beforeRun = { stores in
                guard changes < changeCount else { return }
                changes += 1
                // 'c' is missing before and after, but it wasn't in between.
                for operation in [EditOperation.set, .delete] {
                    var edits = EditWriter()
                    Array("c".utf8).withUnsafeBytes { edits.add(operation, key: $0) }
                    var replies = ByteWriter()
                    let context = ApplyContext(index: LogIndex(1_000), time: .zero)
                    _ = edits.bytes.withUnsafeBytes {
                        stores[3].applyEdits($0, at: context, &replies)
                    }
                }
            }
            let before = (server.runCount, server.transactionCount)
            let answer = server.receive(
                "MGET a b c\(String(repeating: " a", count: more))\r\n")
            #expect(
                answer == "*\(3 + more)\r\n$1\r\n0\r\n$1\r\n0\r\n$-1\r\n"
                    + String(repeating: "$1\r\n0\r\n", count: more))
            let after = (server.runCount, server.transactionCount)
            #expect(after.0 - before.0 == runs && after.1 - before.1 == transactions)
        }
    }

    @Test("a command with very many keys is refused, because the others would have to wait")
    func veryManyKeys() {
        var server = LocalRedis(groups: 2)
        for command in ["MGET", "EXISTS", "DEL"] {
            let keys = (0...1 << 16).map { Array("\($0)".utf8) }
            let answer = server.receive(resp([Array(command.utf8)] + keys))
            #expect(answer == Array("-ERR too_large a command may have 65536 keys\r\n".utf8))
        }
        let keys = (0..<1 << 16).map { Array("\($0)".utf8) }
        #expect(server.receive(resp([Array("EXISTS".utf8)] + keys)) == Array(":0\r\n".utf8))
    }

    @Test("a transaction that fails has one answer: the error")
    func failed() {
        var server = LocalRedis(groups: 4)
        server.failure = "UNKNOWNOUTCOME lost"
        let answers =
            server.receive("MULTI\r\nSET a 1\r\nSET b 1\r\nEXEC\r\n")
            + server.receive("EXISTS a\r\n")
        #expect(
            answers
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n-UNKNOWNOUTCOME lost\r\n:0\r\n")
        #expect(server.receive("HELLO 3\r\nWATCH a\r\nSET a 1\r\nMULTI\r\n").hasSuffix("+OK\r\n"))
        #expect(server.receive("EXEC\r\n") == "_\r\n")
    }

    @Test("what a client has queued is known, and can be given up")
    func givenUp() {
        var server = LocalRedis(groups: 2)
        #expect(server.queuedByteCount == 0)
        #expect(server.receive("WATCH abc de\r\n") == "+OK\r\n")
        #expect(server.queuedByteCount == 5)
        server.giveUpQueue()
        #expect(server.queuedByteCount == 0)
        #expect(server.receive("MULTI\r\nSET a 1\r\n") == "+OK\r\n+QUEUED\r\n")
        #expect(server.receive("EXEC\r\n").hasPrefix("-EXECABORT"))

        #expect(server.receive("MULTI\r\nSET a 1\r\n") == "+OK\r\n+QUEUED\r\n")
        #expect(server.queuedByteCount > 10)
        server.giveUpQueue()
        #expect(server.receive("EXEC\r\nEXISTS a\r\n").hasSuffix("errors.\r\n:0\r\n"))
        #expect(server.receive("MULTI\r\nSET a 1\r\nEXEC\r\n").hasSuffix("*1\r\n+OK\r\n"))

        server.giveUpQueue()
        #expect(server.receive("UNWATCH\r\nMULTI\r\nEXEC\r\n").hasSuffix("*0\r\n"))
    }

    @Test("the queue is bounded")
    func bounds() {
        let tooLarge = "-ERR too_large"
        let (parts, keys, mebibytes) = (262_144, 65_536, 32)
        var server = LocalRedis(groups: 2)
        _ = server.receive("MULTI\r\n")
        let commands = server.receive(String(repeating: "PING\r\n", count: parts + 1))
        #expect(commands.utf8.dropFirst(9 * parts).starts(with: tooLarge.utf8))
        #expect(server.receive("EXEC\r\n").hasPrefix("-EXECABORT"))

        let long = [UInt8](repeating: 7, count: 1 << 20)
        _ = server.receive("MULTI\r\n")
        let values = (0..<mebibytes).map { _ in
            String(decoding: server.receive(resp([Array("SET".utf8), [1], long])), as: UTF8.self)
        }
        #expect(values.dropLast().allSatisfy { $0 == "+QUEUED\r\n" })
        #expect(values[mebibytes - 1].hasPrefix(tooLarge))
        #expect(server.receive("DISCARD\r\n") == "+OK\r\n")

        // Refused before a step is made of each key.
        let deleted = resp([Array("DEL".utf8)] + (0...parts).map { Array("k\($0)".utf8) })
        let runs = server.transactionCount
        #expect(String(decoding: server.receive(deleted), as: UTF8.self).hasPrefix(tooLarge))
        _ = server.receive("MULTI\r\n")
        #expect(String(decoding: server.receive(deleted), as: UTF8.self).hasPrefix(tooLarge))
        #expect(server.receive("EXEC\r\n").hasPrefix("-EXECABORT"))
        #expect(server.transactionCount == runs)

        let watched = resp([Array("WATCH".utf8)] + (0...keys / 2).map { Array("k\($0)".utf8) })
        #expect(server.receive(watched) == Array("+OK\r\n".utf8))
        #expect(String(decoding: server.receive(watched), as: UTF8.self).hasPrefix(tooLarge))
    }
}
