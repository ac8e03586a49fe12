import Foundation
import KraftLoop

/// A blocking connection to one of a node's ports, for one thread.
final class PortConnection {
    /// Longer than a node takes to answer, if only that the outcome is unknown.
    private static let patienceSeconds = 20

    private let descriptor: Int32
    private var input: [UInt8] = []
    /// The first byte that isn't parsed yet.
    private var position = 0
    private var part = [UInt8](repeating: 0, count: 16 << 10)

    init(port: UInt16) throws {
        descriptor = socket(AF_INET, Platform.streamSocketType, 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr = in_addr(s_addr: UInt32(0x7F00_0001).bigEndian)
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard result == 0 else { throw BenchFailure("nothing listens on port \(port)") }
        var one: Int32 = 1
        setsockopt(
            descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one,
            socklen_t(MemoryLayout<Int32>.size))
        var patience = timeval(tv_sec: PortConnection.patienceSeconds, tv_usec: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    private func write(_ text: String) throws {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw BenchFailure("a node has closed a connection") }
            rest = rest.dropFirst(count)
        }
    }

    /// Returns false at the end of the input.
    private func fill() -> Bool {
        let count = read(descriptor, &part, part.count)
        if count > 0 { input += part[..<count] }
        return count > 0
    }

    /// The next line without its end.
    private func line() throws -> String {
        while true {
            if let end = input[position...].firstIndex(of: UInt8(ascii: "\n")), end > position {
                defer { position = end + 1 }
                return String(decoding: input[position..<end - 1], as: UTF8.self)
            }
            input.removeFirst(position)
            position = 0
            guard fill() else { throw BenchFailure("a node doesn't answer") }
        }
    }

    // MARK: Redis

    enum Outcome { case done, refused, unknown }

    private static func command(_ words: [String]) -> String {
        words.reduce("*\(words.count)\r\n") { $0 + "$\($1.utf8.count)\r\n\($1)\r\n" }
    }

    private static func outcome(_ answer: String) -> Outcome {
        guard answer.hasPrefix("-") || answer == "*-1" else { return .done }
        return answer.hasPrefix("-UNKNOWNOUTCOME") ? .unknown : .refused
    }

    func increment(_ key: String) throws -> Outcome {
        try write(PortConnection.command(["INCR", key]))
        return PortConnection.outcome(try line())
    }

    /// Increments all keys together, or none.
    func incrementAll(_ keys: [String]) throws -> Outcome {
        let commands = [["MULTI"]] + keys.map { ["INCR", $0] } + [["EXEC"]]
        try write(commands.map(PortConnection.command).joined())
        // `OK`, and `QUEUED` for each key.
        for _ in 0...keys.count { _ = try line() }
        let outcome = PortConnection.outcome(try line())
        if outcome == .done { for _ in keys { _ = try line() } }
        return outcome
    }

    /// The sum of all these numbers. A missing one counts as 0.
    func sum(_ keys: [String]) throws -> Int {
        try write(PortConnection.command(["MGET"] + keys))
        guard try line() == "*\(keys.count)" else { throw BenchFailure("keys can't be read") }
        var sum = 0
        for _ in keys {
            // Its length, and then the number.
            if try line() != "$-1" { sum += Int(try line()) ?? 0 }
        }
        return sum
    }

    // MARK: HTTP

    /// The body of the answer to a request. Nil if that fails. No other request can follow.
    func get(_ path: String) throws -> Data? {
        try write("GET \(path) HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")
        while fill() {}
        let answer = Data(input)
        guard let head = answer.range(of: Data("\r\n\r\n".utf8)),
            answer.starts(with: Data("HTTP/1.1 200".utf8))
        else { return nil }
        return Data(answer[head.upperBound...])
    }
}
