import RaftCore

/// The engine's table of the other nodes, and the connections to them. It finds a `Peer` by node id
/// or connection, and lends one pool of send buffers to all connections. Each peer has a connection
/// for messages, and a "bulk" connection for snapshot data.
///
/// A node has the same index here and in the `Roster`, which holds its address and membership.
struct Peers: ~Copyable {
    /// What a connection is for, and the index of its peer.
    enum Use: Hashable {
        case messages(index: Int)
        case snapshots(index: Int)
    }

    private var all = Slab<Peer>()
    private var blocks = BlockPool()
    private let wire: any WireFormat
    /// Outbound connections have even numbers.
    private var lastConnection: UInt64 = 0

    init(wire: any WireFormat) { self.wire = wire }

    mutating func add(_ peer: Peer) { all.append(peer) }
    mutating func remove(at index: Int) { all.remove(at: index) }

    var indices: Range<Int> { all.indices }

    subscript(index: Int) -> Peer {
        @inline(__always)
        unsafeAddress { UnsafePointer(all.pointer(to: index)) }
        @inline(__always)
        unsafeMutableAddress { all.pointer(to: index) }
    }

    mutating func nextConnection() -> ConnectionID {
        lastConnection += 2
        return ConnectionID(rawValue: lastConnection)
    }

    // MARK: Finding

    func position(of node: NodeID) -> Int? {
        for index in all.indices where all[index].node == node { return index }
        return nil
    }

    /// The index of a node that is connected.
    func readyPosition(of node: NodeID) -> Int? {
        for index in all.indices where all[index].node == node {
            return all[index].isReady ? index : nil
        }
        return nil
    }

    /// The index of a node, if the connection on which it asked something is still up.
    func readyPosition(of node: NodeID, on connection: ConnectionID) -> Int? {
        guard let index = readyPosition(of: node), all[index].connection == connection else {
            return nil
        }
        return index
    }

    func isReady(_ node: NodeID) -> Bool { readyPosition(of: node) != nil }

    func isAlive(_ node: NodeID) -> Bool {
        position(of: node).map { all[$0].liveness.isAlive } ?? false
    }

    /// Until when a node has promised not to vote against leaders on this one.
    func supportedUntil(_ node: NodeID) -> Instant {
        position(of: node).map { all[$0].liveness.supportedUntil } ?? .zero
    }

    func use(of connection: ConnectionID) -> Use? {
        for index in all.indices {
            if all[index].link.isOpen(on: connection) { return .messages(index: index) }
            if all[index].bulk.isOpen(on: connection) { return .snapshots(index: index) }
        }
        return nil
    }

    // MARK: Handshakes

    /// Sends this node's hello on a connection that it has dialled.
    mutating func greet(_ index: Int, _ hello: Hello, now: Instant) {
        all[index].link.greet(hello, &blocks, format: wire, now: now)
    }

    /// Confirms the peer's answer to that hello, which completes the handshake.
    mutating func prove(_ index: Int, _ answer: Hello, now: Instant) {
        all[index].link.prove(answer, &blocks, format: wire, now: now)
    }

    mutating func greetBulk(_ index: Int, _ hello: Hello, now: Instant) {
        all[index].bulk.greet(hello, &blocks, format: wire, now: now)
    }

    mutating func proveBulk(_ index: Int, _ answer: Hello, now: Instant) {
        all[index].bulk.prove(answer, &blocks, format: wire, now: now)
    }

    // MARK: Sending

    /// Reserves space for one message to a peer in this turn's frames. The caller fills it at once.
    @inline(__always)
    mutating func reserve(_ count: Int, to index: Int) -> UnsafeMutableRawPointer {
        all[index].link.reserve(count, &blocks, format: wire)
    }

    mutating func reserveBulk(_ count: Int, to index: Int) -> UnsafeMutableRawPointer {
        all[index].bulk.reserve(count, &blocks, format: wire)
    }

    /// Ends the turn's frames to a peer. Returns them as one block; nil if there are none.
    mutating func flush(_ index: Int) -> Block? {
        all[index].link.isWriting ? all[index].link.flush(format: wire) : nil
    }

    mutating func flushBulk(_ index: Int) -> Block? {
        all[index].bulk.isWriting ? all[index].bulk.flush(format: wire) : nil
    }

    /// The driver has sent the oldest block of a connection. False if none was queued.
    mutating func sent(_ index: Int, now: Instant) -> Bool {
        all[index].link.sent(&blocks, now: now)
    }

    mutating func sentBulk(_ index: Int, now: Instant) -> Bool {
        all[index].bulk.sent(&blocks, now: now)
    }
}
