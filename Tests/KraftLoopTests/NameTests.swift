import Foundation
import Synchronization
import Testing

@testable import KraftLoop

@Suite(.hangLimit)
struct NameTests {
    private final class Outcome: TCPConnectionDelegate, Sendable {
        let isConnected = Promise<Bool>()

        func connected(_ connection: TCPConnection) { isConnected.fulfil(true) }
        func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {}
        func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}
        func closed(_ connection: TCPConnection, _ error: LoopError) { isConnected.fulfil(false) }
    }

    private func dial(_ name: String, _ port: UInt16, _ loop: EventLoop) async throws -> Bool {
        let outcome = Outcome()
        try await loop.run {
            _ = try TCPConnection.connect(
                loop, to: .init(host: name, port: port), tag: 0, delegate: outcome)
        }
        return await outcome.isConnected.value
    }

    private func listen(_ loop: EventLoop, _ names: NameService) async throws -> UInt16 {
        try await loop.run {
            loop.names = names
            return try TCPListener(loop, .init(host: "127.0.0.1", port: 0)) { _ in Outcome() }.bound
                .port
        }
    }

    @Test func `each address of a name is tried, whichever comes first`() async throws {
        try await EventLoop.with { loop in
            let names = NameService {
                .success($0 == "dead" ? ["::1", "127.0.0.2"] : ["::1", "127.0.0.2", "127.0.0.1"])
            }
            let port = try await listen(loop, names)
            for _ in 0..<3 { #expect(try await dial("service", port, loop)) }
            #expect(try await !dial("dead", port, loop))
        }
    }

    @Test func `a name server that hangs keeps neither a reconnect nor the pool from working`()
        async throws
    {
        let count = Mutex(0)
        let gate = DispatchSemaphore(value: 0)
        let names = NameService { _ in
            if count.withLock({
                $0 += 1
                return $0
            }) > 1 {
                gate.wait()
            }
            return .success(["127.0.0.1"])
        }
        defer { for _ in 0..<9 { gate.signal() } }
        try await EventLoop.with { loop in
            let port = try await listen(loop, names)
            #expect(try await dial("peer", port, loop))
            for number in 0..<8 { names.find("other-\(number)") { _ in } }
            for _ in 0..<2 { #expect(try await dial("peer", port, loop)) }
            let worked = Promise<Bool>()
            try await loop.run { loop.work({ true }, then: worked.fulfil) }
            #expect(await worked.value)
        }
    }
}
