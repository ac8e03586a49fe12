import KraftMultiRaft
import ServiceLifecycle

extension KraftServer {
    private static let servingInterval = Duration.milliseconds(200)

    /// Tells the ports regularly how the node is doing, until the task is cancelled. They send their
    /// clients away if it can't serve them: see `ServingWatch`.
    func watchServing(_ port: HTTPPort) async {
        var pause: Duration = KraftServer.servingInterval
        while (try? await Task.sleep(for: pause)) != nil {
            let start: ContinuousClock.Instant = .now
            let others: [ServicePort.Handle] = servicePorts.withLock { $0 }
            let node: Readiness.Observation? =
                others.isEmpty ? nil : await kraft.briefObservation(including: [])
            let isLeaving: Bool = kraft.isBeingDrained
            // An observation takes long if thousands of groups have no leader.
            pause = min(max(KraftServer.servingInterval, (.now - start) * 10), .seconds(1))
            port.loop.execute {
                port.observe(isLeaving ? .leaving : .serving)
                if let node { for other in others { other.observe(node, isLeaving) } }
            }
        }
    }

    /// Runs a request that another HTTP server of this process passes to the port. That server stops
    /// first and waits for its requests, so its graceful shutdown must end their waits.
    package nonisolated(nonsending) func endingWaitsAtShutdown<Value>(
        _ request: () async throws -> Value
    ) async rethrows -> Value {
        try await withGracefulShutdownHandler(operation: request) { [relay] in
            guard let port = relay.port else { return }
            port.loop.execute { port.endWaits() }
        }
    }
}

extension KraftMultiRaft {
    var isBeingDrained: Bool { agent.table.node(node)?.mode == .leaving }
}
