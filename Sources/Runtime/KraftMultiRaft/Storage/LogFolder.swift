import KraftLoop

/// Inspects the log in a data folder without starting a node, for `kraft-node`'s commands and its
/// checks before a start.
///
/// A node may be running on the folder, so everything here only reads. The exception is `clear`,
/// which takes the folder's lock.
package enum LogFolder {
    /// Reading while a node writes can look like damage. Damage is reported only if it is still
    /// there at this attempt.
    private static let attemptLimit = 4

    /// Reads the log of a data folder, or of its subfolder `wal`. Nil if there is none.
    ///
    /// `pause` is called before each further attempt. Blocks while reading the log. Throws
    /// `storage` if the files can't be read.
    package static func report(
        of path: String, pause: () -> Void
    ) throws(KraftError) -> LogReport? {
        guard let folder = find(path) else { return nil }
        try FileLogDirectory(logFolder: folder).checkedHeaders()
        var attempt = 1
        while true {
            var directory = FileLogDirectory(logFolder: folder)
            do throws(KraftError) {
                var report = try LogReport.read(&directory)
                check(&report, directory.snapshots)
                if report.isSound || attempt == attemptLimit { return report }
            } catch {
                // A segment may have been freed since the folder was listed.
                if attempt == attemptLimit { throw error }
            }
            attempt += 1
            pause()
        }
    }

    /// Whether a data folder has a log.
    package static func exists(in path: String) throws(KraftError) -> Bool {
        try !FileLogDirectory(dataFolder: Folder(path)).segmentNumbers().isEmpty
    }

    /// The node and cluster of a data folder's log; nil if there is none, or it can't be read.
    package static func owner(of path: String) -> LogReport.Owner? {
        (try? FileLogDirectory(dataFolder: Folder(path)).checkedHeaders())?.lazy
            .compactMap(FormatVersion.owner).first
    }

    /// Whether a data folder has a sound log without any group, and no snapshots.
    package static func isBlank(_ path: String) -> Bool {
        guard let report = try? report(of: path, pause: {}) else { return false }
        let snapshots = try? SnapshotFolder(dataFolder: Folder(path)).names()
        return report.isSound && report.groups.isEmpty && snapshots?.isEmpty == true
    }

    /// Empties a blank data folder (see `isBlank`): removes the files named in `others`, and then
    /// the node's own files. Does nothing if the folder isn't blank or is in use. The order of the
    /// removals ensures that a node can still open the folder after a crash in between.
    package static func clear(_ path: String, with others: [String]) throws(KraftError) {
        let (folder, directory) = (Folder(path), try FileLogDirectory(dataFolder: Folder(path)))
        let numbers = try directory.segmentNumbers()
        do throws(LoopError) {
            guard let lock = try FolderLock.take(folder) else { return }
            defer { lock.release() }
            guard isBlank(path) else { return }
            for name in others + [TrappedGroups.fileName, FileLogDirectory.mark(of: folder).name] {
                try folder.remove(name)
            }
            try folder.sync()
            try directory.snapshots.mark.folder.remove(directory.snapshots.mark.name)
            for number in numbers.reversed() { try directory.removeFile(number) }
            for name in try directory.folder.names() where name.hasSuffix(Folder.temporarySuffix) {
                try directory.folder.remove(name)
            }
            try directory.folder.sync()
            for part in [directory.folder, directory.snapshots.mark.folder] { part.removeIfEmpty() }
            try folder.remove(FolderLock.fileName)
        } catch {
            throw KraftError(storage: error)
        }
    }

    /// Verifies the snapshots that the log refers to, and adds any damage to the report.
    private static func check(_ report: inout LogReport, _ folder: SnapshotFolder) {
        let names = (try? folder.names()) ?? []
        for group in report.groups {
            guard let name = group.snapshot?.name, names.contains(name),
                let failure = SnapshotFileReader.verify(folder.path(of: name), name: name)
            else { continue }
            report.damages.append(
                .init(place: nil, reason: "group \(group.name): \(failure.description)"))
        }
    }

    private static func find(_ path: String) -> Folder? {
        let wal = Folder(Folder(path).path(of: FileLogDirectory.folderName))
        if (try? wal.names()) != nil { return wal }
        let folder = Folder(path)
        guard let names = try? folder.names() else { return nil }
        let isWal = path.split(separator: "/").last == Substring(FileLogDirectory.folderName)
        return isWal || names.contains { FileLogDirectory.number(of: $0) != nil } ? folder : nil
    }
}
