/// A way to a cluster for test load. It sends Redis commands, each as a list of words, and blocks
/// until their replies arrive. If there are fewer replies than commands, the remaining commands may
/// have taken effect. It returns nil if nothing was sent.
package typealias CommandWire = (_ commands: [[String]]) -> [RedisReply]?

/// A minimal blocking client of a node's Redis port, for one thread. The demo, the benchmarks and
/// the tests put load on a cluster with it.
package final class RedisConnection {
    private let port: UInt16
    private let socket: RawSocket
    private var reader: RedisReplyReader

    package init(port: UInt16) throws {
        self.port = port
        socket = try RawSocket(port: port)
        reader = RedisReplyReader(socket.read)
    }

    /// Sends commands and returns their replies, in order. If there are fewer replies, the
    /// connection has ended, and the remaining commands may have taken effect.
    package func ask(_ commands: [[String]]) -> [RedisReply] {
        socket.write(RedisConnection.bytes(of: commands)) ? reader.next(commands.count) : []
    }

    /// Runs commands in a transaction. Returns the reply to `EXEC`, or nil if the connection has
    /// ended.
    package func transact(_ commands: [[String]]) -> RedisReply? {
        let replies = ask([["MULTI"]] + commands + [["EXEC"]])
        return replies.count == commands.count + 2 ? replies.last : nil
    }

    package static func bytes(of commands: [[String]]) -> [UInt8] {
        var bytes: [UInt8] = []
        for words in commands {
            bytes += "*\(words.count)\r\n".utf8
            for word in words {
                bytes += "$\(word.utf8.count)\r\n".utf8
                bytes += word.utf8
                bytes += "\r\n".utf8
            }
        }
        return bytes
    }

    /// A `CommandWire` that reconnects whenever its connection has ended or the port has changed.
    ///
    /// - `port`: returns the port for each use of the wire. The uses are numbered from 0.
    package static func wire(to port: @escaping (_ turn: Int) -> UInt16?) -> CommandWire {
        var (connection, turn) = (RedisConnection?.none, 0)
        return { commands in
            defer { turn += 1 }
            guard let port = port(turn) else { return nil }
            if connection?.port != port { connection = try? RedisConnection(port: port) }
            let replies = connection?.ask(commands)
            if replies?.count != commands.count { connection = nil }
            return replies
        }
    }
}
