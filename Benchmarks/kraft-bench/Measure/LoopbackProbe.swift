import Foundation
import KraftHarness

/// Measures the cost of a round trip on the machine's own network: 64 bytes over TCP on loopback
/// and back, one after the other, between two threads.
struct LoopbackProbe {
    private static let size = 64
    /// The timeout of each read and write.
    private static let timeoutSeconds = 5

    private(set) var latencies = Latencies()

    /// Measures for about `seconds`.
    mutating func run(seconds: Double) throws {
        let (here, there) = try LoopbackProbe.connect()
        defer { close(here) }
        Thread.detachNewThread {
            var bytes = [UInt8](repeating: 0, count: LoopbackProbe.size)
            while LoopbackProbe.receive(there, &bytes), LoopbackProbe.send(there, bytes) {}
            close(there)
        }
        var bytes = [UInt8](repeating: 0x5A, count: LoopbackProbe.size)
        let end = monotonicClock() + UInt64(seconds * 1e9)
        var now = monotonicClock()
        while now < end {
            guard LoopbackProbe.send(here, bytes), LoopbackProbe.receive(here, &bytes) else {
                throw BenchFailure("a round trip on loopback failed")
            }
            let done = monotonicClock()
            latencies.record(done - now)
            now = done
        }
    }

    private static func send(_ socket: Int32, _ bytes: [UInt8]) -> Bool {
        write(socket, bytes, size) == size
    }

    private static func receive(_ socket: Int32, _ bytes: inout [UInt8]) -> Bool {
        bytes.withUnsafeMutableBytes { buffer in
            var count = 0
            while count < size {
                let more = read(socket, buffer.baseAddress?.advanced(by: count), size - count)
                guard more > 0 else { return false }
                count += more
            }
            return true
        }
    }

    /// Returns both ends of a connection.
    private static func connect() throws -> (Int32, Int32) {
        guard let listener = Loopback.listen(on: 0) else {
            throw BenchFailure("no socket for a probe")
        }
        defer { close(listener) }
        let port = Loopback.port(of: listener)
        guard let client = Loopback.connect(to: port, timeoutSeconds: timeoutSeconds) else {
            throw BenchFailure("could not connect a probe")
        }
        var waiting = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
        _ = poll(&waiting, 1, Int32(timeoutSeconds) * 1_000)
        guard let server = Loopback.accept(listener, timeoutSeconds: timeoutSeconds) else {
            close(client)
            throw BenchFailure("could not accept a probe")
        }
        return (client, server)
    }
}
