import KraftLoop

/// Backs up and restores a single group.
///
/// A backup is an ordinary snapshot file, taken after a read barrier. A restore converts such a
/// file into a snapshot of the target group, tries it on a spare state machine, and then has the
/// engine adopt it. Backups of whole keyspaces are in `KraftMultiRaft+KeyspaceBackup.swift`.
extension KraftMultiRaft {
    /// Takes a backup of a group: a snapshot of its whole state, with sessions and members, that
    /// includes every write acknowledged through any node before this call. Any node that holds the
    /// group's data can take it; on the leader it costs one round less.
    ///
    /// - Throws: `notFound` if the group isn't on this node; `conflict` if this node is a witness
    ///   of the group; `unavailable` if there is no leader or time runs out.
    public func backup(
        of name: String, timeout: Duration? = nil
    ) async throws(KraftError) -> GroupBackup {
        let group = try GroupName(checking: name)
        let timeout = timeout ?? configuration.requestTimeout
        let deadline = ContinuousClock.now + timeout
        let runtime = try await runtime(of: group)
        _ = try await runtime.control.barrier(group, timeout: timeout)
        while true {
            _ = try await snapshot(of: name, timeout: max(.zero, deadline - .now))
            let newest = try await runtime.onDriver(group) { driver throws(KraftError) in
                try driver.newestSnapshot(of: group)
            }
            // Nil means a stub, which holds no state because the machine keeps that on disk.
            guard let (reference, path) = newest else { continue }
            let opened = await BackupQueue.run { () -> Result<(File, Int), LoopError> in
                do throws(LoopError) {
                    let file = try File(path, .read)
                    return .success((file, try file.size()))
                } catch {
                    return .failure(error)
                }
            }
            switch opened {
            case .success(let (file, byteCount)):
                guard byteCount == reference.byteCount else {
                    throw KraftError(
                        .storage,
                        "\(path): \(byteCount) bytes instead of \(reference.byteCount)",
                        group: group)
                }
                return GroupBackup(file, reference.name, group: group, byteCount: byteCount)
            case .failure(let error):
                // A newer snapshot has just replaced it.
                guard error.isNoSuchFile, ContinuousClock.now < deadline else {
                    throw KraftError(storage: error)
                }
            }
        }
    }

    /// Restores a backup, possibly of another cluster, into an empty group. This node must lead the
    /// group and be its only member. Add others afterwards; they get the state from here. All of
    /// `bytes` is checked, and tried on a separate state machine, before anything changes.
    ///
    /// After a crash, the group is either empty or has the whole state. Its log continues after the
    /// last index of the group or of the backup, whichever is higher. Sessions in the backup stay
    /// open, so a command that was executed in a session before the backup has no second effect.
    /// The state is taken as it is, so your routing must send all keys of the backup to this group.
    ///
    /// - Parameter name: The group to restore into.
    /// - Parameter bytes: What `GroupBackup.read` returned, in pieces of any size.
    /// - Parameter timeout: The limit for the work that remains after the last bytes.
    /// - Returns: The last index that the state includes, once the state can be read.
    /// - Throws: `badRequest` if the bytes aren't a sound backup of such a state machine;
    ///   `conflict` if the group isn't empty, has other members, or has a machine that
    ///   `KraftConfiguration.machines` can't make; `unavailable` if this node doesn't lead the
    ///   group. In these cases nothing has changed. `outcomeUnknown` means that the state was
    ///   restored, or will be unless the node crashes now.
    public func restore<Bytes: AsyncSequence & Sendable>(
        _ name: String, from bytes: Bytes, timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, byteCount: UInt64)
    where Bytes.Element == [UInt8] {
        let group = try GroupName(checking: name)
        let timeout = timeout ?? configuration.requestTimeout
        let runtime = try await runtime(of: group)
        var restore: Restore?
        do throws(KraftError) {
            // A newly elected leader doesn't know yet what is committed.
            _ = try await runtime.control.barrier(group, timeout: timeout)
            // The check that the group is empty compares digests.
            await runtime.learnDigests(of: [group])
            let begun = try await receive(group, on: runtime, bytes, &restore)
            try await BackupQueue.run { begun.work.finish(trial: begun.trial) }.get()
            try await runtime.onDriver(group) { driver throws(KraftError) in
                try driver.adopt(begun.work)
            }
        } catch {
            if let restore { await end(restore, on: runtime, isAbandoned: true) }
            throw error
        }
        if let restore { await end(restore, on: runtime, isAbandoned: false) }
        do throws(KraftError) {
            _ = try await runtime.control.barrier(group, timeout: timeout)
        } catch {
            throw KraftError(
                .outcomeUnknown,
                "the state was restored, but can't be read yet: \(error.message)", group: group)
        }
        guard let work = restore?.work else { preconditionFailure("restored without a restore") }
        return (work.adoption.name.position.index, work.byteCount)
    }

