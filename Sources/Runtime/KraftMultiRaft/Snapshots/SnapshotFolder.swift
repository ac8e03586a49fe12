import KraftLoop

/// The folder with the snapshots, `snapshots/<group>-<index>-<term>-<nonce>.snap`.
///
/// All calls block. A file gets its name only when it is complete and durable. Until then it is
/// called `….snap.part`; such files left by a crash are removed by `tidy`.
struct SnapshotFolder: Sendable {
    static let folderName = "snapshots"
    private static let unfinishedSuffix = ".part"

    private let folder: Folder

    init(dataFolder: Folder) { folder = Folder(dataFolder.path(of: SnapshotFolder.folderName)) }

    /// The marker file with the id of the log that these snapshots belong to. It is hidden, so that
    /// it stays when somebody removes all snapshots.
    var mark: MarkFile { MarkFile(folder: folder, name: ".id") }

    /// For the temporary files of machines that read backups. `tidy` removes what they leave in a crash.
    var scratchPath: String { folder.path }

    /// Creates the folder, and removes unfinished files.
    func tidy() throws(LoopError) {
        try folder.make(isPrivate: true)
        for name in try folder.names() where name.hasSuffix(SnapshotFolder.unfinishedSuffix) {
            try folder.remove(name)
        }
    }

    /// Finds the snapshot folder beside a folder of log segments. Creates and removes nothing.
    init(besideLog log: Folder) {
        // If `wal` is a symbolic link, `..` leads elsewhere.
        let isNamed = log.path.split(separator: "/").last == Substring(FileLogDirectory.folderName)
        let parent = Folder(isNamed ? log.parentPath : log.path(of: ".."))
        folder = Folder(parent.path(of: SnapshotFolder.folderName))
    }

    func path(of name: SnapshotName) -> String { folder.path(of: name.fileName) }

    func unfinishedPath(of name: SnapshotName) -> String {
        path(of: name) + SnapshotFolder.unfinishedSuffix
    }

    /// The complete snapshots in the folder. Other files are ignored.
    func names() throws(LoopError) -> [SnapshotName] {
        do throws(LoopError) {
            return try folder.names().compactMap { SnapshotName(fileName: $0) }
        } catch {
            if error.isNoSuchFile { return [] }
            throw error
        }
    }

    /// Gives an unfinished file its final name. Its content must be durable.
    func finish(_ name: SnapshotName) throws(LoopError) {
        try folder.move(name.fileName + SnapshotFolder.unfinishedSuffix, to: name.fileName)
        try folder.sync()
    }

    /// Removes a snapshot, finished or not. It may reappear after a power failure; nothing relies
    /// on its removal.
    func remove(_ name: SnapshotName) throws(LoopError) {
        try folder.remove(name.fileName + SnapshotFolder.unfinishedSuffix)
        try folder.remove(name.fileName)
    }
}
