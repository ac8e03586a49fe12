import KraftLoop

/// Holds a folder while a backup is written into it, so that a failed backup never blocks its retry.
///
/// The folder and its subfolders have a marker file until the backup is whole. A later backup deletes
/// only a backup's files beside a marker, and only if no process has locked it. All calls block.
package struct UnfinishedBackup: Sendable {
    fileprivate static let marker: String = "backup.unfinished"
    fileprivate static let manifest: String = "manifest.json"

    private let root: Folder
    private let lock: FolderLock

    /// Creates the folder, for its owner alone, or removes what an interrupted backup has left there.
    /// Throws `conflict` if it holds anything else, or another backup is writing to it.
    package init(_ path: String) throws(KraftError) {
        let root = Folder(path)
        try Self.onDisk { () throws(LoopError) in try root.make(isPrivate: true) }
        let earlier: [Leftover] = try Self.leftovers(in: root)
        root.makePrivate()
        // Never mark files: the backup that has written them may have finished since.
        if earlier.allSatisfy(\.files.isEmpty) { try Self.mark(root) }
        guard let lock = FolderLock.takeIfPossible(root, name: Self.marker) else {
            throw KraftError(.conflict, "\(path): another backup is being written there")
        }
        self.root = root
        self.lock = lock
        try removeFiles()
        try Self.mark(root)
    }

    /// Creates the subfolder of a further keyspace.
    package func folder(of keyspace: String) throws(KraftError) -> BackupFolder {
        let inner = Folder(root.path(of: keyspace))
        try Self.mark(inner)
        return BackupFolder(inner.path)
    }

    /// Declares the backup whole, with these further keyspaces.
    package func finish(keyspaces: [String] = []) throws(KraftError) {
        defer { lock.release() }
        try Self.onDisk { () throws(LoopError) in
            for folder in [root] + keyspaces.map({ Folder(root.path(of: $0)) }) {
                try folder.remove(Self.marker)
                try folder.sync()
            }
        }
    }

    /// Removes what was written. If that fails, the marker stays for the next backup.
    package func abandon() {
        defer { lock.release() }
        try? root.remove(Self.manifest)
        if (try? removeFiles()) != nil { try? root.remove(Self.marker) }
    }

    /// The files that a backup has written in one folder, without the marker.
    private typealias Leftover = (folder: Folder, files: [String])

    private func removeFiles() throws(KraftError) {
        for (folder, files) in try Self.leftovers(in: root) {
            try Self.onDisk { () throws(LoopError) in
                for name in files { try folder.remove(name) }
                guard folder.path != root.path else { return }
                try folder.remove(Self.marker)
                folder.removeIfEmpty()
            }
        }
    }

    private static func leftovers(in folder: Folder, isRoot: Bool = true) throws(KraftError)
        -> [Leftover]
    {
        let names: [String] = try onDisk { () throws(LoopError) in try folder.names() }
        let isMarked: Bool = names.contains(marker)
        var found: [Leftover] = []
        var files: [String] = []
        for name in names where name != marker && name != "lost+found" {
            let inner = Folder(folder.path(of: name))
            // The root's manifest says that the backup is whole, even beside a marker.
            let isOfBackup: Bool =
                [".snap", ".snap.part", ".json.part"].contains(where: name.hasSuffix)
                || name == (isRoot ? "tokens.json" : manifest)
            if isMarked, isOfBackup {
                files.append(name)
            } else if isRoot, name.hasPrefix("kraft-"), let held = try? inner.names(),
                isMarked || held.isEmpty
            {
                found += try leftovers(in: inner, isRoot: false)
            } else {
                throw KraftError(
                    .conflict,
                    "\(folder.path): the folder isn't empty, it has \(name); name another")
            }
        }
        return found + [(folder, files)]
    }

    private static func mark(_ folder: Folder) throws(KraftError) {
        try onDisk { () throws(LoopError) in
            try folder.make(isPrivate: true)
            _ = try File(folder.path(of: marker), .reuse)
            try folder.sync()
        }
    }

    private static func onDisk<Value>(_ body: () throws(LoopError) -> Value) throws(KraftError)
        -> Value
    {
        do { return try body() } catch { throw KraftError(storage: error) }
    }
}

extension BackupFolder {
    /// Throws `storage` if the folder has the marker of an unfinished backup, and no manifest.
    package func refuseIfUnfinished() throws(KraftError) {
        guard let names = try? folder.names(), names.contains(UnfinishedBackup.marker),
            !names.contains(UnfinishedBackup.manifest)
        else { return }
        throw KraftError(
            .storage,
            "\(folder.path): the backup is unfinished: it is still running, or was interrupted; "
                + "wait for it, or back up again")
    }
}
