import KraftKeyspaces
import KraftLoop
import Synchronization

/// The nodes of a cluster, as far as a client knows them, and its connections to them.
final class ClientNodes: KeyspaceTransport {
    private struct State {
        var addresses: [NodeID: String] = [:]
        /// By address.
        var links: [String: NodeLink] = [:]
        /// When nodes may be asked for the addresses of all again.
        var nextLook = ContinuousClock.now
        var obstacle = KraftError(.unavailable, "no node can be reached")
        var isClosed = false
    }

    private static let lookInterval: Duration = .seconds(1)

    let requestTimeout: Duration
    private let seeds: [String]
    private let clusterID: String
    private let loop: ClientLoop
    private let state = Mutex(State())

    init(seeds: [String], clusterID: String, requestTimeout: Duration, loop: ClientLoop) {
        (self.seeds, self.clusterID) = (seeds, clusterID)
        (self.requestTimeout, self.loop) = (requestTimeout, loop)
    }

    deinit { close() }

    var end: KraftError? {
        state.withLock { $0.isClosed } ? KraftError(.unavailable, "the client is closed") : nil
    }

    /// Why no node could be reached when nodes were last looked for.
    var obstacle: KraftError { state.withLock { $0.obstacle } }

    func close() {
        let links = state.withLock { state in
            state.isClosed = true
            defer { state.links = [:] }
            return Array(state.links.values)
        }
        for link in links { link.end() }
    }

    // MARK: Finding nodes

    func nodes() async -> [NodeID] {
        await look()
        return state.withLock { $0.addresses.keys.sorted() }
    }

    /// Asks all known nodes for the addresses of all. The first answer is enough.
    private func look() async {
        let places = state.withLock { state -> [String] in
            guard !state.isClosed, state.nextLook <= .now else { return [] }
            state.nextLook = .now + ClientNodes.lookInterval
            return Set(seeds).union(state.addresses.values).sorted()
        }
        await withTaskGroup(of: Bool.self) { tasks in
            for place in places { tasks.addTask { await self.learn(from: place) } }
            for await hasLearned in tasks where hasLearned { return tasks.cancelAll() }
        }
    }

    private func learn(from address: String) async -> Bool {
        do throws(KraftError) {
            let request = KeyspaceRequest(nil, .nodes, timeout: .seconds(1))
            guard case .done(let bytes) = try await link(to: address).ask(request).content,
                let found = ByteReader.value([ClientAddress].self, of: bytes, as: .reply),
                !found.isEmpty
            else { return false }
            state.withLock { state in
                // Those that aren't named now may only be down.
                for node in found { state.addresses[NodeID(node.node)] = node.address }
            }
            return true
        } catch {
            // Another node was faster if this task is cancelled.
            if !Task.isCancelled {
                state.withLock { $0.obstacle = KraftError(.unavailable, error.message) }
            }
            return false
        }
    }

    // MARK: Asking

    func ask(
        _ node: NodeID, _ request: KeyspaceRequest
    ) async throws(KraftError) -> NodeAnswer {
        guard let address = state.withLock({ $0.addresses[node] }) else {
            throw KraftError(.notFound, "the address of node \(node) isn't known")
        }
        return try await link(to: address).ask(request)
    }

    private func link(to address: String) throws(KraftError) -> NodeLink {
        let link = state.withLock { state -> NodeLink? in
            if let known = state.links[address] { return known }
            guard !state.isClosed else { return nil }
            let link = NodeLink(address, clusterID: clusterID, loop)
            state.links[address] = link
            return link
        }
        guard let link else { throw KraftError(.unavailable, "the client is closed") }
        return link
    }
}
