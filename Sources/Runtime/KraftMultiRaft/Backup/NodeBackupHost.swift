import KraftLoop

extension BackupService {
    /// Executes an encoded `BackupRequest` on this node.
    package func answer(
        _ request: [UInt8], on kraft: KraftMultiRaft, timeout: Duration
    ) async -> KeyspaceAnswer {
        guard let node = kraft.running else { return KeyspaceAnswer(.notRunning()) }
        let host = NodeBackupHost(node: node, keyspaces: kraft.keyspaces, service: self)
        return await answer(request, on: host, timeout: timeout)
    }
}

/// Executes the steps of backups and restores on this node's replicas, on all its event loops
/// (adapters). `BackupService` decodes each request and calls this host; the simulator has its own.
///
/// A backup needs a cut: the states of all groups at one moment. Leaders first pause proposals and
/// report a mark of each group, with its term, epoch and count of applied commands. They then
/// freeze each state in memory, if it still matches its mark. `BackupHost` documents each step.
private struct NodeBackupHost: BackupHost {
    let node: RunningNode
    let keyspaces: Keyspaces
    let service: BackupService

    /// The service's groups on one adapter.
    private func slots(_ driver: NodeDriver) -> [GroupSlot] {
        guard driver.isServing else { return [] }
        return service.slots(in: driver.engine)
    }

    /// A group's mark. Nil unless this node leads the group and its state machine is usable, or if
    /// the digest is wanted and isn't known yet.
    private func mark(_ slot: GroupSlot, _ driver: NodeDriver, withDigest: Bool) -> BackupMark? {
        let name = driver.engine.name(of: slot)
        let first = driver.engine.owned(slot) == nil ? service.firstPart(name) : nil
        guard var mark = driver.engine.backupMark(of: slot, firstPart: first),
            let box = driver.readyBox(of: slot)
        else { return nil }
        if withDigest {
            guard let digest = box.knownDigest else { return nil }
            mark.digest = digest
            mark.isEmpty = mark.digest == driver.machines.firstBox(for: name)?.digest()
        }
        return mark
    }

    func groupNames() async throws(KraftError) -> [GroupName] {
        let names = await node.all { driver in
            service.slots(in: driver.engine).map { driver.engine.name(of: $0) }
        }
        guard let names else { throw .notRunning() }
        return Array(names.joined())
    }

    func marks(withDigests: Bool) async throws(KraftError) -> [BackupMark] {
        if withDigests {
            let names: [GroupName] = try await groupNames()
            for runtime in node.runtimes { await runtime.learnDigests(of: names) }
        }
        let marks = await node.all { driver in
            slots(driver).compactMap { mark($0, driver, withDigest: withDigests) }
        }
        guard let marks else { throw .notRunning() }
        return Array(marks.joined())
    }

    // MARK: Backups

    func noteBackup(groupCount: Int) {
        let groups: String = groupCount == 1 ? "1 group" : "\(groupCount) groups"
        node.shared.driver.hub.recent.add(.backup, "a backup has read \(groups) from it")
    }

    func barrier(_ group: GroupName, deadline: ContinuousClock.Instant) async throws(KraftError) {
        try await node.runtime(of: group).control.barrier(group, timeout: deadline.timeLeft)
    }

    func freeze(_ mark: BackupMark, cut: UInt64) async throws(KraftError) -> FrozenGroup {
        try await node.runtime(of: mark.name).onDriver(mark.name) { driver throws(KraftError) in
            try driver.freeze(mark, cut: cut)
        }
    }

    // MARK: Restores

    func order(
        _ name: GroupName, deadline: ContinuousClock.Instant, withDigest: Bool,
        _ make: @escaping @Sendable (BackupMark) -> RestoreOrder?
    ) async throws(KraftError) {
        if withDigest { try await node.runtime(of: name).learnDigests(of: [name]) }
        let end = Instant.after(deadline.timeLeft)
        try await node.runtime(of: name).result(of: RestoreCall(group: name)) {
            driver, call in
            guard driver.isServing, let slot = driver.engine.slot(of: name),
                let mark = mark(slot, driver, withDigest: withDigest)
            else { return call.fail(KraftError(.unavailable, "it doesn't lead \(name)")) }
            guard let order = make(mark) else {
                return call.fail(KraftError(.staleRoute, "\(name) has changed meanwhile"))
            }
            driver.order(order, slot, deadline: end, call: call)
        }
    }

    func reassign(
        _ change: Reassignment.Change, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        try await node.runtime(of: change.group).control.changeKeys(
            of: change.group, timeout: deadline.timeLeft
        ) {
            let time = GroupTime(milliseconds: EventLoop.wallClockMilliseconds)
            $0.order(change, $1.slot, token: $1.token, deadline: $1.deadline, time: time)
        }
    }

    func check(_ piece: RestorePiece, for name: GroupName) async throws(KraftError) {
        let trial = try await node.runtime(of: name).onDriver(name) { driver throws(KraftError) in
            try driver.trial(of: piece, name)
        }
        guard let (machine, content) = trial else { return }
        let isSound = await BackupQueue.run {
            var replies = ReplyBuffer()
            return machine.exchange(.unpack(content), &replies) == nil && !replies.isStopped
        }
        guard !isSound else { return }
        let refusal: SnapshotRefusal? = await BackupQueue.run {
            machine.split(off: KeyPart(noneOf: .key)).refusal(ofPacked: content)
        }
        let reason: String = refusal.map { " (\($0))" } ?? ""
        throw KraftError(
            .badRequest, "the state machine of \(name) can't read the backup\(reason)", group: name)
    }
}
