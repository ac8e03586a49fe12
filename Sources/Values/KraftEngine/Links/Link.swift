import DequeModule
import RaftCore

/// The state of one connection to another node: its handshake, and the frames in both directions.
/// It does no IO. The engine passes in received bytes, and hands the blocks from `flush` to its
/// driver at the end of each turn (a batch of events).
///
/// The dialler sends a hello, gets one back, and sends a proof that it has read the answer. Both
/// hellos carry a random nonce. The checksums of later frames depend on both nonces through their
/// `FrameBinding`, so that bytes from other connections are refused.
///
/// A pair of nodes has two links: one for messages, and one for snapshot data (`Peer.bulk`), so
/// that messages don't wait behind that data.
struct Link {
    enum State {
        /// Not connected. If this node is the dialler, it dials again at `nextDial`.
        case down
        case dialling
        /// This node has dialled and sent its hello. It is waiting for the answer.
        case greeting
        case ready
    }

    private(set) var state = State.down
    private(set) var connection = ConnectionID(rawValue: 0)
    /// When the current state began.
    private(set) var since: Instant = .zero
    /// When bytes last arrived, or last left the driver's queue.
    private(set) var lastUse: Instant = .zero
    private(set) var nextDial: Instant

    private var reader = FrameReader()
    /// When the first bytes of the incomplete frame arrived.
    private var frameSince: Instant = .zero
    private var writer: FrameWriter?
    /// The nonces of a connection that this node dialled.
    private var nonces = ConnectionNonces(dialler: 0)
    /// The binding of the next frame that is sent, while there is no `writer`.
    private var binding = FrameBinding.opening
    /// Blocks given to the driver but not sent yet.
    private var queued = Deque<Block>()
    private(set) var queuedBytes = 0

    init(nextDial: Instant = .zero) { self.nextDial = nextDial }

    var isDown: Bool { state == .down }
    var isReady: Bool { state == .ready }
    func isOpen(on connection: ConnectionID) -> Bool { !isDown && self.connection == connection }

    // MARK: Handshake

    mutating func dial(_ connection: ConnectionID, now: Instant) {
        precondition(state == .down, "dials although there is a connection")
        self.connection = connection
        state = .dialling
        since = now
    }

    /// The connection is established, so this node's hello can be sent. The answer must be bound to
    /// its nonce.
    mutating func greet(
        _ hello: Hello, _ blocks: inout BlockPool, format: some WireFormat, now: Instant
    ) {
        precondition(state == .dialling, "sends a hello without a connection")
        state = .greeting
        since = now
        nonces = ConnectionNonces(dialler: hello.nonce)
        binding = .opening
        reader.binding = nonces.answer
        let bytes = hello.encoded()
        let target = reserve(bytes.count, &blocks, format: format)
        bytes.withUnsafeBytes { target.copyMemory(from: $0.baseAddress!, byteCount: $0.count) }
        writer?.seal(.hello, format: format)
    }

    /// The other side's hello has arrived. Sends the proof that it was read, which completes the
    /// handshake.
    mutating func prove(
        _ answer: Hello, _ blocks: inout BlockPool, format: some WireFormat, now: Instant
    ) {
        precondition(state == .greeting, "an answer without a hello")
        nonces.acceptor = answer.nonce
        binding = nonces.fromDialler
        _ = reserve(0, &blocks, format: format)
        writer?.seal(.proof, format: format)
        becomeReady(now: now)
    }

    /// Takes over a connection whose sender has proved who it is.
    mutating func accept(_ handshake: Handshake, now: Instant) {
        connection = handshake.connection
        reader = handshake.reader
        binding = handshake.binding
        if let answer = handshake.answer {
            queued.append(answer)
            queuedBytes += answer.count
        }
        becomeReady(now: now)
    }

    private mutating func becomeReady(now: Instant) {
        state = .ready
        since = now
        lastUse = now
    }

