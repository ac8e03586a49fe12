package enum RestorePhase: CaseIterable { case closing, loading, opening }

/// Restores a backup into the empty groups of a cluster.
///
/// A restore has three phases: it closes the groups to requests, loads their keys, and opens them.
/// Each round asks the leaders for their groups' marks (summaries of their state and of the
/// restore's progress), and executes the step that `RestorePlan` derives from them. The progress is
/// thus in the groups, and an interrupted restore can be run again.
package struct ClusterRestore<Machine: SplittableStateMachine & TransactionalState & Sendable>:
    Sendable
{
    /// How long steps may fail without any progress.
    private static var failureLimit: Duration { .seconds(30) }
    private static var groupsAtOnce: Int { 64 }

    private let nodes: any BackupNodes
    private let contents: BackupContents<Machine>
    private let only: [String]?
    private let timeout: Duration
    private var plan: RestorePlan
    /// What the user must delete if a group has data.
    package var dataToDelete: String = "the keyspace's records"

    /// - Parameter only: The groups to restore; nil means all.
    /// - Parameter timeout: The timeout of each request.
    package init(
        _ contents: BackupContents<Machine>, into nodes: any BackupNodes, only: [String]? = nil,
        timeout: Duration
    ) {
        (self.contents, self.nodes) = (contents, nodes)
        (self.only, self.timeout) = (only, min(timeout, ClusterRestore.failureLimit))
        plan = RestorePlan(backup: contents.id, attempt: Environment.randomNumber())
    }

    /// Checks that the restore can start, and returns the groups that will get keys. Changes
    /// nothing, with one exception: if the check fails and `mayCancel` is set, it reopens the
    /// groups that an interrupted restore has closed.
    ///
    /// Throws `conflict` if a group has data that would be lost.
    package func check(mayCancel: Bool) async throws(KraftError) -> [LedGroup] {
        let groups = try await fetchMarks()
        if case .refuse(let used, let cancel) = plan.step(groups.map(\.mark)) {
            throw await refuse(used, cancel: mayCancel ? cancel : [], groups)
        }
        return groups.filter { !$0.mark.owned.isEmpty }
    }

    /// A dry run: prepares the data for these groups, but sends nothing. Throws the errors that
    /// would otherwise stop the restore halfway.
    ///
    /// - Parameter inspect: Called with each group's data before its size is checked.
    package func rehearse(
        for groups: [LedGroup],
        inspect: (LedGroup, RestoreLoad<Machine>) throws(KraftError) -> Void = { _, _ in }
    ) async throws(KraftError) {
        try await withLoads(for: groups) { loads throws(KraftError) in
            for (group, load) in loads {
                try inspect(group, load)
                let size = await BackupQueue.run {
                    var load = load
                    return load.measureSlices()
                }
                try RestorePiece.checkSlice(of: size, for: group.mark.name)
            }
        }
    }

    /// Returns when all groups serve the backup.
    package func run() async throws(KraftError) { try await run(upTo: .opening) }

    /// Runs the restore through this phase. This lets the keyspaces of one backup go through the
    /// phases together.
    package func run(upTo phase: RestorePhase) async throws(KraftError) {
        var restore = self
        try await restore.perform(upTo: phase)
    }

    private mutating func perform(upTo phase: RestorePhase) async throws(KraftError) {
        // The deadline starts at a failure, and is cleared whenever one more group is fully loaded.
        var backoff = Backoff()
        var deadline: ContinuousClock.Instant?
        var mostWhole = 0
        var isOpening = false
        while true {
            do throws(KraftError) {
                let groups = try await fetchMarks()
                let whole = groups.count { [plan] in plan.isWhole($0.mark) }
                if whole > mostWhole { (mostWhole, deadline) = (whole, nil) }
                switch plan.step(groups.map(\.mark), isOpening: isOpening) {
                case .refuse(let used, let cancel): throw await refuse(used, cancel: cancel, groups)
                case .close(let marks):
                    try await order(marks, groups) { [plan] in
                        .close(group: $0, backup: plan.backup, attempt: plan.attempt)
                    }
                case .load where phase == .closing: return
                case .open where phase != .opening: return
                case .load(let marks): try await load(ClusterRestore.selected(marks, of: groups))
                case .open(let marks):
                    isOpening = true
                    return try await order(marks, groups) { [plan] in
                        .open(group: $0, backup: plan.backup)
                    }
                }
            } catch {
                guard error.allowsBackupRetry else { throw error }
                // A piece of data may still be in flight. Another attempt number keeps it from
                // counting for the next load.
                plan = RestorePlan(backup: plan.backup, attempt: plan.attempt &+ 1)
                let end = deadline ?? Environment.now + timeout
                deadline = end
                let failure = "the restore isn't complete, run it again: \(error.message)"
                try await backoff.wait(
                    after: KraftError(.unavailable, failure).afterPartialEffect, deadline: end)
            }
        }
    }

    private func fetchMarks() async throws(KraftError) -> [LedGroup] {
        try await Backoff().retry(until: Environment.now + timeout) {
            () async -> Backoff.Outcome<[LedGroup]> in
            do throws(KraftError) {
                return .done(
                    try await nodes.groups(
                        .look(withDigests: true), of: await nodes.all(), only: only,
                        timeout: timeout))
            } catch {
                return .retry(after: error)
            }
        }
    }

    /// The groups that have these marks.
    private static func selected(_ marks: [BackupMark], of groups: [LedGroup]) -> [LedGroup] {
        let names = Set(marks.map(\.name))
        return groups.filter { names.contains($0.mark.name) }
    }

    /// Sends a request to the leader of each group that has one of these marks.
    private func order(
        _ marks: [BackupMark], _ groups: [LedGroup],
        _ request: @escaping @Sendable (String) -> BackupRequest
    ) async throws(KraftError) {
        let groups = ClusterRestore.selected(marks, of: groups)
        _ = try await groups.map(atOnce: ClusterRestore.groupsAtOnce) { group throws(KraftError) in
            try await nodes.ask(group.leader, request(group.mark.name.string), timeout: timeout)
        }
    }

    /// Reopens the groups in `cancel`, and returns the error for the group `used`, which has data.
    private func refuse(
        _ used: GroupName, cancel: [BackupMark], _ groups: [LedGroup]
    ) async -> KraftError {
        var message =
            "\(used) isn't empty: backups can be restored only into empty groups. "
            + "Restore into a new cluster. Or stop the clients, back up and delete \(dataToDelete), and run the restore again"
        do throws(KraftError) { try await order(cancel, groups) { .cancel(group: $0) } } catch {
            message += ". Other groups serve nothing until this is run again: \(error.message)"
        }
        return KraftError(.conflict, message, group: used)
    }

    // MARK: Loading

    /// Reads each group's share of the backup, and passes the shares to `body` in batches that fit
    /// into memory.
    private func withLoads(
        for groups: [LedGroup],
        _ body: ([(LedGroup, RestoreLoad<Machine>)]) async throws(KraftError) -> Void
    ) async throws(KraftError) {
        var rest = Array(zip(groups, contents.byteCounts(for: groups.map(\.mark.owned))))[...]
        while !rest.isEmpty {
            var batch: [LedGroup] = []
            var size: UInt64 = 0
            while let (group, byteCount) = rest.first,
                batch.isEmpty || size + byteCount <= RestoreMemory.batchSizeBytes
            {
                batch.append(group)
                size += byteCount
                rest.removeFirst()
            }
            let parts = batch.map(\.mark.owned)
            let loads = try await BackupQueue.run {
                Result { () throws(KraftError) in try contents.loads(for: parts) }
            }.get()
            try await body(Array(zip(batch, loads)))
        }
    }

    private func load(_ groups: [LedGroup]) async throws(KraftError) {
        try await withLoads(for: groups) { loads throws(KraftError) in
            _ = try await loads.map(atOnce: ClusterRestore.groupsAtOnce) {
                pair throws(KraftError) in
                let group = pair.0
                var load = pair.1
                while let piece = try load.next(for: group.mark, plan) {
                    let request = BackupRequest.load(
                        group: group.mark.name.string, piece: piece.encoded)
                    try await nodes.ask(group.leader, request, timeout: timeout)
                }
            }
        }
    }
}
