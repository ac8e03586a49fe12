import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// `TestNode`s with byte streams between them. There are no delays, and time moves only when nothing
/// else does. A test can cut nodes off, change their bytes, and be one end of a connection itself.
final class TestNet {
    struct Link {
        struct End {
            /// A position in `nodes`, or nil for the test itself.
            var node: Int?
            var id: ConnectionID
            var isOpen = true
        }
        /// The end that dialled comes first.
        var ends: [End]
        var isOpen: Bool { ends[0].isOpen && ends[1].isOpen }
    }

    private enum Packet {
        case accepted(link: Int)
        case connected(link: Int)
        case bytes(link: Int, to: Int, [UInt8])
        case sent(link: Int, from: Int, count: Int)
        case closed(link: Int, end: Int)
        case refused(node: Int, ConnectionID)
    }

    private(set) var nodes: [TestNode] = []
    private(set) var links: [Link] = []
    private(set) var now: Instant { didSet { for node in nodes { node.now = now } } }
    /// Requests that have succeeded, on any node.
    private(set) var completed: Set<RequestToken> = []
    /// What the frame that `tamper` sees first is bound to.
    private(set) var binding = FrameBinding.opening
    /// The folders of stopped nodes, by name.
    var folders: [NodeID: LogMemory] = [:]
    /// Nobody listens at these addresses, and nobody refuses a connection to them.
    var silentAddresses: Set<String> = []
    /// When a node closes a connection, the bytes in flight on it are lost.
    var resetsOnClose = false
    /// Sees the bytes that one node sends another, and may change them.
    var tamper: ((_ from: NodeID, _ to: NodeID, _ bytes: inout [UInt8]) -> Void)?
    /// Whether bytes are lost while their connection stays open.
    var isCut: ((_ from: NodeID, _ to: NodeID) -> Bool)?
    /// Whether the test answers a node's call in place of the other node.
    var isToAnswer: ((_ from: NodeID, _ to: NodeID) -> Bool)?
    var onCompletion: ((Completion) -> Void)?
    var onNotice: ((Notice, _ place: Int) throws -> Void)?

    /// For each node, the links of its connections.
    private var connections: [[ConnectionID: (link: Int, end: Int)]] = []
    private var packets: [Packet] = []
    private var nextPacket = 0
    private var dice: SeededRandom?
    private var isolated: Set<NodeID> = []
    private var nextInbound: UInt64 = 1
    /// Tests choose smaller tokens by hand.
    private var lastToken: RequestToken = 1_000

    /// With a `seed`, the network and the disks take turns at random. Without, packets come first.
    init(seed: UInt64? = nil, now: Instant = .zero + .seconds(1)) {
        dice = seed.map { SeededRandom(seed: $0) }
        self.now = now
    }

    /// Adds a node, or replaces the node at `place`.
    func add(_ node: TestNode, at place: Int? = nil) {
        if let place, place < nodes.count {
            (nodes[place], connections[place]) = (node, [:])
        } else {
            nodes.append(node)
            connections.append([:])
        }
    }

    func token() -> RequestToken {
        lastToken += 1
        return lastToken
    }

    // MARK: Time

    /// Ends each node's turn, and lets everything happen that happens within `span`.
    func run(for span: Nanoseconds) {
        recordingErrors {
            for place in nodes.indices { try turn(place) { try $0.endTurn() } }
            try run(until: now + span)
        }
    }

    /// Runs until `condition` holds. Returns false if it doesn't within `span`.
    func run(atMost span: Nanoseconds, until condition: () -> Bool) -> Bool {
        let end = now + span
        while now < end {
            if condition() { return true }
            guard recordingErrors({ try run(until: now + .milliseconds(20)) }) else { return false }
        }
        return condition()
    }

    /// Fails the test if `body` throws. Returns whether it succeeded.
    @discardableResult
    func recordingErrors(_ body: () throws -> Void) -> Bool {
        do { try body() } catch {
            Issue.record(error)
            return false
        }
        return true
    }

    func run(until end: Instant) throws {
        var rounds = 0
        while true {
            try settle()
            let wakeUp = nodes.reduce(Instant.never) { min($0, $1.nextWakeUp) }
            guard wakeUp <= end else { break }
            rounds = wakeUp > now ? 0 : rounds + 1
            guard rounds < 10_000 else { throw LifeFinding("time stands still") }
            now = max(now, wakeUp)
            for place in nodes.indices where nodes[place].nextWakeUp <= now {
                try turn(place) { try $0.step(.tick) }
            }
        }
        now = max(now, end)
    }

    /// Runs until nothing is under way.
    func settle() throws {
        var count = 0
        while try doSomething() {
            count += 1
            guard count < 100_000 else {
                let log = nodes.map { "\($0.engine.logStatus), \($0.engine.reclaim.stage)" }
                throw LifeFinding("it never comes to rest: \(log)")
            }
        }
    }

    /// Lets so many things happen that are under way.
    func advance(_ count: Int) throws {
        for _ in 0..<count where try !doSomething() { return }
    }

    private func doSomething() throws -> Bool {
        let steps = nodes.reduce(0) { $0 + $1.steps.count }
        // The network is quicker than the disks.
        if nextPacket < packets.count, steps == 0 || dice?.below(4) != 0 {
            let packet = packets[nextPacket]
            nextPacket += 1
            if nextPacket == packets.count {
                packets.removeAll(keepingCapacity: true)
                nextPacket = 0
            }
            try deliver(packet)
            return true
        }
        guard steps > 0 else { return false }
        var (place, choice) = (0, dice?.below(steps) ?? 0)
        while choice >= nodes[place].steps.count {
            choice -= nodes[place].steps.count
            place += 1
        }
        try turn(place) { try $0.perform(choice) }
        return true
    }

