import Synchronization

/// Finds the `ReplicaView` for a key, on any thread. The routing table itself has a lock, at which
/// the loop would wait for a preempted reader.
///
/// `@unchecked Sendable`: the gate guards the routes.
package final class ViewRoutes: @unchecked Sendable {
    /// A task that only reads from views would never give its thread to another task, or to the loop.
    private static let readsPerYield: Int = 256

    private let table: KeyspaceTable
    private let network: any CallNetwork
    private let gate = ReadGate()
    private let readCount = Atomic<Int>(0)
    /// Guarded by the gate, which is also why exclusivity is unchecked.
    @exclusivity(unchecked) private var routes: Routes?
    @exclusivity(unchecked) private var unretainedRoutes: Unmanaged<Routes>?
    /// The version of the routes while the gate is open. Loop-confined.
    private var version: Epoch?

    /// A class, so that a read doesn't copy the router.
    private final class Routes {
        typealias Owner = (view: Unmanaged<ReplicaView>, epoch: Epoch)

        let router: Router
        /// In the order of the router's owners.
        let owners: [Owner]
        private let views: [ReplicaView]

        init(_ lane: Lane) {
            router = lane.router
            views = lane.contacts.map(\.view)
            owners = zip(views, router.owners).map { (.passUnretained($0), $1.epoch) }
        }
    }

    init(_ table: KeyspaceTable, _ network: any CallNetwork) {
        (self.table, self.network) = (table, network)
    }

    /// Adopts the routing that a call has used. Only on the loop.
    package func learn(from call: GroupCall) {
        guard let lane = call.progress.lane, version != lane.router.version else { return }
        version = nil
        guard gate.close() else { return }
        (routes, version) = (Routes(lane), lane.router.version)
        unretainedRoutes = routes.map { .passUnretained($0) }
        gate.open()
    }

    /// Whether the running task may make such a read from a view. A span is recorded on the loop.
    package static func allow(_ consistency: ReadConsistency) -> Bool {
        if case .linearizable = consistency { return false }
        return !Task.isCancelled && TraceContext.current == nil
    }

    /// Runs `body` if a view may answer a read of the key. Afterwards, ask `isYieldDue`.
    @inline(__always)
    package func read(
        _ key: [UInt8], _ consistency: ReadConsistency, _ body: (ReplicaView.Access) -> Void
    ) {
        guard gate.enter() else { return }
        // While a reader is inside, the routes keep their views alive, and no reference need be counted.
        defer { gate.leave() }
        guard !table.isClosed, let owner = owner(of: key) else { return }
        owner.view._withUnsafeGuaranteedRef {
            $0.read(key, at: owner.epoch, consistency, now: network.clock, body)
        }
    }

    @inline(__always)
    private func owner(of key: [UInt8]) -> Routes.Owner? {
        unretainedRoutes?._withUnsafeGuaranteedRef { routes in
            guard routes.router.version == table.version else { return nil }
            return key.withUnsafeBytes { routes.router.ownerIndex($0) }.map { routes.owners[$0] }
        }
    }

    /// Counts a read from a view, and returns whether its task must yield.
    package func isYieldDue() -> Bool {
        // Threads may lose each other's counts, which is cheaper than an atomic addition.
        let count: Int = readCount.load(ordering: .relaxed) &+ 1
        readCount.store(count, ordering: .relaxed)
        return count.isMultiple(of: Self.readsPerYield)
    }
}
