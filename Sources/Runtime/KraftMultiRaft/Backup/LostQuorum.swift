import KraftLoop

/// Recovers groups that have lost a majority of their replicas for good. This is
/// `kraft-node recover`, comparable to etcd's `--force-new-cluster`.
///
/// It works on the data folder of a stopped node, and makes that node the only member of each
/// group. Writes that only the lost replicas had are gone. `QuorumRecovery` rewrites the log; this
/// type locks the folder, checks the request and does the file I/O.
package struct LostQuorum {
    /// What was found in the folder's log.
    package let report: LogReport
    package let node: NodeID
    private let folder: Folder
    private let owner: LogReport.Owner
    private let lock: FolderLock

    /// Locks the folder and reads its log. Changes nothing. With `onlyReads`, the folder may be
    /// read-only, and the caller must not change it.
    ///
    /// Throws `notFound` if there is no log, `unavailable` if a process uses the folder, `storage`
    /// if it can't be read.
    package init(_ path: String, onlyReads: Bool = false) throws(KraftError) {
        folder = Folder(path)
        guard let names = try? folder.names(), names.contains(FileLogDirectory.folderName) else {
            throw KraftError(.notFound, "no log in '\(path)'")
        }
        let taken: FolderLock?
        do throws(LoopError) {
            taken = onlyReads ? FolderLock.takeIfPossible(folder) : try FolderLock.take(folder)
        } catch {
            throw KraftError(storage: error)
        }
        guard let taken else {
            throw KraftError(.unavailable, "data folder \(path) is in use by another process")
        }
        lock = taken
        guard let report = try LogFolder.report(of: path, pause: {}), let owner = report.owner
        else {
            throw KraftError(.notFound, "no log in '\(path)'")
        }
        (self.report, self.owner, node) = (report, owner, owner.node)
    }

    /// The groups whose data this node has, by name, without the drafts that an interrupted
    /// recovery has left.
    package var groups: [LogReport.Group] {
        report.groups.filter { !QuorumRecovery.isDraft($0.name) }.sorted { $0.name < $1.name }
    }

    /// What would be lost by recovering a group. Throws `notFound`.
    package func loss(
        of name: GroupName, lost: [NodeID], acceptsDamage: Bool
    ) throws(KraftError) -> QuorumLoss {
        guard let group = groups.first(where: { $0.name == name }) else {
            throw KraftError(.notFound, "no group \(name) on node \(node)", group: name)
        }
        return QuorumLoss(of: group, on: node, lost: lost, acceptsDamage: acceptsDamage)
    }

    /// Removes the lost nodes from the cluster and makes this node the only member of the groups.
    /// The groups are recovered one by one, each of them atomically. Repeating the call continues
    /// where it stopped.
    ///
    /// - `done`: called after each group.
    ///
    /// Throws `conflict` if a group can't be recovered (then nothing has changed), `storage`.
    package func recover(
        _ names: [GroupName], lost: [NodeID], acceptsDamage: Bool,
        done: (QuorumRecovery.Recovered) -> Void
    ) throws(KraftError) {
        for name in names {
            let loss = try loss(of: name, lost: lost, acceptsDamage: acceptsDamage)
            if let blockingReason = loss.blockingReason {
                throw KraftError(.conflict, "\(name): \(blockingReason)", group: name)
            }
            // A stub snapshot holds no state: the state is in the machine's own folder.
            if groups.first(where: { $0.name == name })?.snapshot?.name.isStub == true,
                !StateFolders.hasFiles(of: name, in: folder)
            {
                throw KraftError(
                    .conflict, "\(name): its folder in `state` is missing", group: name)
            }
        }
        try change { recovery, directory throws(KraftError) in
            try recovery.leave(lost, &directory)
            let snapshots = directory.snapshots
            for name in names {
                let recovered = try recovery.recover(name, &directory) {
                    (source, target, owner) throws(KraftError) in
                    try LostQuorum.transcode(source, target, owner, snapshots)
                }
                done(recovered)
            }
        }
    }

    /// Applies the plan of `kraft-node recover --snapshots`. Repeating the call continues it.
    package func apply(_ plan: VolumePlan) throws(KraftError) {
        defer { withExtendedLifetime(lock) {} }
        try change { recovery, directory throws(KraftError) in
            let snapshots: SnapshotFolder = directory.snapshots
            try recovery.apply(plan, &directory) { (source, target, owner) throws(KraftError) in
                try LostQuorum.transcode(source, target, owner, snapshots)
            }
        }
    }

    /// Removes this node's replicas of groups that were recovered elsewhere.
    package func forget(_ names: [GroupName]) throws(KraftError) {
        try change { recovery, directory throws(KraftError) in
            for name in names { try recovery.forget(name, &directory) }
        }
    }

    /// The smallest segment that fits all commands a server accepts.
    private static let segmentSizeMinimum = 4_352 << 10

    /// Opens the log for writing, removes the drafts of an interrupted recovery, and runs `body`.
    private func change(
        _ body: (inout QuorumRecovery, inout FileLogDirectory) throws(KraftError) -> Void
    ) throws(KraftError) {
        var directory = try FileLogDirectory(dataFolder: folder)
        // If the log is damaged, any of its files may have been truncated.
        let size = max(
            LostQuorum.segmentSizeMinimum, report.segments.map(\.byteCount).max() ?? 0)
        var recovery = try QuorumRecovery(
            &directory, owner: owner, segmentSizeBytes: (size + 4_095) / 4_096 * 4_096,
            seed: UInt64.random(in: .min ... .max))
        let snapshots: SnapshotFolder = directory.snapshots
        recovery.now = GroupTime(milliseconds: EventLoop.wallClockMilliseconds)
        recovery.folderPosition = { [folder] in StateFolders.position(of: $0, $1, in: folder) }
        recovery.writeSnapshot = { bytes, name, owner throws(KraftError) in
            let work = RestoreWork(Engine.Adoption(name: name, owner: owner), snapshots)
            try work.write(bytes).get()
            try work.close().get()
        }
        try recovery.removeDrafts(&directory)
        try body(&recovery, &directory)
    }

    private static let readSizeBytes = 1 << 20

    /// Converts the old group's snapshot into one of the new group, and checks all of it.
    private static func transcode(
        _ source: SnapshotName, _ target: SnapshotName, _ owner: SnapshotOwner,
        _ folder: SnapshotFolder
    ) throws(KraftError) -> UInt64 {
        let work = RestoreWork(Engine.Adoption(name: target, owner: owner), folder)
        do throws(KraftError) {
            let input: File
            do throws(LoopError) { input = try File(folder.path(of: source), .read) } catch {
                throw KraftError(storage: error)
            }
            var offset = 0
            while true {
                let part: [UInt8]
                do throws(LoopError) { part = try input.part(at: offset, readSizeBytes) } catch {
                    throw KraftError(storage: error)
                }
                guard !part.isEmpty else { break }
                offset += part.count
                try work.write(part).get()
            }
            try work.close().get()
            return work.byteCount
        } catch {
            work.abandon()
            throw KraftError(.storage, "\(source.fileName): \(error.message)", group: owner.name)
        }
    }
}
