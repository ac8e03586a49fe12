import KraftMultiRaft

/// Reads a backup folder for a restore. Each service calls `read` for its own keyspaces. `finish`
/// then fails if a keyspace is left that no service has asked for. All calls block.
///
/// The folder holds its main keyspace directly, and each further keyspace (a companion) in a
/// subfolder.
package struct BackupReader {
    /// A keyspace's contents, whose state machine takes part in transactions.
    package typealias Contents<Machine: KeyedStateMachine> = BackupContents<
        TransactionalMachine<Machine>
    >

    /// Whether a service has read the main keyspace. The backup then consists of only that
    /// keyspace.
    package private(set) var hasReadMain: Bool = false
    /// The memory that one copy of all keyspaces read so far takes.
    package private(set) var memoryBytes: Int = 0
    /// Reports something that doesn't stop the restore.
    package let warn: (String) -> Void

    private let path: String
    private let manifest: BackupManifest
    private let tell: (String) -> Void
    /// The companions that no service has asked for yet.
    private var unread: Set<String>

    /// - Parameter tell: Gets one line about each keyspace that is sound.
    package init(
        _ path: String, tell: @escaping (String) -> Void, warn: @escaping (String) -> Void
    ) throws(KraftError) {
        (self.path, self.tell, self.warn) = (path, tell, warn)
        manifest = try BackupFolder(path).manifest()
        unread = Set(manifest.companions ?? [])
    }

    /// Reads and checks all files of a keyspace. Nil if the backup doesn't have it.
    ///
    /// - Parameter mayBeAlone: The keyspace can be restored from a backup of nothing else.
    /// - Parameter unit: What `count` counts, such as "jobs".
    package mutating func read<Machine>(
        _ name: String, _ division: KeyDivision, mayBeAlone: Bool = false, counting unit: String,
        by count: (Machine) -> Int, _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) -> Contents<Machine>? {
        let isMain: Bool = mayBeAlone && name == manifest.keyspace
        guard isMain || unread.remove(name) != nil else { return nil }
        if isMain { hasReadMain = true }
        let folder = BackupFolder(isMain ? path : "\(path)/\(name)")
        let items: [BackupManifest.Item] = try folder.manifest().groups
        for item in items { try folder.check(item) }
        let contents: Contents<Machine> = try folder.contents(
            of: items.map(\.file), firstPart: KeyspaceTable(name, division).firstPart
        ) {
            TransactionalMachine(make())
        }
        if let gap = contents.gap {
            throw KraftError(.storage, "the backup doesn't have all of \(name): \(gap)")
        }
        let itemCount: Int = try contents.verify {
            memoryBytes += $0.stateSize?.memoryBytes ?? 0
            return count($0.machine)
        }.itemCount
        let byteCount: UInt64 = items.reduce(0) { $0 + $1.bytes }
        tell("\(name) is sound: \(items.count) groups, \(byteCount) bytes, \(itemCount) \(unit)")
        return contents
    }

    /// Leaves out the unread keyspaces whose names begin with `prefix`.
    package mutating func skip(prefix: String) { unread = unread.filter { !$0.hasPrefix(prefix) } }

    /// Throws `conflict` if the backup has a keyspace that no service has read or skipped.
    package func finish() throws(KraftError) {
        guard let name = unread.min() else { return }
        throw KraftError(
            .conflict, "the backup has the keyspace \(name), which this version can't restore")
    }
}

extension BackupFolder {
    package func manifest() throws(KraftError) -> BackupManifest {
        try refuseIfUnfinished()
        return try BackupManifest(
            try read(BackupManifest.fileName, limit: BackupManifest.sizeLimitBytes))
    }

    /// Reads and checks one group's whole file.
    @discardableResult
    package func check(_ item: BackupManifest.Item) throws(KraftError) -> BackupFacts {
        var check = BackupCheck()
        func damaged(_ reason: String) -> KraftError {
            KraftError(.storage, "\(item.file): \(reason)")
        }
        try read(item.file) { part throws(KraftError) in
            let damage = part.withUnsafeBytes { bytes -> SnapshotDecoder.Damage? in
                do throws(SnapshotDecoder.Damage) {
                    try check.add(bytes)
                    return nil
                } catch {
                    return error
                }
            }
            if let damage { throw damaged("\(damage)") }
        }
        let facts: BackupFacts
        do throws(SnapshotDecoder.Damage) { facts = try check.finish() } catch {
            throw damaged("\(error)")
        }
        guard BackupManifest.Item(facts) == item else {
            throw damaged("not the file described by the manifest")
        }
        return facts
    }
}
