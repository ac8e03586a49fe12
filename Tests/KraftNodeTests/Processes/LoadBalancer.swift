import Foundation
import KraftHarness
import Synchronization

/// A loopback port that passes each connection on to the next of some other ports.
final class LoadBalancer: Sendable {
    let url: String
    private let refused: String?
    private let stopsAtRefusal: Bool
    private let isStopped = Atomic(false)
    private let answered = Atomic(0)

    /// How many bytes have come back from the other ports.
    var answeredBytes: Int { answered.load(ordering: .relaxed) }

    /// - Parameter refused: A connection is closed when its client sends this text.
    /// - Parameter stopsAtRefusal: Whether the port and all its connections close then too.
    init(to ports: [UInt16], refusing refused: String? = nil, stopsAtRefusal: Bool = false) throws {
        self.refused = refused
        self.stopsAtRefusal = stopsAtRefusal
        guard let listener = Loopback.listen(on: 0) else {
            throw HarnessError(description: "no port is free")
        }
        url = "http://127.0.0.1:\(Loopback.port(of: listener))"
        Thread.detachNewThread { [self] in
            var count = 0
            while !isStopped.load(ordering: .relaxed) {
                guard let client = Loopback.accept(listener, timeoutSeconds: HangLimit.stepSeconds)
                else {
                    usleep(2_000)
                    continue
                }
                let port = ports[count % ports.count]
                count += 1
                Thread.detachNewThread { self.serve(client, by: port) }
            }
            close(listener)
        }
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    private func serve(_ client: Int32, by port: UInt16) {
        defer { close(client) }
        guard let server = Loopback.connect(to: port, timeoutSeconds: HangLimit.stepSeconds) else {
            return
        }
        defer { close(server) }
        var ends = [client, server].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while !isStopped.load(ordering: .relaxed) {
            guard poll(&ends, 2, 100) > 0 else { continue }
            for side in 0...1 where ends[side].revents != 0 {
                let count = read(ends[side].fd, &buffer, buffer.count)
                guard count > 0 else { return }
                if side == 0, let refused,
                    String(decoding: buffer[..<count], as: UTF8.self).contains(refused)
                {
                    if stopsAtRefusal { stop() }
                    return
                }
                if side == 1 { answered.add(count, ordering: .relaxed) }
                guard send(ends[1 - side].fd, buffer, count, Int32(MSG_NOSIGNAL)) == count else {
                    return
                }
            }
        }
    }
}