    private typealias Restore = (work: RestoreWork, trial: MachineBox)

    /// Writes the incoming bytes to a file. The first bytes are buffered until they reveal the
    /// backup's last index, because the file's name depends on that index. Sets `restore` as soon
    /// as the restore has begun, so that the caller can clean up after an error.
    private func receive<Bytes: AsyncSequence & Sendable>(
        _ group: GroupName, on runtime: NodeRuntime, _ bytes: Bytes, _ restore: inout Restore?
    ) async throws(KraftError) -> Restore where Bytes.Element == [UInt8] {
        var front: [UInt8] = []
        var scan = SnapshotScan()
        var iterator = bytes.makeAsyncIterator()
        while true {
            let next: [UInt8]?
            do { next = try await iterator.next(isolation: nil) } catch {
                throw KraftError(.badRequest, "body: could not be read: \(error)", group: group)
            }
            guard let part = next else { break }
            if let restore {
                try await BackupQueue.run { restore.work.write(part) }.get()
                continue
            }
            front += part
            let isKnown = KraftMultiRaft.hasEngineState(&scan, after: part)
            guard front.count >= SnapshotName.preambleSizeBytes else { continue }
            let last = try KraftMultiRaft.index(ofBackup: front, group)
            guard isKnown else { continue }
            // Keys that came from another group or a backup may have versions beyond the log.
            let index = scan.lastVersion ?? last
            let begun = try await runtime.onDriver(group) { driver throws(KraftError) in
                try driver.beginRestore(group, after: index)
            }
            restore = begun
            let first = front
            try await BackupQueue.run { begun.work.write(first) }.get()
            front = []
        }
        guard let restore else {
            let reason = scan.name == nil ? "body: not a backup" : "the backup ends too early"
            throw KraftError(.badRequest, reason, group: group)
        }
        return restore
    }

    /// Feeds bytes to the scan. Returns true once the engine's state at the front of the snapshot
    /// is complete, or if the bytes are damaged.
    private static func hasEngineState(_ scan: inout SnapshotScan, after part: [UInt8]) -> Bool {
        var hasArrived = false
        do {
            try part.withUnsafeBytes { bytes in
                try scan.receive(bytes) { item in
                    switch item {
                    case .piece, .end: hasArrived = true
                    case .none, .engineState: break
                    }
                }
            }
            return hasArrived
        } catch {
            // The later check of all bytes reports what is damaged.
            return true
        }
    }

    private static func index(
        ofBackup front: [UInt8], _ group: GroupName
    ) throws(KraftError) -> LogIndex {
        let name = front[..<SnapshotName.preambleSizeBytes].withUnsafeBytes { bytes in
            Result { () throws(SnapshotDecoder.Damage) in try SnapshotName(preamble: bytes) }
        }
        do throws(SnapshotDecoder.Damage) {
            return try name.get().position.index
        } catch {
            let reason = error.isOfAnotherVersion ? error.reason : "not a backup"
            throw KraftError(.badRequest, "body: \(reason)", group: group)
        }
    }

    private func end(
        _ restore: Restore, on runtime: NodeRuntime, isAbandoned: Bool
    ) async {
        if isAbandoned { await BackupQueue.run { restore.work.abandon() } }
        let name = restore.work.adoption.owner.name
        _ = await runtime.run { driver in driver.endRestore(name) }
    }
}

extension NodeRuntime {
    /// Has the workers of these groups compute their digests. Each digest stays cached until
    /// its state changes.
    func learnDigests(of names: [GroupName]) async {
        let digests = await run { driver in
            names.compactMap { name -> Later<UInt64>? in
                guard let slot = driver.engine.slot(of: name), let box = driver.readyBox(of: slot),
                    box.worker != nil,
                    driver.engine.leader(of: slot).node == self.configuration.node
                else { return nil }
                return box.laterDigest()
            }
        }
        for digest in digests ?? [] { _ = try? await digest.value() }
    }

    func onDriver<Value: Sendable>(
        _ name: GroupName,
        _ body: @escaping @Sendable (NodeDriver) throws(KraftError) -> Value
    ) async throws(KraftError) -> Value {
        let result = await run { driver in
            Result { () throws(KraftError) in try body(driver) }
        }
        guard let result else { throw .notRunning(name) }
        return try result.get()
    }
}
