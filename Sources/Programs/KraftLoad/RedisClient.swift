import KraftLoop

/// A connection to a node's Redis port, used by one task. It opens with the first batch, and isn't
/// opened again once it has ended.
///
/// `@unchecked Sendable`: the state is confined to the loop.
package final class RedisClient: TCPConnectionDelegate, @unchecked Sendable {
    private struct Exchange {
        var batch: RedisBatch
        var replies: [RedisReply] = []
        var isSent = false
        var deadline: UInt64
        var waiter: CheckedContinuation<[RedisReply]?, Never>
    }

    /// One loop for all connections; it is never stopped.
    private static let loop: EventLoop = {
        do throws(LoopError) {
            let loop = try EventLoop()
            try loop.start()
            return loop
        } catch {
            preconditionFailure("no event loop for the demo: \(error)")
        }
    }()

    /// A node that lives answers earlier, if only that the outcome is unknown.
    private static let patienceNanoseconds: UInt64 = 20_000_000_000

    package let address: String
    private var socket: TCPConnection?
    private var isOpen = false
    private var hasEnded = false
    private var reader = RedisReplyReader()
    private var exchange: Exchange?
    private var timer: LoopTimer?

    package init(_ address: String) { self.address = address }

    /// Sends commands and returns their answers, in order. If there are fewer, the connection has ended,
    /// and the other commands may have taken effect. Nil if nothing was sent.
    package func ask(_ batch: RedisBatch) async -> [RedisReply]? {
        await withTaskCancellationHandler {
            await withCheckedContinuation { waiter in
                RedisClient.loop.execute { self.begin(batch, waiter) }
            }
        } onCancel: {
            close()
        }
    }

    package func close() { RedisClient.loop.execute { self.end() } }

    // MARK: On the loop

    private func begin(
        _ batch: RedisBatch, _ waiter: CheckedContinuation<[RedisReply]?, Never>
    ) {
        precondition(exchange == nil, "a connection is used by one task")
        guard !hasEnded else { return waiter.resume(returning: nil) }
        var exchange = Exchange(
            batch: batch, deadline: RedisClient.loop.now + RedisClient.patienceNanoseconds,
            waiter: waiter)
        exchange.replies.reserveCapacity(batch.count)
        self.exchange = exchange
        if isOpen { send() } else { connect() }
    }

    private func connect() {
        timer = LoopTimer(RedisClient.loop, everyMilliseconds: 1_000) { [unowned self] in
            if let exchange, RedisClient.loop.now > exchange.deadline { end() }
        }
        guard let address = NetworkAddress(address) else { return end() }
        do throws(LoopError) {
            socket = try TCPConnection.connect(
                RedisClient.loop, to: address, tag: 0, delegate: self)
        } catch {
            end()
        }
    }

    private func send() {
        exchange?.isSent = true
        guard let bytes = exchange?.batch.bytes else { return }
        bytes.withUnsafeBytes { socket?.send($0) }
    }

    private func end() {
        hasEnded = true
        timer?.stop()
        timer = nil
        socket?.close()
        socket = nil
        finish()
    }

    private func finish() {
        guard let exchange else { return }
        self.exchange = nil
        exchange.waiter.resume(returning: exchange.isSent ? exchange.replies : nil)
    }

    // MARK: The socket

    package func connected(_ connection: TCPConnection) {
        isOpen = true
        send()
    }

    package func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        reader.receive(bytes)
        do throws(RedisReplyReader.Malformed) {
            while let reply = try reader.next() {
                // Nobody asked for more.
                guard let wanted = exchange?.batch.count else { return end() }
                exchange?.replies.append(reply)
                if exchange?.replies.count == wanted { finish() }
            }
        } catch {
            end()
        }
    }

    package func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}
    package func closed(_ connection: TCPConnection, _ error: LoopError) { end() }
}
