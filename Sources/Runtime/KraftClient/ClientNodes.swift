import KraftHTTPClient
import KraftKeyspaces
import KraftLoop

/// The network of a `KraftClient`. It discovers the cluster's nodes from the seed addresses, and
/// keeps a connection (`NodeLink`) to each. The client's `Caller` decides which node to ask and
/// when to retry; this class only delivers. Loop-confined.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class ClientNodes: CallNetwork, @unchecked Sendable {
    private static let discoveryInterval = Nanoseconds.seconds(1)
    /// A node that no answer has named for this long has left, or is named again when it returns.
    private static let absenceLimit = Nanoseconds.seconds(600)

    let requestTimeout: Duration
    private let seeds: [String]
    private let clusterID: String
    private let credentials: ClientCredentials
    private let loop: ClientLoop
    private var addresses: [NodeID: String] = [:]
    /// When an answer has last named each node.
    private var lastNamed: [NodeID: Instant] = [:]
    /// By address.
    private var links: [String: NodeLink] = [:]
    /// The earliest time of the next discovery round.
    private var nextDiscovery = Instant.zero
    private(set) var errorBlockingCalls: KraftError?
    /// The latest failure of a discovery request.
    private(set) var lastFailure = KraftError(.unavailable, "no node can be reached")

    init(
        seeds: [String], clusterID: String, credentials: ClientCredentials = ClientCredentials(),
        requestTimeout: Duration, loop: ClientLoop
    ) {
        (self.seeds, self.clusterID, self.credentials) = (seeds, clusterID, credentials)
        (self.requestTimeout, self.loop) = (requestTimeout, loop)
    }

    deinit { for link in links.values { link.end() } }

    func close() {
        errorBlockingCalls = .clientIsClosed
        for link in links.values { link.end() }
        links = [:]
    }

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool { loop.loop.execute(job) }

    var now: Instant { Instant(nanoseconds: EventLoop.clock) }

    func after(_ pause: Duration, _ then: @escaping () -> Void) {
        loop.delays.add(pause.wholeMilliseconds, then: then)
    }

    // MARK: Finding nodes

    /// The nodes that are known now. Reading this also starts a discovery round if one is due.
    var nodes: [NodeID] {
        discover()
        return addresses.keys.sorted()
    }

    /// Asks the seeds and all known nodes for the cluster's addresses, at most once per
    /// `discoveryInterval`.
    private func discover() {
        guard errorBlockingCalls == nil, nextDiscovery <= now else { return }
        nextDiscovery = now + ClientNodes.discoveryInterval
        let request = KeyspaceRequest(nil, .nodes, timeout: max(.seconds(1), requestTimeout / 2))
        for address in Set(seeds).union(addresses.values).sorted() {
            link(to: address).ask(request) { [weak self] in self?.learn($0.content) }
        }
    }

    private func learn(_ answer: KeyspaceAnswer) {
        switch answer {
        case .failed(let code, let message, _):
            let isRefusal = [.unauthenticated, .forbidden].contains(KraftError.Code(rawValue: code))
            lastFailure = KraftError(isRefusal ? .init(rawValue: code) : .unavailable, message)
        case .done(let bytes):
            // Keep the nodes that this answer omits for a while: they may only be down.
            for node in ByteReader.value([ClientAddress].self, of: bytes, as: .reply) ?? [] {
                addresses[NodeID(node.node)] = node.address
                lastNamed[NodeID(node.node)] = now
            }
            forgetAbsentNodes()
        }
    }

    /// Absence counts from the latest answer that has named any node, so some node always stays.
    private func forgetAbsentNodes() {
        guard let latest = lastNamed.values.max() else { return }
        for (node, time) in lastNamed where latest - time >= ClientNodes.absenceLimit {
            lastNamed[node] = nil
            guard let address = addresses.removeValue(forKey: node),
                !seeds.contains(address), !addresses.values.contains(address)
            else { continue }
            links.removeValue(forKey: address)?.end()
        }
    }

    // MARK: Asking

    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        guard errorBlockingCalls == nil, let address = addresses[node] else {
            return then(NodeAnswer(KraftError(.notFound, "node \(node) can't be reached")))
        }
        link(to: address).ask(request, then: then)
    }

    private func link(to address: String) -> NodeLink {
        if let known = links[address] { return known }
        let link = NodeLink(address, clusterID: clusterID, credentials, loop)
        links[address] = link
        return link
    }
}
