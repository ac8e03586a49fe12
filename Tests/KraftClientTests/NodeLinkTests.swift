import KraftHTTPClient
import KraftKeyspaces
import KraftLoop
import Synchronization
import Testing

@testable import KraftClient

@Suite(.hangLimit) struct NodeLinkTests {
    @Test func `who accepts connections without being a node can't be reached`() async throws {
        let loop = try ClientLoop.shared.get()
        let authorizer = ClosedDoor(loop.loop)
        let link = NodeLink(
            try await authorizer.open(), clusterID: "kraft", ClientCredentials(), loop)
        let start = ContinuousClock.now
        for _ in 0..<20 {
            let request = KeyspaceRequest(nil, .nodes, timeout: .seconds(20))
            let answer: NodeAnswer = await withCheckedContinuation { continuation in
                loop.loop.execute { link.ask(request) { continuation.resume(returning: $0) } }
            }
            let error = #expect(throws: KraftError.self) { try answer.content.get(nil) }
            // Others may be asked instead, since this one has certainly done nothing.
            #expect(error?.code == .notFound)
        }
        // The first request connects. Then there is a pause of 500 ms, for which the others don't wait. So there
        // is one attempt, and another one for each pause that has passed on a busy machine.
        let pauses = Int(start.duration(to: .now) / .milliseconds(500))
        #expect((1...1 + pauses).contains(authorizer.count))
        link.end()
        authorizer.close()
    }

    @Test func `a node that needs over a second for the hello is reached`() async throws {
        let loop = try ClientLoop.shared.get()
        let node = SlowNode(loop)
        let link = NodeLink(try await node.open(), clusterID: "kraft", ClientCredentials(), loop)
        // Only a request that was sent can have an unknown outcome.
        let wasSent = await Backoff().poll(until: .now + .seconds(60)) {
            let request = KeyspaceRequest(nil, .nodes, timeout: .milliseconds(100))
            let answer: NodeAnswer = await withCheckedContinuation { continuation in
                loop.loop.execute { link.ask(request) { continuation.resume(returning: $0) } }
            }
            let error = #expect(throws: KraftError.self) { try answer.content.get(nil) }
            return error?.code == .outcomeUnknown
        }
        #expect(wasSent)
        link.end()
        node.close()
    }

    @Test func `the time for connecting follows the last attempt, within bounds`() {
        var timeout = ConnectTimeout(seconds: 2)
        let seconds = [2, 4, 60, 3, 0].map { (attempt: UInt64) in
            timeout.record(attemptOf: attempt * 1_000_000_000)
            return timeout.nanoseconds / 1_000_000_000
        }
        #expect(seconds == [4, 8, 16, 6, 2])
        timeout.record(attemptOf: 5_000_000_000)
        timeout.recordSilence()
        #expect(timeout == ConnectTimeout(seconds: 2))
    }
}

/// Welcomes each connection after 1.3 s, and answers nothing else.
///
/// `@unchecked Sendable`: the listener is confined to the loop.
private final class SlowNode: TCPConnectionDelegate, @unchecked Sendable {
    private let loop: ClientLoop
    private var listener: TCPListener?

    init(_ loop: ClientLoop) { self.loop = loop }

    /// Returns its address.
    func open() async throws -> String {
        try await withCheckedThrowingContinuation { continuation in
            loop.loop.execute { [self] in
                continuation.resume(
                    with: Result {
                        let address = NetworkAddress(host: "127.0.0.1", port: 0)
                        let listener = try TCPListener(loop.loop, address) { [unowned self] in
                            welcome($0)
                            return self
                        }
                        self.listener = listener
                        return listener.bound.description
                    })
            }
        }
    }

    private func welcome(_ connection: TCPConnection) {
        var writer = ByteWriter()
        ClientFrames.write(0, ByteWriter.bytes(of: NodeAnswer(.done([]))) ?? [], into: &writer)
        loop.delays.add(1_300) { [bytes = writer.bytes] in
            bytes.withUnsafeBytes { connection.send($0) }
        }
    }

    func close() { loop.loop.execute { [self] in listener?.close() } }

    func connected(_ connection: TCPConnection) {}
    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {}
    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}
    func closed(_ connection: TCPConnection, _ error: LoopError) {}
}

/// Closes each connection at once, like a node that has too many, or a proxy whose node is dead.
///
/// `@unchecked Sendable`: the listener is confined to the loop.
private final class ClosedDoor: @unchecked Sendable {
    private let loop: EventLoop
    private var listener: TCPListener?
    private let connections = Atomic(0)

    init(_ loop: EventLoop) { self.loop = loop }

    var count: Int { connections.load(ordering: .relaxed) }

    /// Returns its address.
    func open() async throws -> String {
        let address: Result<String, LoopError> = await withCheckedContinuation { continuation in
            loop.execute { [self] in
                continuation.resume(
                    returning: Result { () throws(LoopError) -> String in
                        let address = NetworkAddress(host: "127.0.0.1", port: 0)
                        let listener = try TCPListener(loop, address) { [unowned self] _ in
                            connections.add(1, ordering: .relaxed)
                            return nil
                        }
                        self.listener = listener
                        return listener.bound.description
                    })
            }
        }
        return try address.get()
    }

    func close() { loop.execute { [self] in listener?.close() } }
}
