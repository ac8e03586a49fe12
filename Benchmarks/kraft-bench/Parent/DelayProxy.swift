import Foundation
import KraftHarness

/// Forwards connections to a loopback port, and delays the bytes of both directions. Its threads
/// end with the process.
enum DelayProxy {
    /// How many reads a direction holds back. At the limit, it stops reading.
    private static let portionLimit: Int = 4_096
    /// A connection that is silent for this long is closed.
    private static let timeoutSeconds: Int = 3_600

    /// Closes both sockets when neither direction uses them any more.
    private final class Sockets: Sendable {
        let client: Int32
        let server: Int32

        init(client: Int32, server: Int32) { (self.client, self.server) = (client, server) }
        deinit { for socket in [client, server] { close(socket) } }
        func shutDown() { for socket in [client, server] { shutdown(socket, Int32(SHUT_RDWR)) } }
    }

    /// Returns the port on which the proxy listens.
    static func start(to port: UInt16, delayMilliseconds: Int) throws -> UInt16 {
        guard let listener: Int32 = Loopback.listen(on: 0) else {
            throw BenchFailure("no port for the proxy")
        }
        let delay: UInt64 = UInt64(delayMilliseconds) * 1_000_000
        Thread.detachNewThread {
            var waiting: pollfd = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
            while true {
                _ = poll(&waiting, 1, -1)
                guard let client = Loopback.accept(listener, timeoutSeconds: timeoutSeconds) else {
                    continue
                }
                guard let server = Loopback.connect(to: port, timeoutSeconds: timeoutSeconds) else {
                    close(client)
                    continue
                }
                let sockets: Sockets = Sockets(client: client, server: server)
                Thread.detachNewThread { forward(client, to: server, sockets, delay) }
                Thread.detachNewThread { forward(server, to: client, sockets, delay) }
            }
        }
        return Loopback.port(of: listener)
    }

    private static func forward(
        _ input: Int32, to output: Int32, _ sockets: Sockets, _ delayNanoseconds: UInt64
    ) {
        let queue: DispatchQueue = DispatchQueue(label: "kraft-bench.proxy")
        let room: DispatchSemaphore = DispatchSemaphore(value: portionLimit)
        var buffer: [UInt8] = Array(repeating: 0, count: 64 << 10)
        while true {
            let count: Int = read(input, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return queue.async { sockets.shutDown() } }
            let bytes: [UInt8] = Array(buffer[..<count])
            let due: UInt64 = monotonicClock() + delayNanoseconds
            room.wait()
            queue.async {
                let now: UInt64 = monotonicClock()
                if now < due { Thread.sleep(forTimeInterval: Double(due - now) / 1e9) }
                if write(output, bytes, count) != count { sockets.shutDown() }
                room.signal()
            }
        }
    }
}
