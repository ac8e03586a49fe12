import KraftCalls

/// The network of a client program outside a `SimulatedCluster`. The production `Caller`, which
/// routes and retries calls, sends its requests through it.
///
/// It hands each request to the node's process after a random delay, and may lose the connection.
/// It outlives the nodes' processes.
///
/// `@unchecked Sendable`: a simulation has one thread.
package final class SimulatedClient: CallNetwork, @unchecked Sendable {
    package typealias Reply = (NodeAnswer) -> Void

    /// How long after a request's own deadline the answer may still arrive.
    private static let grace = Duration.milliseconds(200)

    package let requestTimeout = Duration.seconds(5)
    package var errorBlockingCalls: KraftError?
    /// Of 1,000 requests, how many lose their connection. The node may still execute them.
    package var lossPermille = 0
    /// A test's hook between the client and the nodes. It may reply itself, or forward the request
    /// with `send`.
    package var intercept:
        (NodeID, KeyspaceRequest, _ send: (@escaping Reply) -> Void, _ reply: @escaping Reply) ->
            Void =
            { _, _, send, reply in send(reply) }
    private weak var cluster: SimulatedCluster?
    private var random: SeededRandom

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        random = SeededRandom(seed: cluster.seed, stream: 6_001)
    }

    package var now: Instant { Instant(nanoseconds: cluster?.simulation.time ?? 0) }
    package var nodes: [NodeID] { cluster?.nodes ?? [] }

    package func execute(_ job: @escaping @Sendable () -> Void) -> Bool {
        after(.zero, job)
        return true
    }

    package func after(_ pause: Duration, _ then: @escaping () -> Void) {
        cluster?.simulation.after(Nanoseconds(pause), then)
    }

    package func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping Reply) {
        guard !node.isNone else { return then(NodeAnswer(KraftError(.notFound, "a client"))) }
        intercept(node, request, { send(request, to: node, then: $0) }, then)
    }

    private func send(_ request: KeyspaceRequest, to node: NodeID, then: @escaping Reply) {
        // The answer races with the timeout or the lost connection. Only the first to arrive is
        // reported.
        var then: Reply? = then
        func settle(_ answer: NodeAnswer, after span: Duration) {
            after(span) { then.take()?(answer) }
        }
        guard let process = cluster?.process(of: node), process.isRunning else {
            let error = KraftError(.notFound, "node \(node) can't be reached")
            return settle(NodeAnswer(error), after: latency())
        }
        let timeout = Duration.milliseconds(request.timeoutMilliseconds) + SimulatedClient.grace
        let isLost = random.chance(lossPermille)
        settle(
            NodeAnswer(KraftError(.outcomeUnknown, "the connection was lost")),
            after: isLost ? latency() : timeout)
        // A request of a lost connection may arrive long after the client has sent it again.
        let delay = isLost && random.chance(300) ? latency() * 200 : latency()
        process.loop.run(after: Nanoseconds(delay)) { [self] in
            process.answerClient(request) { [self] answer in
                if !isLost { settle(answer, after: latency()) }
            }
        }
    }

    private func latency() -> Duration { .microseconds(random.number(in: 50...5_000)) }
}

/// Reaches the `BackupService` of each node from outside the cluster.
package struct SimulatedBackupNodes: BackupNodes {
    let caller: Caller
    let nodes: [NodeID]
    let group: GroupName

    package func all() async -> [NodeID] { nodes }

    package func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        await caller.ask(node, KeyspaceRequest(group, .backup(request), timeout: timeout)).content
    }
}
