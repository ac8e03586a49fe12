import RaftCore

/// A node's attempts to join a cluster through its *seeds*, the configured addresses of existing
/// members. It asks them one after another until it is connected to the cluster.
///
/// In one attempt the node sends a request, the seed sends a hello, and the node sends a proof that
/// it has read that hello. The seed then answers with the roster (the cluster's nodes) or with a
/// refusal. This type keeps the retry timer and decodes the seed's frames. `Engine+Joining` does
/// the dialling and sending.
struct Joining {
    /// What a seed has sent.
    enum Answer {
        /// Not a whole frame yet.
        case incomplete
        /// The seed has received the request. It answers once it knows that the request isn't a
        /// replay.
        case greeted(Hello)
        case admitted([RosterEntry], [KnownFolder])
        case refused(reason: String)
        /// The seed's bytes aren't frames of this protocol.
        case malformed
    }

    private let seeds: [String]
    /// This node knows its cluster.
    private(set) var isDone: Bool
    /// The attempt in flight is that of an emptied founder, which has no seeds.
    private(set) var isReturning: Bool = false
    /// Whether each seed is asked once without a pause, because the node serves only after that.
    private(set) var isChecking: Bool = false
    /// The last answer of a seed that belongs to another cluster.
    var foreignRefusal: String?
    private var needsMajority = false
    private var next = 0
    private var nextTry: Instant
    private var connection: ConnectionID?
    private var reader = FrameReader()
    private var nonces = ConnectionNonces(dialler: 0)

    init(seeds: [String], now: Instant) {
        self.seeds = seeds
        isDone = seeds.isEmpty
        nextTry = now
    }

    var deadline: Instant { isDone && !isReturning ? .never : nextTry }

    func isOn(_ connection: ConnectionID) -> Bool { self.connection == connection }

    /// Keeps asking the seeds, from `time` on, until a majority is connected. This is for a node
    /// that was a member before it started. If all nodes have moved, it might otherwise find only a
    /// minority that knows no more addresses than it does.
    mutating func seekMajority(from time: Instant) { (needsMajority, nextTry) = (true, time) }

    /// A peer is connected, so this node is in the cluster.
    mutating func connected(toMajority isMajority: Bool) {
        if isMajority || !needsMajority { finish() }
    }

    mutating func checkSeeds() {
        if !isDone { (isChecking, nextTry) = (true, .zero) }
    }

    mutating func finish() { (isDone, isChecking) = (true, false) }

    mutating func postpone(until time: Instant) { nextTry = time }

    // MARK: One attempt

    /// Begins an attempt, which ends at `deadline` if nothing arrives. Returns the seed's address.
    mutating func dial(_ connection: ConnectionID, until deadline: Instant) -> String {
        self.connection = connection
        reader = FrameReader()
        nextTry = deadline
        defer { next += 1 }
        return seeds[next % seeds.count]
    }

    /// Begins a single attempt at a peer that has refused this node.
    mutating func dialToReturn(_ connection: ConnectionID, until deadline: Instant) {
        (self.connection, nextTry, isReturning) = (connection, deadline, true)
        reader = FrameReader()
    }

    /// The request was sent with this nonce.
    mutating func greeted(nonce: UInt64) {
        nonces = ConnectionNonces(dialler: nonce)
        reader.binding = nonces.answer
    }

    /// The value that ties the proof frame to this connection. It depends on both sides' nonces.
    var proofBinding: FrameBinding { nonces.fromDialler }

    mutating func receive(_ bytes: UnsafeRawBufferPointer, format: some WireFormat) -> Answer {
        var frame: (kind: FrameKind, body: [UInt8])?
        do throws(FrameReader.Bad) {
            try reader.receive(bytes, format: format) { kind, body in
                frame = (kind, Array(body))
                return false
            }
        } catch { return .malformed }
        guard let (kind, body) = frame else { return .incomplete }
        return body.withUnsafeBytes { answer(kind, $0) }
    }

    private mutating func answer(_ kind: FrameKind, _ body: UnsafeRawBufferPointer) -> Answer {
        if kind == .hello, nonces.acceptor == 0, let hello = Hello.decode(body) {
            nonces.acceptor = hello.nonce
            reader.binding = nonces.fromAcceptor
            return .greeted(hello)
        }
        if kind == .roster {
            var fields = ByteReader(body)
            if let entries = try? RosterEntry.readAll(from: &fields), !entries.isEmpty {
                return .admitted(entries, (try? KnownFolder.readAll(from: &fields)) ?? [])
            }
        }
        return .refused(reason: body.printableText)
    }

    /// Ends the attempt. Returns its connection, if there is one.
    mutating func end(retryAt time: Instant) -> ConnectionID? {
        defer { connection = nil }
        if next >= seeds.count { isChecking = false }
        (nextTry, isReturning) = (isChecking ? .zero : time, false)
        return connection
    }
}

extension UnsafeRawBufferPointer {
    /// The beginning of a text from another node. It may end up in a log, so everything but plain
    /// ASCII is replaced by dots.
    var printableText: String {
        String(
            decoding: prefix(512).map { (0x20...0x7E).contains($0) ? $0 : 0x2E }, as: UTF8.self)
    }
}
