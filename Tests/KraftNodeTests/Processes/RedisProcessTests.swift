import Foundation
import KraftSeeds
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes and Redis clients")
    struct RedisProcessTests {
        static let redis = ["--redis", "127.0.0.1:0"]

        static func command(_ words: String...) -> [UInt8] { command(words) }

        /// Sends a command and returns the whole answer. A `PING` behind it shows where that ends.
        static func ask(_ socket: RawSocket, _ bytes: [UInt8]) -> [UInt8] {
            let end = Array("$3\r\nend\r\n".utf8)
            socket.write(bytes + command("PING", "end"))
            var answer: [UInt8] = []
            while !answer.suffix(end.count).elementsEqual(end) {
                let (part, isClosed) = socket.readToEnd(limit: 1)
                answer += part
                if isClosed || part.isEmpty { break }
            }
            return answer.suffix(end.count).elementsEqual(end) ? answer.dropLast(end.count) : []
        }

        @Test(
            "random commands get the answers that Redis gives",
            .enabled(if: RedisServer.isInstalled, "no redis-server: run scripts/setup-peers"),
            .needsLua)
        func sameAnswers() async throws {
            let real = try RedisServer()
            defer { real.stop() }
            // The keys are in several groups, so that many commands need a transaction.
            try await TestCluster.with(nodes: 1, groups: 3, flags: RedisProcessTests.redis) {
                cluster in
                let port = try await cluster.redisPort(1)
                let ours = try RawSocket(port: port)
                let theirs = try await eventually("redis-server") {
                    try? RawSocket(port: real.port)
                }
                for line in [
                    "ROLE", "WAIT 0 0", "WAIT x 0", "WAIT 0 x", "WAIT 0 -1", "ACL WHOAMI",
                    "OBJECT ENCODING missing", "COMMAND DOCS nope", "CLIENT LIST TYPE pubsub",
                    "CLIENT LIST TYPE nope", "CLIENT LIST ID x", "CLIENT LIST nope",
                ] {
                    let bytes = RedisProcessTests.command(
                        line.split(separator: " ").map(String.init))
                    #expect(
                        RedisProcessTests.ask(ours, bytes) == RedisProcessTests.ask(theirs, bytes),
                        "\(line)")
                }
                let seed =
                    UInt64(ProcessInfo.processInfo.environment["KRAFT_FUZZ_FROM"] ?? "1") ?? 1
                var random = ByteMutator(seed: seed).random
                var history: [String] = []
                for _ in 0..<4_000 {
                    let commands = RedisProcessTests.randomCommands(&random)
                    history += commands.map { $0.joined(separator: " ") }
                    let bytes = commands.flatMap { RedisProcessTests.command($0) }
                    let (our, their) = (
                        RedisProcessTests.ask(ours, bytes),
                        RedisProcessTests.ask(theirs, bytes)
                    )
                    try #require(
                        RedisProcessTests.isSame(our, their, for: commands[0][0]),
                        """
                        KRAFT_FUZZ_FROM=\(seed): \(history.suffix(12).joined(separator: "; ")) \
                        is answered \(String(decoding: our, as: UTF8.self)), \
                        by Redis \(String(decoding: their, as: UTF8.self))
                        """)
                }
            }
        }

        /// Keys may come in any order, and times may differ by what lies between the two answers: that
        /// can be seconds on a busy machine.
        private static func isSame(_ our: [UInt8], _ their: [UInt8], for command: String) -> Bool {
            func number(_ answer: [UInt8]) -> Int? {
                Int(String(decoding: answer.dropFirst().dropLast(2), as: UTF8.self))
            }
            switch command {
            case "KEYS", "SCAN":
                return our.split(separator: 10).sorted { $0.lexicographicallyPrecedes($1) }
                    == their.split(separator: 10).sorted { $0.lexicographicallyPrecedes($1) }
            case "TTL", "PTTL":
                guard let our = number(our), let their = number(their) else { return false }
                return our == their || our > 0 && abs(our - their) <= (command == "TTL" ? 5 : 5_000)
            default: return our == their
            }
        }

        static func command(_ words: [String]) -> [UInt8] { RedisConnection.bytes(of: [words]) }

        /// One command, or a transaction with all that belongs to it.
        private static func randomCommands(_ random: inout SeededRandom) -> [[String]] {
            guard random.chance(100) else { return [randomCommand(&random)] }
            // Their answers may differ.
            let differing = ["TTL", "PTTL", "KEYS", "SCAN"]
            // `WATCH` doesn't notice them here if they set the time that a key has already.
            let unnoticed = ["EXPIREAT", "PEXPIREAT", "GETEX"]
            let refused = ["DBSIZE", "FLUSHDB", "FLUSHALL"]
            var commands: [[String]] = []
            if random.chance(500) {
                commands.append(["WATCH", random.pick(["a", "b"]), random.pick(["c", "x"])])
                let change = randomCommand(&random)
                if !(differing + unnoticed).contains(change[0]) { commands.append(change) }
                if random.chance(100) { commands.append(["UNWATCH"]) }
            }
            commands.append(["MULTI"])
            for _ in 0..<random.below(8) {
                let command = randomCommand(&random)
                if !(differing + refused).contains(command[0]) { commands.append(command) }
            }
            if random.chance(100) {
                let ending = [["MULTI"], ["WATCH", "a"], ["UNWATCH"], ["EXEC", "a"], ["RESET"]]
                commands.append(random.pick(ending))
            }
            return commands + [random.pick([["EXEC"], ["EXEC"], ["EXEC"], ["DISCARD"]])]
        }

        private static let scripts = [
            "return {KEYS, ARGV, 3.7, -2, true, false, {ok = 'fine'}, nil, 1}",
            "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])",
            "redis.call('set', KEYS[2], #ARGV[1]) return redis.call('mget', 'a', 'b', 'c', 'x')",
            "return {redis.pcall('incr', KEYS[1]), redis.call('append', KEYS[2], 1.5)}",
            "return redis.call('set', KEYS[1], ARGV[1], 'nx', 'ex', 9000)",
            "return redis.call('type', KEYS[1]).ok .. redis.sha1hex(ARGV[1])",
            "return redis.error_reply('OWN words')",
        ]

        private static func randomCommand(_ random: inout SeededRandom) -> [String] {
            let key = random.pick(["a", "b", "c", "d"])
            let other = random.pick(["a", "b", "c", "x"])
            let value = random.pick([
                "1", "-7", "007", "", "hello", "9223372036854775807", "3.5", "x y",
            ])
            let number = random.pick([
                "0", "1", "-1", "3", "-4", "100", "9223372036854775807", "", "1x", "+1",
            ])
            let end = random.pick(["0", "-1", "2", "-9223372036854775808", "7"])
            let commands: [[String]] = [
                ["GET", key], ["SET", key, value], ["SET", key, value, "NX"],
                ["SET", key, value, "xx"],
                ["SET", key, value, "GET"], ["SET", key, value, "NX", "GET"],
                ["SET", key, value, "NX", "XX"],
                ["SET", key, value, "KEEPTTL"], ["SET", key, value, "what"], ["SETNX", key, value],
                ["GETSET", key, value], ["GETDEL", key], ["MGET", key, other, "x"],
                ["MSET", key, value, other, number], ["MSET", key], ["MSET", key, value, other],
                ["MSETNX", key, value, other, number], ["MSETNX", key, value, other],
                ["STRLEN", key], ["DEL", key, other], ["UNLINK", other],
                ["EXISTS", key, key, other],
                ["TYPE", key], ["TOUCH", key, other], ["INCR", key], ["DECR", key],
                ["INCRBY", key, number],
                ["DECRBY", key, number], ["APPEND", key, value], ["GETRANGE", key, number, end],
                ["SETRANGE", key, random.pick(["0", "3", "-1", "x", "12"]), value], ["DBSIZE"],
                ["ECHO", value], ["PING"], ["SELECT", number], ["GET"], ["GET", key, other],
                ["nope", key],
                ["DECRBY", key, "-9223372036854775808"], ["SUBSTR", key, "1", end],
                ["RENAME", key, other], ["RENAMENX", key, other], ["COPY", key, other],
                ["COPY", key, other, "DB", random.pick(["0", "1", "3", "100"]), "REPLACE"],
                ["EVAL", random.pick(scripts), "2", key, other, value],
            ]
            return random.chance(600)
                ? random.pick(commands) : randomNewerCommand(&random, key, value)
        }

        /// Commands with times, on all keys, and on fractions. Times are long, or over at once.
        private static func randomNewerCommand(
            _ random: inout SeededRandom, _ key: String, _ value: String
        ) -> [String] {
            // Two equal times would be a millisecond apart on one of the servers.
            // Even as milliseconds, a span outlasts the test.
            let span = "\(3_600_000 + random.number(in: 1_000...900_000))"
            let time = random.pick([span, "0", "-1", "x", "9223372036854775807"])
            let date = random.pick(["4000000000", "5000000000", "1"])
            let condition = random.pick(["NX", "XX", "GT", "LT", "lt", "what"])
            let unit = random.pick(["EX", "PX", "ex"])
            // What binary fractions can represent, so that Redis is exact as well.
            let number = random.pick(["0.5", "-0.25", "1.5e1", "3", "x", "", "1e2", ".5"])
            let long = unit == "PX" ? "\(span)000" : span
            let commands: [[String]] = [
                ["SET", key, value, unit, long], ["SET", key, value, unit, time],
                ["SET", key, value, "EXAT", "4000000000"],
                ["SET", key, value, unit, long, "KEEPTTL"],
                ["SET", key, value, "XX", "KEEPTTL", "GET"], ["SETEX", key, span, value],
                ["PSETEX", key, "\(span)000", value], ["SETEX", key, time, value],
                ["EXPIRE", key, time], ["EXPIRE", key, span, condition],
                ["PEXPIRE", key, "\(span)000", condition], ["EXPIREAT", key, date],
                ["EXPIREAT", key, date, condition], ["PEXPIREAT", key, "\(date)000"],
                ["EXPIRE", key, span, condition, "XX"], ["PERSIST", key], ["TTL", key],
                ["PTTL", key], ["TTL", key], ["GETEX", key], ["GETEX", key, unit, long],
                ["GETEX", key, "PERSIST"], ["GETEX", key, "EXAT", date], ["GETEX", key, "KEEPTTL"],
                ["INCRBYFLOAT", "f", number], ["INCRBYFLOAT", "f", number], ["SET", "f", number],
                ["DEL", "f"], ["KEYS", random.pick(["*", "?", "[a-c]", "[^a]", "nope"])],
                ["SCAN", "0", "COUNT", "1000"], ["SCAN", "0", "MATCH", "[ab]", "COUNT", "1000"],
                ["SCAN", "0", "COUNT", time == "-1" ? "0" : "x"], ["SCAN", "x"], ["DBSIZE"],
                ["FLUSHDB", "what"],
            ]
            return random.chance(5) ? ["FLUSHALL"] : random.pick(commands)
        }

        @Test("a node without the key's group lets another one carry out the command")
        func elsewhere() async throws {
            try await TestCluster.with(
                nodes: 4, founders: 3, groups: 1, flags: RedisProcessTests.redis
            ) { cluster in
                try await cluster.start(4)
                let socket = try RawSocket(port: try await cluster.redisPort(4))
                func ask(_ words: String..., answer: String) async throws {
                    _ = try await eventually("\(words) to be answered \(answer)") {
                        let found = RedisProcessTests.ask(socket, RedisProcessTests.command(words))
                        return found.starts(with: Array(answer.utf8)) ? true : nil
                    }
                }
                try await ask("SET", "k", "v", answer: "+OK\r\n")
                try await ask("GET", "k", answer: "$1\r\nv\r\n")
                try await ask("INCR", "k", answer: "-ERR value is not an integer")
                #expect(try await cluster.get("k", from: 1).text == "v")

                // Nodes are asked by their number, so the first one has answered. Now it can't.
                try await cluster.change("kv-0", #"{"remove":[1]}"#, on: 2)
                try await cluster.waitForLog("group removed", of: 1)
                let found = RedisProcessTests.ask(socket, RedisProcessTests.command("GET", "k"))
                #expect(found == Array("$1\r\nv\r\n".utf8))
            }
        }

        @Test func `a client that closes without reading gets all its transactions applied`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 2, flags: Self.redis) { cluster in
                let port = try await cluster.redisPort(1)
                // The socket closes as soon as it has sent them.
                try RawSocket(port: port)
                    .write(String(repeating: "MULTI\r\nINCR n\r\nEXEC\r\n", count: 50))
                try await waitFor("all transactions") {
                    try await cluster.get("n", from: 1).text == "50"
                }
            }
        }

        @Test("the longest value arrives, however it is cut")
        func longestValue() async throws {
            let flags = RedisProcessTests.redis
            try await TestCluster.with(nodes: 1, groups: 1, flags: flags) { cluster in
                let socket = try RawSocket(port: try await cluster.redisPort(1))
                let value = [UInt8](repeating: 7, count: 1 << 20)
                socket.write("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$\(value.count)\r\n")
                socket.write(value)
                // The node reads all of it before the end comes, as with some client libraries.
                try await Task.sleep(for: .milliseconds(300))
                #expect(RedisProcessTests.ask(socket, [13, 10]) == Array("+OK\r\n".utf8))
            }
        }

        @Test("clients don't notice that groups are split and merged")
        func splits() async throws {
            try await TestCluster.with(groups: 1, flags: RedisProcessTests.redis) { cluster in
                // A group with fewer than two keys can't be split.
                for number in 0..<20 {
                    #expect(try await cluster.put("k\(number)", "v", to: 1).status == 200)
                }
                let done = WorkCounts(clients: 3)
                try await withThrowingTaskGroup(of: Void.self) { clients in
                    for id in 1...3 {
                        let port = try await cluster.redisPort(id)
                        clients.addTask {
                            let socket = try RawSocket(port: port)
                            var count = 0
                            while !Task.isCancelled {
                                count += 1
                                let key = "\(id)-\(count % 100)"
                                let set = RedisProcessTests.command("SET", key, "\(count)")
                                let get = RedisProcessTests.command("GET", key)
                                let written = RedisProcessTests.ask(socket, set)
                                let read = RedisProcessTests.ask(socket, get)
                                let value = Array("$\("\(count)".count)\r\n\(count)\r\n".utf8)
                                try #require(
                                    written == Array("+OK\r\n".utf8) && read == value,
                                    "\(String(decoding: written + read, as: UTF8.self))")
                                done.add(id)
                                // The others need the thread.
                                try? await Task.sleep(for: .milliseconds(1))
                            }
                        }
                    }
                    for (path, body) in [
                        ("kv-0/split", #"{"name":"b"}"#), ("b/split", #"{"name":"c"}"#),
                        ("kv-0/split", #"{"name":"d"}"#), ("b/merge", #"{"with":"c"}"#),
                    ] {
                        let change = try await cluster.post("/v1/groups/\(path)", body, to: 1)
                        let plan = try #require(change["plan"], "\(change.text)")
                        _ = try await eventually("\(path) to be done") {
                            try await cluster.send(.get, "/v1/plans/\(plan)", to: 2)["state"]
                                == "done" ? true : nil
                        }
                        try await done.waitForEach(3)
                    }
                    clients.cancelAll()
                    try await clients.waitForAll()
                }
            }
        }

        @Test("clients of all nodes see a transaction as a whole, and notice each other's writes")
        func transactions() async throws {
            try await TestCluster.with(flags: RedisProcessTests.redis) { cluster in
                let writer = try RawSocket(port: try await cluster.redisPort(1))
                let reader = try RawSocket(port: try await cluster.redisPort(2))
                // They are in several groups.
                let keys = (0..<8).map { "k\($0)" }
                let last = 200
                // Without the reads in between, all writes would be one transaction.
                let writes = (1...last).flatMap { number in
                    RedisProcessTests.command(["MSET"] + keys.flatMap { [$0, "\(number)"] })
                        + RedisProcessTests.command("GET", "k0")
                }
                writer.write(writes)
                try await waitFor("the last transaction", within: HangLimit.run, every: .zero) {
                    let answer = RedisProcessTests.ask(
                        reader, RedisProcessTests.command(["MGET"] + keys))
                    let lines = String(decoding: answer, as: UTF8.self).split(separator: "\r\n")
                    try #require(lines.first == "*8", "\(lines)")
                    let values = Set(
                        lines.dropFirst().filter { !$0.hasPrefix("$") }.map(String.init))
                    try #require(values.count <= 1, "a part of a transaction: \(lines)")
                    return values == ["\(last)"]
                }

                func ask(_ lines: [String]) -> String {
                    let commands = lines.flatMap {
                        RedisProcessTests.command($0.split(separator: " ").map(String.init))
                    }
                    return String(
                        decoding: RedisProcessTests.ask(reader, commands), as: UTF8.self)
                }
                let other = try RawSocket(port: try await cluster.redisPort(3))
                let transaction = ["MULTI", "INCR k0", "INCR k7", "EXEC"]
                let start = "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
                #expect(
                    ask(["WATCH k0 k1"] + transaction)
                        == "+OK\r\n\(start)*2\r\n:201\r\n:201\r\n")
                #expect(ask(["WATCH k0 k1"]) == "+OK\r\n")
                #expect(
                    RedisProcessTests.ask(other, RedisProcessTests.command("SET", "k1", "x"))
                        == Array("+OK\r\n".utf8))
                #expect(ask(transaction) == "\(start)*-1\r\n")
                #expect(ask(["MGET k0 k7"]) == "*2\r\n$3\r\n201\r\n$3\r\n201\r\n")
            }
        }

        @Test("commands sent together get through, although transactions always lock some keys")
        func besideTransactions() async throws {
            try await TestCluster.with(flags: RedisProcessTests.redis) { cluster in
                try await withThrowingTaskGroup(of: Void.self) { clients in
                    for id in 1...4 {
                        let port = try await cluster.redisPort(id % 3 + 1)
                        clients.addTask {
                            let socket = try RawSocket(port: port)
                            var number = id
                            while !Task.isCancelled {
                                number = (number * 7 + 1) % 40
                                let transfer = [
                                    ["MULTI"], ["DECR", "k\(number)"],
                                    ["INCR", "k\((number + 17) % 40)"], ["EXEC"],
                                ]
                                let commands = transfer.flatMap { RedisProcessTests.command($0) }
                                _ = RedisProcessTests.ask(socket, commands)
                                // The others need the thread.
                                try? await Task.sleep(for: .milliseconds(1))
                            }
                        }
                    }
                    let socket = try RawSocket(port: try await cluster.redisPort(1))
                    for command in ["INCR", "GET", "INCR", "GET"] {
                        let commands = (0..<400).flatMap {
                            RedisProcessTests.command(command, "k\($0 % 40)")
                        }
                        let answer = RedisProcessTests.ask(socket, commands)
                        let lines = String(decoding: answer, as: UTF8.self).split(separator: "\r\n")
                        #expect(lines.count == (command == "GET" ? 800 : 400))
                        #expect(!lines.contains { $0.hasPrefix("-ERR") }, "\(command)")
                    }
                    clients.cancelAll()
                    try await clients.waitForAll()
                }
            }
        }

        @Test("every node takes every command, and HTTP sees the same keys")
        func sameKeys() async throws {
            try await TestCluster.with(flags: RedisProcessTests.redis) { cluster in
                for id in 1...3 {
                    let socket = try RawSocket(port: try await cluster.redisPort(id))
                    for number in 0..<20 {
                        let answer = RedisProcessTests.ask(
                            socket, RedisProcessTests.command("SET", "k\(number)", "from \(id)"))
                        #expect(answer.starts(with: Array("+OK\r\n".utf8)))
                    }
                    #expect(try await cluster.get("k7", from: id % 3 + 1).text == "from \(id)")
                    #expect(try await cluster.put("k7", "http", to: id).status == 200)
                    let answer = RedisProcessTests.ask(
                        socket, RedisProcessTests.command("GET", "k7"))
                    #expect(answer.starts(with: Array("$4\r\nhttp\r\n".utf8)))
                }
            }
        }
    }
}

/// Debian's `redis-server`, without files.
struct RedisServer {
    private static let paths = ["/usr/bin/redis-server", "/usr/local/bin/redis-server"]
    private static var path: String? {
        paths.first { FileManager.default.isExecutableFile(atPath: $0) }
    }
    static var isInstalled: Bool { path != nil }

    let port = FreePorts.find(1)[0]
    private let process: NodeProcess

    init() throws {
        process = try NodeProcess(
            [
                "--port", "\(port)", "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
                "--databases", "16",
            ],
            of: RedisServer.path ?? "")
    }

    func stop() { process.destroy() }
}
