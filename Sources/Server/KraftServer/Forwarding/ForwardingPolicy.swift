import KraftMultiRaft

/// Decides which nodes a request is forwarded to, and what the outcome means. `Relay` does the IO.
enum ForwardingPolicy {
    /// The outcome of one attempt.
    enum Delivery: Sendable, Equatable {
        case answered(HTTPAnswer)
        /// The other node has certainly not seen the request.
        case notSent(reason: String)
        /// The request was sent, but no complete answer arrived. It may have taken effect.
        case broken(reason: String)
    }

    /// The nodes to ask, the most likely first: `hint`, then the nodes that report having groups.
    /// Nodes that aren't alive are asked only if no others are left.
    static func candidates(_ peers: [PeerStatus], hint: NodeID?) -> [NodeID] {
        let known = peers.filter { !$0.hasLeft && NodeInfo($0.info).http != nil }
        let alive = known.filter(\.isAlive)
        let usable = alive.isEmpty ? known : alive
        func rank(_ peer: PeerStatus) -> Int {
            if peer.node == hint { return 0 }
            return peer.groups > 0 ? 1 : 2
        }
        return usable.sorted { (rank($0), $0.node) < (rank($1), $1.node) }
            .map(\.node)
    }

    /// The living nodes that can be asked.
    static func everybody(_ peers: [PeerStatus]) -> [NodeID] {
        peers.filter { $0.isAlive && !$0.hasLeft && NodeInfo($0.info).http != nil }.map(\.node)
    }

    /// Whether there is a live node that can be asked.
    static func canPass(to peers: [PeerStatus]) -> Bool { !everybody(peers).isEmpty }

    /// Asks one candidate after the other until one can serve the request.
    ///
    /// - Throws: `fault`, this node's own error, if no candidate can serve the request either;
    ///   `unavailable` if some couldn't be asked; `outcome_unknown` if a candidate may have
    ///   executed a write without confirming it. In that last case, a read goes to the next
    ///   candidate instead.
    static func pass(
        _ request: ServerRequest, on candidates: [NodeID], instead fault: HTTPFault,
        deadline: ContinuousClock.Instant,
        deliver: (NodeID, Duration) async -> Delivery
    ) async throws(HTTPFault) -> (node: NodeID, answer: HTTPAnswer) {
        var failure: String?
        for candidate in candidates {
            let remaining = deadline - .now
            guard remaining > .zero else {
                failure = failure ?? "the time has run out"
                break
            }
            switch await deliver(candidate, remaining) {
            case .answered(let answer):
                // With this header, the candidate has done nothing and can't serve the request.
                if answer.header(ServerRequest.forwardHeader) == nil {
                    return (candidate, answer)
                }
            case .notSent(let reason):
                failure = "node \(candidate) can't be reached: \(reason)"
            case .broken(let reason):
                guard request.isRead else {
                    throw HTTPFault(
                        .outcomeUnknown,
                        "the request was passed on to node \(candidate), whose answer is "
                            + "missing: \(reason)")
                }
                failure = "node \(candidate) didn't answer: \(reason)"
            }
        }
        var fault = fault
        if let failure {
            let group = fault.group
            fault = HTTPFault(.unavailable, "\(fault.message); \(failure)")
            fault.group = group
        }
        fault.forwardTarget = nil
        throw fault
    }
}
