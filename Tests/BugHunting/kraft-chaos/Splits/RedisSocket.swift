import Foundation

/// A blocking connection to a node's Redis port, for one thread.
final class RedisSocket {
    enum Reply {
        case number(Int)
        case missing
        /// `OK` or `QUEUED`.
        case text(String)
        /// Of `EXEC`.
        case list([Reply])
        /// An error that promises that nothing took effect.
        case refused(String)
        /// The command may take effect or not.
        case outcomeUnknown
    }

    /// Longer than a node takes to answer, if only that the outcome is unknown.
    private static let patienceSeconds = 20

    private let descriptor: Int32
    private var input: [UInt8] = []
    /// The first byte that isn't parsed yet.
    private var position = 0

    /// Nil if the node can't be reached.
    init?(port: UInt16) {
        guard let descriptor = Loopback.connect(to: port) else { return nil }
        self.descriptor = descriptor
        var poll = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        var (error, size) = (Int32(0), socklen_t(MemoryLayout<Int32>.size))
        guard Foundation.poll(&poll, 1, 2_000) == 1,
            getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) == 0, error == 0,
            fcntl(descriptor, F_SETFL, 0) == 0
        else { return nil }
        var patience = timeval(tv_sec: RedisSocket.patienceSeconds, tv_usec: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    /// Sends a command for each key and returns their answers, in order. If there are fewer, the
    /// connection has ended, and the other commands may have taken effect.
    func ask(_ command: String, _ keys: [String]) -> [Reply] { ask(keys.map { [command, $0] }) }

    /// The same for any commands, each with its arguments.
    func ask(_ commands: [[String]]) -> [Reply] {
        var text = ""
        for words in commands {
            text += "*\(words.count)\r\n"
            for word in words { text += "$\(word.utf8.count)\r\n\(word)\r\n" }
        }
        guard write(Array(text.utf8)) else { return [] }
        return next(commands.count)
    }

    /// So many replies, or fewer if the connection has ended.
    private func next(_ count: Int) -> [Reply] {
        var replies: [Reply] = []
        while replies.count < count, let reply = next() { replies.append(reply) }
        return replies
    }

    private func write(_ bytes: [UInt8]) -> Bool {
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes {
                send(descriptor, $0.baseAddress! + sent, $0.count - sent, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            sent += count
        }
        return true
    }

    private func next() -> Reply? {
        guard let line = nextLine(), let kind = line.first else { return nil }
        let words = line.dropFirst()
        switch kind {
        case ":": return Int(words).map { .number($0) }
        case "+": return .text(String(words))
        case "$" where words == "-1", "*" where words == "-1": return .missing
        case "$": return nextLine().flatMap { Int($0) }.map { .number($0) }
        case "*":
            guard let count = Int(words) else { return nil }
            let replies = next(count)
            return replies.count == count ? .list(replies) : nil
        case "-":
            return words.hasPrefix("UNKNOWNOUTCOME") ? .outcomeUnknown : .refused(String(words))
        default: return nil
        }
    }

    /// The next line without its end; nil if the connection has ended.
    private func nextLine() -> String? {
        var searched = position
        while true {
            if let end = input[searched...].firstIndex(of: UInt8(ascii: "\n")), end > position {
                defer { position = end + 1 }
                return String(decoding: input[position..<end - 1], as: UTF8.self)
            }
            input.removeFirst(position)
            position = 0
            searched = input.count
            var part = [UInt8](repeating: 0, count: 16 << 10)
            let count = read(descriptor, &part, part.count)
            guard count > 0 else { return nil }
            input += part[..<count]
        }
    }
}
