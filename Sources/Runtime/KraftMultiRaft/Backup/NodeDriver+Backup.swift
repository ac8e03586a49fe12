import KraftLoop

/// The steps of a single group's backup and restore that must run on the event loop.
/// `KraftMultiRaft.backup` and `restore` call them, and do the file I/O elsewhere.
///
/// A restore has three steps here. `beginRestore` checks that the group is empty and names the
/// snapshot to write. `adopt` replaces the group's state with that snapshot. `endRestore` releases
/// the group.
extension NodeDriver {
    /// The limit of concurrent restores on a node. Each writes a file and needs memory for a whole
    /// state.
    private static let restoreLimit = 2

    /// The newest snapshot of a group and the path of its file. Nil if the snapshot is a stub,
    /// which holds no state because the machine keeps that in its own folder.
    func newestSnapshot(
        of name: GroupName
    ) throws(KraftError) -> (reference: SnapshotReference, path: String)? {
        guard isServing else { throw .notRunning(name) }
        guard let slot = engine.slot(of: name) else { throw .noSuchGroup(name) }
        guard let reference = engine.status(of: slot).snapshot else {
            throw KraftError(.unavailable, "the group has no snapshot", group: name)
        }
        return reference.name.isStub ? nil : (reference, snapshots.folder.path(of: reference.name))
    }

    // MARK: Restoring

    /// Begins a restore. Returns the snapshot to write and a machine to try it on. `endRestore`
    /// must follow.
    func beginRestore(
        _ name: GroupName, after index: LogIndex
    ) throws(KraftError) -> (work: RestoreWork, trial: MachineBox) {
        guard isServing else { throw .notRunning(name) }
        guard let slot = engine.slot(of: name) else { throw .noSuchGroup(name) }
        guard !restores.contains(name) else {
            throw KraftError(.conflict, "the group is already being restored", group: name)
        }
        guard restores.count < NodeDriver.restoreLimit else {
            throw KraftError(.overloaded, "other groups are being restored", group: name)
        }
        let trial = try emptyMachine(name)
        try checkEmpty(name, slot, trial)
        // Keys get their versions from log indexes, and the original group may have issued more
        // versions after the backup. So continue at an index above any version issued so far.
        let now = GroupTime(milliseconds: EventLoop.wallClockMilliseconds)
        let adoption = try engine.adoption(
            of: slot, after: max(index, LogIndex(now.firstUnusedVersion)))
        restores.append(name)
        return (RestoreWork(adoption, snapshots.folder), trial)
    }

    /// Replaces the group's state with the restored one, unless the group is no longer empty.
    func adopt(_ work: RestoreWork) throws(KraftError) {
        let name = work.adoption.owner.name
        guard isServing else { throw .notRunning(name) }
        guard let slot = engine.slot(of: name) else { throw .noSuchGroup(name) }
        try checkEmpty(name, slot, try emptyMachine(name))
        var room = RestoreMemory()
        room.setLimit(
            memoryStatus?.dataLimitBytes, used: memoryStatus?.dataBytes, of: meter.node)
        room.add(work.memoryBytes, on: [meter.node])
        try room.check()
        noteInput()
        try engine.adopt(slot, work.adoption, byteCount: work.byteCount, now: now)
        logger.notice(
            "the group adopted the state of a backup",
            metadata: ["group": "\(name)", "index": "\(work.adoption.name.position.index)"])
    }

    func endRestore(_ name: GroupName) { restores.removeAll { $0 == name } }

    func emptyMachine(_ name: GroupName) throws(KraftError) -> MachineBox {
        guard let machine = machines.firstBox(for: name) else {
            throw KraftError(
                .conflict,
                "this node can't create the group's state machine: see KraftConfiguration.machines",
                group: name)
        }
        machine.tables?.scratchFolder = snapshots.folder.scratchPath
        return machine
    }

    /// Throws `conflict` unless the group's state has the digest of a fresh state machine.
    private func checkEmpty(
        _ name: GroupName, _ slot: GroupSlot, _ empty: MachineBox
    ) throws(KraftError) {
        guard let box = groups.indices.contains(slot.rawValue) ? groups[slot.rawValue]?.box : nil
        else { throw .noSuchGroup(name) }
        if let blockingError = box.blockingError(group: name) { throw blockingError }
        guard box.knownDigest == empty.digest() else {
            throw KraftError(
                .conflict, "the group isn't empty: backups can be restored only into empty groups",
                group: name)
        }
    }
}
