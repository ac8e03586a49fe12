import KraftBase
import KraftKeyValue

/// The state of one Redis client's connection, such as its name and selected database. It answers
/// the commands that touch no keys.
package struct RedisSession: Sendable {
    /// The version of Redis that this server is compatible with.
    static let version = "7.0.15"

    static let wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

    /// Whether tokens are required. If so, a `RedisAuthorizer` has already checked the password of
    /// each `AUTH` and `HELLO` that gets here.
    var checksTokens = false
    var database = 0
    private var name = ""
    /// Whether reads may be answered from this node's state, which may be stale. `READONLY` sets
    /// it.
    package private(set) var allowsLocalReads = false
    /// Whether the connection closes after the last answer.
    package private(set) var isEnding = false

    /// The error for `PING` while clients should use another node.
    var loadingError: String?

    package init() {}

    /// Accepts no more commands.
    package mutating func end() { isEnding = true }

    /// Answers a command without keys.
    package mutating func answer(
        _ command: RedisCommand, _ reader: borrowing RedisReader, _ out: inout RedisWriter,
        facts: () -> RedisFacts
    ) {
        switch command {
        case .ping:
            guard reader.count <= 2 else { return out.wrongArity(command) }
            if let loadingError { return out.error(loadingError) }
            if reader.count == 2 {
                reader.withArgument(1) { out.bulk($0) }
            } else {
                out.simple("PONG")
            }
        case .echo: reader.withArgument(1) { out.bulk($0) }
        case .hello: hello(reader, &out, facts)
        case .auth:
            guard reader.count <= 3 else { return out.error(RedisProblem.syntax.text) }
            authenticate(reader, 1, hasUser: reader.count == 3, &out)
        // `RedisQueue` forgets the watched keys. After `MULTI` the command has no effect, because
        // `EXEC` forgets them anyway.
        case .unwatch: out.simple("OK")
        case .select:
            do throws(RedisProblem) {
                database = try RedisSession.database(reader, 1)
                out.simple("OK")
            } catch {
                out.error(error.text)
            }
        case .quit:
            isEnding = true
            out.simple("OK")
        case .reset:
            (name, allowsLocalReads, database) = ("", false, 0)
            out.version = 2
            out.simple("RESET")
        case .readonly, .readwrite:
            allowsLocalReads = command == .readonly
            out.simple("OK")
        case .client: client(reader, &out, facts)
        case .acl:
            guard reader.word(1) == "whoami", reader.count == 2 else {
                return out.error("ERR not_implemented ACL has only WHOAMI")
            }
            out.bulk(facts().client().user)
        case .role:
            // Every node accepts writes. There is no replication offset, and no Redis replica.
            out.array(3)
            out.bulk("master")
            out.number(0)
            out.array(0)
        case .slowlog: facts().slowLog.answer(reader, &out)
        case .wait: RedisSession.wait(reader, &out)
        case .command: out.describeCommands(reader)
        case .config: facts().configure(reader, &out)
        case .info: out.bulk(facts().information(reader))
        case .time:
            let now = facts().wallTime.milliseconds
            out.array(2)
            out.bulk("\(now / 1_000)")
            // Microseconds.
            out.bulk("\(now % 1_000 * 1_000)")
        default: preconditionFailure("\(command) has keys")
        }
    }

    /// Parses the argument at `index` as a database number.
    static func database(_ reader: borrowing RedisReader, _ index: Int) throws(RedisProblem) -> Int
    {
        guard let number = Int32(exactly: try reader.number(index)).map(Int.init) else {
            throw RedisProblem(
                "ERR value is out of range, value must between \(Int32.min) and \(Int32.max)")
        }
        guard (0..<KeyDatabase.count).contains(number) else {
            throw RedisProblem("ERR DB index is out of range")
        }
        return number
    }

    /// Answers `WAIT` with the number of Redis replicas, which is 0. There is nothing to wait for,
    /// because a write is acknowledged only when a majority has it.
    private static func wait(_ reader: borrowing RedisReader, _ out: inout RedisWriter) {
        guard reader.withArgument(1, RedisNumber.parse) != nil else {
            return out.error(RedisProblem.notANumber.text)
        }
        guard let timeout = reader.withArgument(2, RedisNumber.parse) else {
            return out.error("ERR timeout is not an integer or out of range")
        }
        if timeout < 0 { out.error("ERR timeout is negative") } else { out.number(0) }
    }

    private mutating func hello(
        _ reader: borrowing RedisReader, _ out: inout RedisWriter, _ facts: () -> RedisFacts
    ) {
        var version = out.version
        var name: String?
        if reader.count > 1 {
            guard let wanted = reader.withArgument(1, RedisNumber.parse) else {
                return out.error("ERR Protocol version is not an integer or out of range")
            }
            guard wanted == 2 || wanted == 3 else {
                return out.error("NOPROTO unsupported protocol version")
            }
            version = Int(wanted)
        }
        var index = 2
        while index < reader.count {
            let option = reader.word(index)
            let rest = reader.count - index - 1
            if option == "auth", rest >= 2 {
                guard isRightUser(reader, index + 1) else { return out.wrongPassword() }
                index += 3
            } else if option == "setname", rest >= 1 {
                let wanted = String(decoding: reader[index + 1], as: UTF8.self)
                guard RedisSession.isName(wanted) else { return out.wrongName() }
                name = wanted
                index += 2
            } else {
                let text = String(decoding: reader[index], as: UTF8.self)
                return out.error("ERR Syntax error in HELLO option '\(text)'")
            }
        }
        out.version = version
        if let name { self.name = name }
        out.map(7)
        out.bulk("server")
        out.bulk("redis")
        out.bulk("version")
        out.bulk(RedisSession.version)
        out.bulk("proto")
        out.number(Int64(version))
        out.bulk("id")
        out.number(facts().connection)
        out.bulk("mode")
        out.bulk("standalone")
        out.bulk("role")
        out.bulk("master")
        out.bulk("modules")
        out.array(0)
    }

    /// Answers `AUTH`. If tokens aren't required, it answers like a Redis without a password.
    private func authenticate(
        _ reader: borrowing RedisReader, _ index: Int, hasUser: Bool, _ out: inout RedisWriter
    ) {
        guard hasUser || checksTokens else {
            return out.error(
                "ERR AUTH <password> called without any password configured for the default "
                    + "user. Are you sure your configuration is correct?")
        }
        if isRightUser(reader, index) { out.simple("OK") } else { out.wrongPassword() }
    }

    private func isRightUser(_ reader: borrowing RedisReader, _ index: Int) -> Bool {
        checksTokens || reader[index] == Array("default".utf8)
    }

    /// The longest client name. It is short because thousands of idle clients may each have a name.
    fileprivate static let nameSizeLimitBytes = 256

    private static func isName(_ text: String) -> Bool {
        text.utf8.count <= nameSizeLimitBytes && text.utf8.allSatisfy { (33...126).contains($0) }
    }

    /// Adds the session's state to what the port knows about its connection.
    func describe(_ client: inout RedisClient) {
        (client.name, client.database, client.allowsLocalReads) = (name, database, allowsLocalReads)
    }

    private func ownClient(_ facts: RedisFacts, _ subcommand: String, version: Int) -> RedisClient {
        var client: RedisClient = facts.client()
        describe(&client)
        client.version = version
        client.command = "client|\(subcommand)"
        return client
    }

    private mutating func client(
        _ reader: borrowing RedisReader, _ out: inout RedisWriter, _ facts: () -> RedisFacts
    ) {
        switch (reader.word(1), reader.count) {
        case ("setname", 3):
            let wanted = String(decoding: reader[2], as: UTF8.self)
            guard RedisSession.isName(wanted) else { return out.wrongName() }
            name = wanted
            out.simple("OK")
        case ("getname", 2): if name.isEmpty { out.null() } else { out.bulk(name) }
        case ("id", 2): out.number(facts().connection)
        case ("info", 2): out.bulk(ownClient(facts(), "info", version: out.version).line)
        case ("list", _):
            let facts: RedisFacts = facts()
            let all: [RedisClient] =
                [ownClient(facts, "list", version: out.version)] + facts.otherClients()
            do throws(RedisProblem) {
                out.bulk(try RedisClient.select(reader, from: all).map(\.line).joined())
            } catch {
                out.error(error.text)
            }
        // Client libraries send these when they connect. They are accepted and ignored.
        case ("setinfo", 4), ("no-evict", 3), ("no-touch", 3): out.simple("OK")
        default: out.error("ERR not_implemented CLIENT \(reader.word(1).uppercased())")
        }
    }
}