    /// The connection is gone, with everything that was queued on it.
    mutating func reset(nextDial: Instant) { self = Link(nextDial: nextDial) }

    mutating func postponeDial(until time: Instant) { nextDial = time }

    /// The binding of a frame that proves that this answer was read.
    func proofBinding(for answer: Hello) -> FrameBinding {
        var nonces = nonces
        nonces.acceptor = answer.nonce
        return nonces.fromDialler
    }

    // MARK: Frames in

    /// The reader is taken out while its frames are handled, because handling one may change the
    /// connection. `endReading` puts it back, unless the connection is gone by then.
    mutating func beginReading(now: Instant) -> FrameReader {
        lastUse = now
        var reader = FrameReader()
        swap(&reader, &self.reader)
        if reader.heldCount == 0 { frameSince = now }
        return reader
    }

    /// A whole frame has arrived.
    mutating func frameEnded(now: Instant) { frameSince = now }

    /// Puts back the reader that `beginReading` took out.
    ///
    /// - Parameter wasGreeting: Whether the handshake was incomplete when reading began.
    mutating func endReading(_ reader: consuming FrameReader, wasGreeting: Bool) {
        self.reader = reader
        // Everything after the answer is bound to both sides' nonces.
        if wasGreeting, isReady { self.reader.binding = nonces.fromAcceptor }
    }

    /// Whether the rest of a frame is overdue. The frame's length may be corrupt, so that the rest
    /// never comes.
    func isFrameOverdue(_ timeout: Nanoseconds, now: Instant) -> Bool {
        reader.heldCount > 0 && now >= frameSince + timeout
    }

    /// The binding of the next frame that arrives.
    var expectedBinding: FrameBinding { reader.binding }

    // MARK: Frames out

    /// Bytes that haven't left the driver's queue, or will be put there when the turn ends.
    var unsentBytes: Int { queuedBytes + (writer?.byteCount ?? 0) }

    /// Reserves space for one message in this turn's frames. The caller fills it at once.
    @inline(__always)
    mutating func reserve(
        _ count: Int, _ blocks: inout BlockPool, format: some WireFormat
    ) -> UnsafeMutableRawPointer {
        if writer == nil {
            writer = FrameWriter(
                headerSize: format.headerSize, block: blocks.take(for: count), binding: binding)
        }
        guard let target = writer?.reserve(count, format: format) else {
            preconditionFailure("the handshake isn't complete")
        }
        return target
    }

    /// Whether this turn has begun a frame.
    @inline(__always)
    var isWriting: Bool { writer != nil }

    /// Ends the turn's frames and returns them as one block; nil if there are none.
    mutating func flush(format: some WireFormat) -> Block? {
        guard var writer else { return nil }
        self.writer = nil
        writer.seal(.messages, format: format)
        binding = writer.binding
        guard !writer.isEmpty else { return nil }
        queued.append(writer.block)
        queuedBytes += writer.byteCount
        return writer.block
    }

    /// The oldest queued block has left the driver's queue. Returns false if none was queued.
    mutating func sent(_ blocks: inout BlockPool, now: Instant) -> Bool {
        guard let block = queued.popFirst() else { return false }
        queuedBytes -= block.count
        lastUse = now
        blocks.give(block)
        return true
    }
}

/// Blocks that the sockets have finished with, for the frames of later turns.
struct BlockPool {
    private static let countLimit = 8
    private static let capacityLimit = 1 << 20
    private static let capacity = 32 << 10

    private var blocks: [Block] = []

    /// An empty block, if possible with room for a message of `count` bytes.
    mutating func take(for count: Int) -> Block {
        guard let block = blocks.popLast() else {
            return Block(capacity: max(BlockPool.capacity, count + 64))
        }
        block.count = 0
        return block
    }

    mutating func give(_ block: Block) {
        if block.capacity <= BlockPool.capacityLimit, blocks.count < BlockPool.countLimit {
            blocks.append(block)
        }
    }
}
