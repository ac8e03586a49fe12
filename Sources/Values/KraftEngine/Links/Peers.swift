import RaftCore

/// The other nodes that this one knows, and the connections to them.
///
/// A node has the same place here and in the `Roster`. Places are never reused.
struct Peers: ~Copyable {
    /// What a connection is for.
    enum Use: Hashable {
        case messages(place: Int)
        case snapshots(place: Int)
    }

    private var all = Slab<Peer>()
    private var blocks = BlockPool()
    private let wire: any WireFormat
    /// Outbound connections have even numbers.
    private var lastConnection: UInt64 = 0

    init(wire: any WireFormat) { self.wire = wire }

    mutating func add(_ peer: Peer) { all.append(peer) }

    var indices: Range<Int> { all.indices }

    subscript(place: Int) -> Peer {
        @inline(__always)
        unsafeAddress { UnsafePointer(all.pointer(to: place)) }
        @inline(__always)
        unsafeMutableAddress { all.pointer(to: place) }
    }

    mutating func nextConnection() -> ConnectionID {
        lastConnection += 2
        return ConnectionID(rawValue: lastConnection)
    }

    // MARK: Finding

    func place(of node: NodeID) -> Int? {
        for place in all.indices where all[place].node == node { return place }
        return nil
    }

    /// The place of a node that is connected.
    func readyPlace(of node: NodeID) -> Int? {
        for place in all.indices where all[place].node == node {
            return all[place].isReady ? place : nil
        }
        return nil
    }

    /// The place of a node, if the connection on which it asked something is still up.
    func readyPlace(of node: NodeID, on connection: ConnectionID) -> Int? {
        guard let place = readyPlace(of: node), all[place].connection == connection else {
            return nil
        }
        return place
    }

    func isReady(_ node: NodeID) -> Bool { readyPlace(of: node) != nil }

    func isAlive(_ node: NodeID) -> Bool {
        place(of: node).map { all[$0].liveness.isAlive } ?? false
    }

    /// Until when a node has promised not to vote against leaders on this one.
    func supportedUntil(_ node: NodeID) -> Instant {
        place(of: node).map { all[$0].liveness.supportedUntil } ?? .zero
    }

    func use(of connection: ConnectionID) -> Use? {
        for place in all.indices {
            if all[place].link.isOpen(on: connection) { return .messages(place: place) }
            if all[place].bulk.isOpen(on: connection) { return .snapshots(place: place) }
        }
        return nil
    }

    // MARK: Handshakes

    mutating func greet(_ place: Int, _ hello: Hello, now: Instant) {
        all[place].link.greet(hello, &blocks, format: wire, now: now)
    }

    mutating func prove(_ place: Int, _ answer: Hello, now: Instant) {
        all[place].link.prove(answer, &blocks, format: wire, now: now)
    }

    mutating func greetBulk(_ place: Int, _ hello: Hello, now: Instant) {
        all[place].bulk.greet(hello, &blocks, format: wire, now: now)
    }

    mutating func proveBulk(_ place: Int, _ answer: Hello, now: Instant) {
        all[place].bulk.prove(answer, &blocks, format: wire, now: now)
    }

    // MARK: Sending

    /// Reserves space for one message to a peer in this turn's frames. The caller fills it at once.
    @inline(__always)
    mutating func reserve(_ count: Int, to place: Int) -> UnsafeMutableRawPointer {
        all[place].link.reserve(count, &blocks, format: wire)
    }

    mutating func reserveBulk(_ count: Int, to place: Int) -> UnsafeMutableRawPointer {
        all[place].bulk.reserve(count, &blocks, format: wire)
    }

    /// Ends the turn's frames to a peer. Returns them as one block; nil if there are none.
    mutating func flush(_ place: Int) -> Block? {
        all[place].link.isWriting ? all[place].link.flush(format: wire) : nil
    }

    mutating func flushBulk(_ place: Int) -> Block? {
        all[place].bulk.isWriting ? all[place].bulk.flush(format: wire) : nil
    }

    /// The driver has sent the oldest block of a connection. False if none was queued.
    mutating func sent(_ place: Int, now: Instant) -> Bool {
        all[place].link.sent(&blocks, now: now)
    }

    mutating func sentBulk(_ place: Int, now: Instant) -> Bool {
        all[place].bulk.sent(&blocks, now: now)
    }
}
