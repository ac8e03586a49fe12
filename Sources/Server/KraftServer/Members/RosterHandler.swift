import KraftMultiRaft

/// Adds nodes to the cluster and removes them.
struct RosterHandler: Sendable {
    let manager: KraftMultiRaft
    let book: AddressBook

    let relay: Relay

    /// Makes a request to this node's own HTTP interface, which asks other nodes if it can't
    /// answer.
    typealias Ask =
        @Sendable (
            _ method: String, _ path: String, _ body: JSON?, _ deadline: ContinuousClock.Instant
        ) async throws(HTTPFault) -> HTTPAnswer

    func join(_ body: NodeBody) async throws(HTTPFault) -> HTTPAnswer {
        guard let address = body.address else { throw .badRequest("addr: missing") }
        try await checkMembership()
        do throws(KraftError) {
            try await manager.join(body.node, address: address)
        } catch {
            throw await book.fault(error)
        }
        return .json([
            "id": .node(body.node), "addr": .string(address),
            "http": body.http.map(JSON.string) ?? .null, "status": "joined",
        ])
    }

    /// Removes a node from its groups, then from the cluster.
    ///
    /// - `isForwarded`: another node received the request, and will remove this one from the
    ///   cluster afterwards.
    func leave(
        _ node: NodeID, isForwarded: Bool, deadline: ContinuousClock.Instant, ask: @escaping Ask
    ) async throws(HTTPFault) -> HTTPAnswer {
        let left = HTTPAnswer.json(["id": .node(node), "status": "left"])
        let status = await manager.status()
        if node == manager.node {
            if status.hasLeft { return left }
            try await Departure(node: node, manager: manager, ask: ask)
                .run(until: deadline)
            if isForwarded { return left }
            // The other nodes must learn that this one leaves. Afterwards they ignore it.
            guard status.peers.isEmpty || status.peers.contains(where: \.isConnected) else {
                throw HTTPFault(.unavailable, "no other node is connected that could be told")
            }
        } else {
            try await checkMembership()
            guard let peer = status.peers.first(where: { $0.node == node }) else {
                throw .notFound("node_id: node \(node) is not a member")
            }
            if peer.hasLeft { return left }
            if try await !leavesByItself(peer, deadline: deadline) {
                try await Departure(node: node, manager: manager, ask: ask)
                    .run(until: deadline)
            }
        }
        do throws(KraftError) {
            try await manager.leave(node)
        } catch {
            // There were two requests for the same node at once.
            guard error.code != .notFound else { return left }
            throw await book.fault(error)
        }
        return left
    }

    /// A node that has left the cluster has outdated information about the others.
    private func checkMembership() async throws(HTTPFault) {
        if await manager.status().hasLeft {
            throw HTTPFault(.unavailable, "this node has left the cluster; ask another one")
        }
    }

    /// Makes a live node leave its groups by itself, because it knows all of them. Returns false if
    /// it can't be asked.
    private func leavesByItself(
        _ peer: PeerStatus, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> Bool {
        guard peer.isAlive, NodeInfo(peer.info).http != nil else { return false }
        let request = ServerRequest(
            method: "POST", path: "/v1/cluster/leave", parameters: QueryParameters(),
            body: Array(JSON.object([.init(name: "node_id", value: .node(peer.node))]).text.utf8))
        var fault = HTTPFault(.unavailable, "node \(peer.node) can't be asked")
        fault.elsewhere = .node(peer.node)
        let answer: HTTPAnswer
        do throws(HTTPFault) {
            answer = try await relay.pass(
                request, group: nil, instead: fault, deadline: deadline)
        } catch {
            // The node became unreachable in the meantime. What it has begun can be seen in the
            // groups.
            guard error.status != 429 else { throw error }
            return false
        }
        guard answer.status == 200 else { throw HTTPFault(passedOn: answer) }
        return true
    }
}