    // MARK: Connections

    /// Cuts the nodes with these names off from the others, but not from each other.
    func isolate(_ names: Set<NodeID>) {
        isolated = names
        for link in links.indices where links[link].isOpen {
            guard let a = links[link].ends[0].node, let b = links[link].ends[1].node else {
                continue
            }
            if !reaches(nodes[a], nodes[b]) { close(link) }
        }
    }

    private func reaches(_ a: TestNode, _ b: TestNode) -> Bool {
        isolated.contains(a.name) == isolated.contains(b.name)
    }

    /// Both ends lose a connection.
    func close(_ link: Int) {
        for end in 0...1 {
            links[link].ends[end].isOpen = false
            packets.append(.closed(link: link, end: end))
        }
    }

    /// Closes all connections of a node.
    func disconnect(_ place: Int) {
        for link in links.indices where links[link].isOpen {
            if links[link].ends.contains(where: { $0.node == place }) { close(link) }
        }
    }

    /// The open link between two nodes.
    func link(_ a: Int, _ b: Int) -> Int? {
        links.lastIndex { $0.isOpen && Set($0.ends.map(\.node)) == [a, b] }
    }

    /// Opens a link from the test to a node.
    func connect(to place: Int) -> Int { addLink(nil, ConnectionID(rawValue: 0), place) }

    /// Sends bytes from the test's end of a link.
    func send(_ bytes: [UInt8], on link: Int) {
        packets.append(.bytes(link: link, to: links[link].ends[1].node == nil ? 0 : 1, bytes))
    }

    private func addLink(_ from: Int?, _ id: ConnectionID, _ to: Int?) -> Int {
        let (link, inbound) = (links.count, ConnectionID(rawValue: nextInbound))
        nextInbound += 2
        links.append(Link(ends: [.init(node: from, id: id), .init(node: to, id: inbound)]))
        if let from { connections[from][id] = (link, 0) }
        if let to { connections[to][inbound] = (link, 1) }
        packets += [.accepted(link: link), .connected(link: link)]
        return link
    }

    private func dial(_ address: String, _ id: ConnectionID, from place: Int) {
        let target = nodes.firstIndex {
            $0.isRunning && $0.address == address && reaches(nodes[place], $0)
        }
        if let target {
            let isAnswered = isToAnswer?(nodes[place].id, nodes[target].id) == true
            _ = addLink(place, id, isAnswered ? nil : target)
        } else if !silentAddresses.contains(address) {
            packets.append(.refused(node: place, id))
        }
    }

    // MARK: Packets

    private func deliver(_ packet: Packet) throws {
        switch packet {
        case .accepted(let link): try step(link, 1) { .accepted($0) }
        case .connected(let link): try step(link, 0) { .connected($0) }
        case .bytes(let link, let end, var bytes):
            let ends = links[link].ends
            if ends[end].isOpen, let from = ends[1 - end].node, let to = ends[end].node {
                if isCut?(nodes[from].id, nodes[to].id) == true { return }
                if let tamper {
                    binding = nodes[to].engine.binding(on: ends[end].id)
                    tamper(nodes[from].id, nodes[to].id, &bytes)
                }
            }
            try bytes.withUnsafeBytes { bytes in try step(link, end) { .received($0, bytes) } }
        case .sent(let link, let end, let count):
            try step(link, end) { .sent($0, byteCount: count) }
        case .closed(let link, let end):
            links[link].ends[end].isOpen = false
            guard let place = links[link].ends[end].node else { return }
            try turn(place) { try $0.step(.closed(links[link].ends[end].id)) }
        case .refused(let place, let id): try turn(place) { try $0.step(.closed(id)) }
        }
    }

    private func step(_ link: Int, _ end: Int, _ event: (ConnectionID) -> Event) throws {
        let end = links[link].ends[end]
        guard end.isOpen, let place = end.node else { return }
        try turn(place) { try $0.step(event(end.id)) }
    }

    /// Calls `body` with a node if it is running, and takes what its turns have for other nodes.
    func turn(_ place: Int, _ body: (TestNode) throws -> Void) throws {
        guard nodes[place].isRunning else { return }
        try body(nodes[place])
        var outgoing = TestNode.Outgoing()
        swap(&outgoing, &nodes[place].outgoing)
        for (id, address) in outgoing.connects { dial(address, id, from: place) }
        for (id, bytes) in outgoing.sends {
            guard let (link, end) = connections[place][id], links[link].isOpen else { continue }
            packets.append(.bytes(link: link, to: 1 - end, bytes))
            packets.append(.sent(link: link, from: end, count: bytes.count))
        }
        for id in outgoing.closes {
            guard let (link, end) = connections[place][id], links[link].isOpen else { continue }
            links[link].ends[end].isOpen = false
            if resetsOnClose { links[link].ends[1 - end].isOpen = false }
            packets.append(.closed(link: link, end: 1 - end))
        }
        for completion in outgoing.completions {
            if case .done = completion.outcome { completed.insert(completion.token) }
            onCompletion?(completion)
        }
        for notice in outgoing.notices { try onNotice?(notice, place) }
    }
}

extension Engine {
    /// What the next frame that comes on a connection is bound to.
    fileprivate func binding(on connection: ConnectionID) -> FrameBinding {
        if let binding = links.handshakes.expectedBinding(on: connection) { return binding }
        return switch links.peers.use(of: connection) {
        case .messages(let place): links.peers[place].link.expectedBinding
        case .snapshots(let place): links.peers[place].bulk.expectedBinding
        case nil: .opening
        }
    }
}
