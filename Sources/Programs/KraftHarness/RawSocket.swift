import Foundation

/// A blocking TCP connection to a loopback port. `RedisConnection` is built on it, and tests use it
/// to send a node arbitrary bytes.
package final class RawSocket: Sendable {
    private let descriptor: Int32

    /// - `timeoutSeconds`: how long a call may block.
    package init(port: UInt16, timeoutSeconds: Int = HangLimit.stepSeconds) throws {
        guard let descriptor = Loopback.connect(to: port, timeoutSeconds: timeoutSeconds) else {
            throw HarnessError(description: "port \(port) can't be reached: \(errno)")
        }
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Writes all bytes. Returns false if the other side has closed, or the call has timed out.
    @discardableResult
    package func write(_ bytes: [UInt8]) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            rest = rest.dropFirst(count)
        }
        return true
    }

    package func write(_ text: String) { write(Array(text.utf8)) }

    /// Closes the sending half of the connection.
    package func endWriting() { _ = shutdown(descriptor, Int32(SHUT_WR)) }

    /// The bytes that come next; nil if the other side has closed or is silent for too long.
    package func read() -> [UInt8]? { readSome(descriptor) }

    /// Reads until the other side closes, the timeout passes, or at least `limit` bytes have
    /// arrived.
    package func readToEnd(limit: Int = 1 << 20) -> (bytes: [UInt8], isClosed: Bool) {
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 4_096)
        while bytes.count < limit {
            let count = recv(descriptor, &part, part.count, 0)
            guard count > 0 else { return (bytes, count == 0 || errno == ECONNRESET) }
            bytes += part[..<count]
        }
        return (bytes, false)
    }
}

/// Blocks until some bytes are available and returns them; nil at the end. (`FileHandle` would wait
/// for as many as were requested.)
func readSome(_ descriptor: Int32) -> [UInt8]? {
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 16 << 10) { buffer in
        while true {
            let count = read(descriptor, buffer.baseAddress, buffer.count)
            if count < 0, errno == EINTR { continue }
            return count > 0 ? Array(buffer[..<count]) : nil
        }
    }
}