extension RedisReader {
    /// The first 64 bytes of an argument in lower case, for matching options.
    package func word(_ index: Int) -> String {
        withArgument(index) { String(decoding: $0.prefix(64), as: UTF8.self).lowercased() }
    }
}

extension RedisWriter {
    package mutating func wrongArity(_ command: RedisCommand) {
        error("ERR wrong number of arguments for '\(command.rawValue)' command")
    }

    /// The answer to an unsupported command.
    package mutating func unknownCommand(_ reader: borrowing RedisReader) {
        let name = String(decoding: reader[0].prefix(128), as: UTF8.self)
        if RedisCommand.isPlanned(name.lowercased()) {
            return error("ERR not_implemented \(name.uppercased())")
        }
        var arguments = ""
        for index in 1..<max(1, reader.count) where arguments.utf8.count < 128 {
            let rest = 128 - arguments.utf8.count
            arguments += "'\(String(decoding: reader[index].prefix(rest), as: UTF8.self))' "
        }
        error("ERR unknown command '\(name)', with args beginning with: \(arguments)")
    }

    fileprivate mutating func wrongPassword() {
        error(RedisSession.wrongPassword)
    }

    fileprivate mutating func wrongName() {
        error(
            "ERR Client names cannot contain spaces, newlines or special characters, or more than "
                + "\(RedisSession.nameSizeLimitBytes) bytes.")
    }
}
