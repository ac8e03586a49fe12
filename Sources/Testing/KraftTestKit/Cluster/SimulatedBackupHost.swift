import KraftCalls

/// Executes the steps of a `BackupService` (a node's side of backups and restores) on a simulated
/// node, so that the production backup code runs under simulated faults.
///
/// A backup needs a *cut*: a state that all groups had at the same moment. It pauses proposals,
/// gets a *mark* from each leader (its term, epoch and count of applied commands), and freezes each
/// group whose mark hasn't changed since. `Simulation+Backups.swift` does the work.
struct SimulatedBackupHost: BackupHost {
    let host: SimulatedHost
    let keyspaces: Keyspaces
    let service: BackupService

    private var simulation: Simulation<AnyMachine> { host.simulation }
    private var node: NodeID { host.node.id }

    /// The service's groups on this node. Waits up to 2 ms, or longer if the node is paused, and
    /// throws if the process has ended. Other steps call it for this wait and this check alone.
    func groupNames() async throws(KraftError) -> [GroupName] {
        await host.turn(after: Nanoseconds(host.randomNumber() % 2_000_000))
        guard host.acceptsRequests else { throw .notRunning() }
        return host.inspect { engine in engine.slots.map { engine.name(of: $0) } }
            .filter(service.contains)
    }

    private func mark(of group: GroupName) -> BackupMark? {
        let isTracking = simulation.owned(by: group.string, on: node) != nil
        return simulation.backupMark(
            of: group.string, on: node, firstPart: isTracking ? nil : service.firstPart(group),
            emptyDigest: host.machines.firstBox(for: group)?.digest())
    }

    func marks(withDigests: Bool) async throws(KraftError) -> [BackupMark] {
        try await groupNames().compactMap(mark)
    }

    // MARK: Backups

    func noteBackup(groupCount: Int) {}

    func barrier(_ group: GroupName, deadline: ContinuousClock.Instant) async throws(KraftError) {
        _ = try await groupNames()
        // A cut must also be right if a pause ends too early.
        if host.randomNumber() % 10 == 0 {
            simulation.endPause(of: group.string, on: node)
            await host.turn(after: Nanoseconds(host.randomNumber() % 20_000_000))
        }
        let timeout = Nanoseconds(deadline.timeLeft)
        let epoch = simulation.status(of: group.string, on: node)?.epoch
        let isDone = await withUnsafeContinuation { continuation in
            simulation.read(on: node, group: group.string, (), timeout: timeout, route: epoch) {
                continuation.resume(returning: $0.isDone)
            }
        }
        guard isDone else { throw KraftError(.unavailable, "\(group) can't be read here") }
    }

    func freeze(_ mark: BackupMark, cut: UInt64) async throws(KraftError) -> FrozenGroup {
        _ = try await groupNames()
        guard let frozen = simulation.freeze(mark, on: node, cut: cut) else {
            throw KraftError(.unavailable, "\(mark.name) went on before all groups had paused")
        }
        return frozen
    }

    // MARK: Restores

    func order(
        _ name: GroupName, deadline: ContinuousClock.Instant, withDigest: Bool,
        _ make: @escaping @Sendable (BackupMark) -> RestoreOrder?
    ) async throws(KraftError) {
        _ = try await groupNames()
        guard let order = mark(of: name).flatMap(make) else {
            throw KraftError(.unavailable, "\(name) has another leader, or has changed")
        }
        let request = simulation.restore(order, into: name.string, on: node)
        while !simulation.isEnded(request) { try? await Environment.sleep(for: .milliseconds(2)) }
        guard simulation.isDone(request) else {
            throw KraftError(.outcomeUnknown, "\(name) hasn't confirmed the order")
        }
    }

    /// Lets every piece pass, so that the groups themselves must refuse duplicate and late pieces.
    func check(_ piece: RestorePiece, for name: GroupName) async throws(KraftError) {}

    func reassign(
        _ change: Reassignment.Change, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        throw KraftError(.notImplemented, "simulated nodes don't reassign keys")
    }
}
