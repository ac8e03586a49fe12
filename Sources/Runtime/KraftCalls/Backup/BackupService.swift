/// The node's side of backups and restores, for one set of Raft groups that share a key space. It
/// executes the `BackupRequest`s that `ClusterBackup` and `ClusterRestore` send, and reaches the
/// replicas through a `BackupHost`.
///
/// For a backup, the node's `PauseService`s take a *mark* of each group that it leads, which is a
/// summary of its state. It then *freezes* the groups that still match their marks: it keeps
/// their states in memory until they have been read. The frozen states of all nodes form a *cut*,
/// the state of all groups at one moment. For a restore, the node proposes each step to the group's
/// log.
package final class BackupService: Sendable {
    /// The requests don't say which backup pauses, so all backups of a group share one id in its pause.
    private static let pauseID: UInt64 = 0
    /// An older lock of a bulk transaction is abandoned, and may stay until its keys are reassigned.
    private static let bulkWaitLimit: Duration = .seconds(10)

    package let contains: @Sendable (GroupName) -> Bool
    package let firstPart: @Sendable (GroupName) -> KeyPart?
    private let table: KeyspaceTable?
    private let frozen = FrozenCuts()

    /// - Parameter contains: Whether a group belongs to the set.
    /// - Parameter firstPart: The keys of a group that doesn't track its keys.
    package init(
        contains: @escaping @Sendable (GroupName) -> Bool,
        firstPart: @escaping @Sendable (GroupName) -> KeyPart?
    ) {
        (self.contains, self.firstPart) = (contains, firstPart)
        table = nil
    }

    /// Serves the groups of one keyspace.
    package init(_ table: KeyspaceTable) {
        contains = { table.contains($0) }
        firstPart = { table.firstPart(of: $0) }
        self.table = table
    }

    /// The set's groups in one engine.
    package func slots(in engine: borrowing Engine) -> [GroupSlot] {
        (table.map { engine.candidates(for: $0) } ?? engine.slots).filter {
            contains(engine.name(of: $0))
        }
    }

    /// Executes an encoded `BackupRequest`.
    package func answer(
        _ request: [UInt8], on host: some BackupHost, timeout: Duration
    ) async -> KeyspaceAnswer {
        do throws(KraftError) {
            let deadline = Environment.now + timeout
            return .done(try await answer(try BackupRequest(encoded: request), host, deadline))
        } catch {
            return KeyspaceAnswer(error)
        }
    }

    private func answer(
        _ request: BackupRequest, _ host: some BackupHost, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        switch request {
        case .look(let withDigests):
            try await awaitLongTransactions(host, deadline)
            return try await host.marks(withDigests: withDigests).encoded
        case .pause(let milliseconds):
            let length: Nanoseconds = min(
                .milliseconds(min(milliseconds, 60_000)), SharedPause.lengthLimit)
            return try await pause(host, for: length).encoded
        case .freeze(let cut, let marks):
            let result = await outcome { () async throws(KraftError) in
                try await freeze(try [BackupMark](encoded: marks), cut, host, deadline)
            }
            await host.keyspaces.resume(groupsIn: contains, id: BackupService.pauseID)
            try frozen.add(try result.get(), as: cut)
        case .read(let cut, let group, let offset):
            return try await frozen.read(try member(group), of: cut, at: offset)
        case .end(let cut):
            let count = frozen.remove(cut)
            if count > 0 { host.noteBackup(groupCount: count) }
            await host.keyspaces.resume(groupsIn: contains, id: BackupService.pauseID)
        case .close(let group, let backup, let attempt):
            let plan = RestorePlan(backup: backup, attempt: attempt)
            try await host.order(try member(group), deadline: deadline, withDigest: true) {
                plan.closing($0)
            }
        case .load(let group, let bytes):
            let (piece, name) = (try RestorePiece(encoded: bytes), try member(group))
            try await host.check(piece, for: name)
            try await host.order(name, deadline: deadline, withDigest: false) { _ in .load(piece) }
        case .open(let group, let backup):
            try await host.order(try member(group), deadline: deadline, withDigest: true) {
                .open(backup: backup, digest: $0.digest)
            }
        case .cancel(let group):
            try await host.order(try member(group), deadline: deadline, withDigest: false) { _ in
                .cancel
            }
        case .list: return try await host.groupNames().map(\.string).encoded
        case .evidence: throw KraftError(.badRequest, "keyspace: is missing")
        case .reassign(let bytes):
            let change = try Reassignment.Change(encoded: bytes)
            _ = try member(change.group.string)
            try await host.reassign(change, deadline: deadline)
        }
        return []
    }

    /// Parses a group's name, and throws unless the group belongs to this service's set.
    private func member(_ group: String) throws(KraftError) -> GroupName {
        let name = try GroupName(checking: group)
        guard contains(name) else {
            throw KraftError(.badRequest, "\(name) isn't part of such a backup", group: name)
        }
        return name
    }

    /// Waits until some transactions that hold locks here now have ended: those that a group of another
    /// keyspace decides, which could outlast the pause, and bulk transactions, which it would abort.
    private func awaitLongTransactions(
        _ host: some BackupHost, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        let late = KraftError(.unavailable, "a transaction is large, or waits for another keyspace")
        _ = try await host.keyspaces.askLeaders(of: self, until: deadline, lateError: late) {
            $0.awaitLocks(of: $1, upTo: $2) { lock, now in
                lock.head.primary.isQualified
                    || lock.head.id.isBulk && now < lock.time + BackupService.bulkWaitLimit
            }
        }
    }

    /// Pauses the groups that the node leads, and returns their marks.
    private func pause(
        _ host: some BackupHost, for length: Nanoseconds
    ) async throws(KraftError) -> [BackupMark] {
        let start: ContinuousClock.Instant = Environment.now
        let late = KraftError(
            .unavailable, "a group takes long to apply its writes, or to end its transactions")
        let marks: [GroupName: [UInt8]] = try await host.keyspaces.askLeaders(
            of: self, until: start + Duration(length), lateError: late
        ) { pauses, replica, lastLock in
            // A restore can end the keyspace's own transactions, so a slow one doesn't stop a backup.
            // They get some time first, because others may be waiting for their locks.
            let isLate: Bool = Environment.now >= start + Duration(length) / 4
            return pauses.pause(
                replica, id: BackupService.pauseID, for: length,
                tolerating: isLate ? .ownLocks : .none, lastLock: lastLock)
        }
        return try await host.marks(withDigests: false).filter {
            marks[$0.name] == $0.cutMark.encoded
        }
    }

    private func freeze(
        _ marks: [BackupMark], _ cut: UInt64, _ host: some BackupHost,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [(GroupName, FrozenGroup)] {
        guard Set(marks.map(\.name)).count == marks.count else {
            throw KraftError(.badRequest, "marks: a group stands twice")
        }
        return try await marks.map(atOnce: 1_024) { [self] mark throws(KraftError) in
            let name = try member(mark.name.string)
            // This node may have been deposed without knowing it.
            try await host.barrier(name, deadline: deadline)
            return (name, try await host.freeze(mark, cut: cut))
        }
    }
}
