import RaftCore

/// An inbound connection from another node that hasn't proved who it is yet. `Engine+Handshakes`
/// drives the handshake, and a `Link` takes the connection over afterwards.
///
/// The first frame, a `Hello`, may be a replay, so it changes nothing by itself. This node answers
/// with a random nonce, and the checksums of all later frames depend on that nonce through their
/// `FrameBinding`. The hello counts once such a frame has arrived.
struct Handshake {
    /// How many bytes are buffered for a connection that doesn't belong to a known node yet.
    private static let byteLimit = 4_096

    /// What the first frame says and asks for.
    struct Claim {
        var hello: Hello
        /// The sender asks to become a member.
        var isJoin: Bool

        /// Whether the sender wants the main connection between two peers.
        var isLink: Bool { !isJoin && !hello.isBulk }
    }

    let connection: ConnectionID
    let since: Instant
    private(set) var reader = FrameReader()
    /// Nil until the first frame has arrived.
    private(set) var claim: Claim?
    /// The binding of the next frame sent to it.
    private(set) var binding = FrameBinding.opening
    /// This node's hello, until the driver has sent it.
    fileprivate(set) var answer: Block?

    init(connection: ConnectionID, since: Instant) {
        self.connection = connection
        self.since = since
    }

    /// Takes the next bytes. Returns the first frame once it is complete; the bytes after it are
    /// kept for `takeRest`.
    mutating func receive(
        _ bytes: UnsafeRawBufferPointer, format: some WireFormat
    ) throws(FrameReader.Bad) -> (kind: FrameKind, body: [UInt8])? {
        var first: (kind: FrameKind, body: [UInt8])?
        try reader.receive(bytes, format: format) { kind, body in
            first = (kind, Array(body.prefix(Handshake.byteLimit)))
            return false
        }
        if reader.heldCount > Handshake.byteLimit, first == nil {
            throw FrameReader.Bad(reason: "its first frame is too long")
        }
        return first
    }

    mutating func takeRest() -> [UInt8] { reader.takeHeld() }

    /// The first frame has arrived. This node's answer is bound to that frame's nonce.
    mutating func greeted(_ claim: Claim) {
        self.claim = claim
        binding = ConnectionNonces(dialler: claim.hello.nonce).answer
    }

    /// This node has sent its hello with `nonce`. All further frames are bound to both nonces.
    mutating func answered(with block: Block, nonce: UInt64) {
        guard let claim else { preconditionFailure("answers before the first frame has arrived") }
        let nonces = ConnectionNonces(dialler: claim.hello.nonce, acceptor: nonce)
        answer = block
        binding = nonces.fromAcceptor
        reader.binding = nonces.fromDialler
    }
}

/// The handshakes in progress. The one heard from most recently is last.
struct PendingHandshakes {
    private var all: [Handshake] = []

    /// Adds a new connection. Returns a connection to close if there are too many: the one that has
    /// been silent longest, because an honest hello arrives within a round trip.
    mutating func add(
        _ connection: ConnectionID, limit: Int, now: Instant
    ) -> ConnectionID? {
        let dropped = all.count >= limit ? all.removeFirst().connection : nil
        all.append(Handshake(connection: connection, since: now))
        return dropped
    }

    /// Takes a handshake out to continue it. `keep` puts it back.
    mutating func take(_ connection: ConnectionID) -> Handshake? {
        all.firstIndex { $0.connection == connection }.map { all.remove(at: $0) }
    }

    mutating func keep(_ handshake: Handshake) { all.append(handshake) }

    mutating func remove(_ connection: ConnectionID) {
        all.removeAll { $0.connection == connection }
    }

    /// The driver has sent this node's answer on a connection.
    mutating func sent(_ connection: ConnectionID) {
        guard let index = all.firstIndex(where: { $0.connection == connection }) else { return }
        all[index].answer = nil
    }

    /// Removes the handshakes that have taken too long, and returns their connections.
    mutating func expire(after timeout: Nanoseconds, now: Instant) -> [ConnectionID] {
        guard !all.isEmpty else { return [] }
        let expired = all.filter { now >= $0.since + timeout }.map(\.connection)
        all.removeAll { now >= $0.since + timeout }
        return expired
    }

    mutating func removeAll() -> [ConnectionID] {
        defer { all = [] }
        return all.map(\.connection)
    }

    func deadline(after timeout: Nanoseconds) -> Instant {
        all.reduce(.never) { min($0, $1.since + timeout) }
    }

    /// The binding of the next frame that arrives on a connection; nil if it has no handshake.
    func expectedBinding(on connection: ConnectionID) -> FrameBinding? {
        all.first { $0.connection == connection }?.reader.binding
    }
}
