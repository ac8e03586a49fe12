import KraftAdmin
import KraftKeyValue
import KraftMultiRaft

/// The keys of a backup, whichever groups they were in.
///
/// Once groups have been split or merged, or have moved keys, they own other keys than those of a
/// new cluster. Their files don't fit there. So the keys are divided anew, by the new cluster's
/// routing. They keep their versions and expiry times, and the locks of transactions under way.
struct BackupKeys {
    let manifest: BackupManifest
    let folder: BackupFolder

    /// How much of the backup is kept in memory, roughly. The files are read again for each such
    /// part.
    private static let memoryBytes: UInt64 = 1 << 30
    /// More entries than a group can have had. The versions of keys that came from another group
    /// may be as far above the indexes in the backup. Nodes don't believe indexes above 2^48.
    private static let versionRoom: UInt64 = 1 << 42

    /// Whether some group owned other keys than when its cluster began. Its epoch rises with each
    /// change.
    var haveMoved: Bool {
        let first = BootstrapRouting(
            kind: manifest.router, groupCount: manifest.routedGroups.count)
        return manifest.groups.contains { $0.epoch > Epoch.first.rawValue }
            || first?.groups.map(\.string).sorted() != manifest.routedGroups
    }

    /// No key had a later version.
    var lastVersion: LogIndex {
        LogIndex((manifest.groups.map(\.index).max() ?? 0) + BackupKeys.versionRoom)
    }

    /// The groups of a new cluster, and the keys that each of them owns.
    ///
    /// Throws `conflict` if they have been split or merged already.
    static func parts(
        of sharding: RoutingInfo
    ) throws(KraftError) -> [(group: String, part: KeyPart)] {
        let names = sharding.names
        let isNew = sharding.groups.allSatisfy { $0.epoch ?? 1 <= Epoch.first.rawValue }
        guard isNew, let router = try? sharding.bootstrap?.router(),
            case let parts = router.parts.map({ (group: $0.group.string, part: $0.part) }),
            parts.map({ $0.group }).sorted() == names
        else {
            throw KraftError(
                .conflict,
                "the cluster's groups have been split or merged, or have moved keys: restore the "
                    + "backup into a new cluster")
        }
        return parts
    }

    /// How many groups of a new cluster to fill at a time.
    func groupsAtOnce(of count: Int) -> Int {
        let total = manifest.groups.reduce(1) { $0 + $1.bytes }
        return Int(max(1, min(UInt64(count), UInt64(count) * BackupKeys.memoryBytes / total)))
    }

    /// The content of some groups, which own these parts.
    ///
    /// Throws `storage` if a file can't be read, or has keys that are in another one, too.
    func stores(for parts: [KeyPart]) throws(KraftError) -> [KeyValueStore] {
        var stores = parts.map { _ in NodeRunner.makeStore() }
        for item in manifest.groups {
            var store = try read(item).store
            for place in parts.indices {
                let found = store.split(off: parts[place])
                var isNew = true
                _ = found.walkKeys(from: 0) { key in
                    isNew = stores[place].version(of: key) == .zero
                    return isNew
                }
                guard isNew else {
                    throw KraftError(
                        .storage,
                        "\(item.file): has keys that are in another file, too. They moved while "
                            + "the backup was made")
                }
                stores[place].absorb(found)
            }
        }
        return stores
    }

    /// The sessions of all files, and whether a file has a key that its group doesn't own among these
    /// parts.
    func survey(
        _ parts: [(group: String, part: KeyPart)]
    ) throws(KraftError) -> (sessions: BackupSessions, isMisplaced: Bool) {
        var sessions = BackupSessions()
        var isMisplaced = false
        for item in manifest.groups {
            var (store, scan) = try read(item)
            if let own = parts.first(where: { $0.group == item.name }) {
                _ = store.split(off: own.part)
            }
            isMisplaced = isMisplaced || store.keyCount > 0
            do { try sessions.add(scan) } catch {
                throw KraftError(.storage, "\(item.file): \(error)")
            }
        }
        return (sessions, isMisplaced)
    }

    private func read(
        _ item: BackupManifest.Item
    ) throws(KraftError) -> (store: KeyValueStore, scan: SnapshotScan) {
        let file = try folder.open(item.file)
        // A piece must stay where it is until the store asks for the next one.
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: SnapshotEncoder.pieceSizeLimitBytes, alignment: 16)
        defer { buffer.deallocate() }
        var scan = SnapshotScan()
        var offset = 0
        var waiting: [[UInt8]] = []
        var pieces = SnapshotPieces {
            while waiting.isEmpty {
                let part = try file.part(at: offset)
                guard !part.isEmpty else { return nil }
                offset += part.count
                try part.withUnsafeBytes { bytes in
                    try scan.receive(bytes) { found in
                        if case .piece(let piece) = found { waiting.append(Array(piece)) }
                    }
                }
            }
            let piece = waiting.removeFirst()
            buffer.copyBytes(from: piece)
            return UnsafeRawBufferPointer(rebasing: buffer[..<piece.count])
        }
        var store = NodeRunner.makeStore()
        do {
            try store.restore(from: &pieces)
        } catch {
            throw KraftError(.storage, "\(item.file): can't be read: \(error)")
        }
        return (store, scan)
    }

    /// A backup of a new group, but with this content. The group can adopt it.
    ///
    /// - `backup`: the group's own. It says who the group is, and has no sessions of the old
    ///   cluster. These don't know what was done in other groups, and would let it be done again.
    /// - `version`: the group's next versions are later.
    /// - `sessions`: those of all groups of the old cluster, which the group gets.
    static func replacing(
        contentOf backup: [UInt8], with store: KeyValueStore, after version: LogIndex,
        sessions: BackupSessions? = nil
    ) throws -> [UInt8] {
        var scan = SnapshotScan()
        var engineState: [UInt8] = []
        try backup.withUnsafeBytes { bytes in
            try scan.receive(bytes) { found in
                if case .engineState(let part) = found { engineState.append(contentsOf: part) }
            }
        }
        guard var name = scan.name else { throw KraftError(.storage, "not a backup") }
        name.position.index = max(name.position.index, version)
        var encoder = SnapshotEncoder(name: name)
        var file = ByteWriter()
        encoder.begin(engineState: try sessions?.engineState(of: scan) ?? engineState, into: &file)
        var snapshot = store.snapshot()
        var piece = ByteWriter()
        while snapshot.writePiece(into: &piece) {
            piece.bytes.withUnsafeBytes { encoder.piece($0, into: &file) }
            piece.removeAll()
        }
        encoder.end(into: &file)
        return file.bytes
    }
}
