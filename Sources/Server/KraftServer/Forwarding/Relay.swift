import KraftMultiRaft
import Synchronization

/// Forwards requests to other nodes, over the existing connections between peers, so that a client
/// needn't know which nodes hold a group.
///
/// Tasks call the relay. `ForwardingPolicy` chooses the nodes and interprets their answers, and
/// `PeerRequests` sends the bytes on the node's event loop.
final class Relay: Sendable {
    /// The limit of forwarded requests in flight. Beyond it requests are `overloaded`.
    static let underWayLimit = 1_024
    /// The most entries in `holders`. At the limit, they are all forgotten.
    private static let holderLimit: Int = 4_096

    private let manager: KraftMultiRaft
    private let state = Mutex(State())

    private struct State {
        var port: HTTPPort?
        var underWay = 0
        /// The node that last answered for each group. Only for groups in the routing.
        var holders: [GroupName: NodeID] = [:]
    }

    init(manager: KraftMultiRaft) { self.manager = manager }

    var port: HTTPPort? { state.withLock { $0.port } }

    /// Sets the port through which other nodes are asked; nil when the server stops.
    func attach(_ port: HTTPPort?) { state.withLock { $0.port = port } }

    /// Forwards a request that this node would answer with `fault`.
    ///
    /// - `group`: the group that the request is about, if it is in the routing.
    func pass(
        _ request: ServerRequest, group: GroupName?, instead fault: HTTPFault,
        deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard reserve(1) else {
            throw HTTPFault(
                .overloaded,
                "too many forwarded requests are in flight: the limit is \(Relay.underWayLimit)")
        }
        defer { release(1) }
        let hint = group.flatMap { group in
            manager.keyspaces.leader(of: group) ?? state.withLock { $0.holders[group] }
        }
        var candidates = ForwardingPolicy.candidates(await manager.peers(), hint: hint)
        if case .node(let node)? = fault.forwardTarget {
            candidates = candidates.filter { $0 == node }
        }
        var (target, hasFailed): (NodeID?, Bool) = (candidates.first, true)
        defer {
            manager.withDriver { [target, hasFailed] in
                $0.countForward(to: target, hasFailed: hasFailed)
            }
        }
        let (node, answer) = try await ForwardingPolicy.pass(
            request, on: candidates, instead: fault, deadline: deadline,
            deliver: { await deliver(request, to: $0, within: $1) })
        (target, hasFailed) = (node, answer.status >= 500)
        if let group {
            state.withLock { state in
                if state.holders.count >= Relay.holderLimit { state.holders = [:] }
                state.holders[group] = node
            }
        }
        return answer
    }

    /// Asks each other live node for its local answer. Returns the answers that arrive within a
    /// second.
    func askOthers(
        _ path: String, _ parameters: QueryParameters = QueryParameters(), timeout: Duration
    ) async -> [HTTPAnswer] {
        let request = ServerRequest(method: "GET", path: path, parameters: parameters)
        let timeLimit = min(timeout / 2, manager.extended(.seconds(1)))
        let nodes = ForwardingPolicy.everybody(await manager.peers())
        guard reserve(nodes.count) else { return [] }
        defer { release(nodes.count) }
        return await withTaskGroup(of: HTTPAnswer?.self) { tasks in
            for node in nodes {
                tasks.addTask {
                    guard
                        case .answered(let answer) = await self.deliver(
                            request, to: node, within: timeLimit), answer.status == 200
                    else { return nil }
                    return answer
                }
            }
            return await tasks.reduce(into: []) { answers, answer in
                if let answer { answers.append(answer) }
            }
        }
    }

    private func reserve(_ count: Int) -> Bool {
        state.withLock { state in
            guard state.underWay + count <= Relay.underWayLimit else { return false }
            state.underWay += count
            return true
        }
    }

    private func release(_ count: Int) { state.withLock { $0.underWay -= count } }

    private func deliver(
        _ request: ServerRequest, to node: NodeID, within timeout: Duration
    ) async -> ForwardingPolicy.Delivery {
        guard let port else {
            return .notSent(reason: "this node is shutting down")
        }
        guard let bytes = request.bytes(timeout: timeout, from: manager.node) else {
            return .notSent(reason: "the request can't be forwarded")
        }
        // The other node answers by the deadline. Allow some more time for the response to arrive.
        let timeLimit = timeout + manager.extended(.milliseconds(200))
        return await withCheckedContinuation { continuation in
            let isAccepted = port.loop.execute {
                port.peers.ask(node, bytes, timeout: timeLimit) {
                    continuation.resume(returning: $0)
                }
            }
            if !isAccepted {
                continuation.resume(returning: .notSent(reason: "this node has shut down"))
            }
        }
    }
}
