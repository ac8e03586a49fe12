import KraftLoop

/// Reads and writes a backup in a local folder, with one file `<group>.snap` for each group.
///
/// A file is written as `….part`, synced and then renamed. So it appears under its name whole and
/// durable, or not at all. All calls block, so tasks run them on the `BackupQueue`.
package struct BackupFolder: BackupDestination {
    static let unfinishedSuffix = ".part"
    private static let snapshotSuffix = ".snap"
    private static let partSizeBytes = 1 << 20

    let folder: Folder

    package init(_ path: String) { folder = Folder(path) }

    package static func fileName(of group: String) -> String { group + snapshotSuffix }

    /// Removes the files of a backup that has failed.
    package func empty() throws(KraftError) {
        do throws(LoopError) {
            for name in try folder.names()
            where name.hasSuffix(BackupFolder.snapshotSuffix)
                || name.hasSuffix(BackupFolder.snapshotSuffix + BackupFolder.unfinishedSuffix)
            {
                try folder.remove(name)
            }
        } catch {
            throw KraftError(storage: error)
        }
    }

    /// The names of the groups' files.
    func snapshotNames() throws(KraftError) -> [String] {
        do throws(LoopError) {
            return try folder.names().filter { $0.hasSuffix(BackupFolder.snapshotSuffix) }
        } catch {
            throw KraftError(storage: error)
        }
    }

    /// Reads and checks the files of a backup before a restore. `firstPart` returns a group's
    /// original keys, and `make` makes an empty state machine.
    package func contents<Machine>(
        of files: [String], firstPart: (GroupName) -> KeyPart?,
        make: @escaping @Sendable () -> Machine
    ) throws(KraftError) -> BackupContents<Machine> {
        var contents = try BackupContents(files: files, firstPart: firstPart, make: make) { name in
            let file = try open(name)
            var offset = 0
            return {
                let part = try file.part(at: offset)
                offset += part.count
                return part
            }
        }
        contents.now = GroupTime(milliseconds: EventLoop.wallClockMilliseconds)
        return contents
    }

    package func beginFile(of group: GroupName) throws(KraftError) -> any BackupDraft {
        try begin(BackupFolder.fileName(of: group.string))
    }

    /// Begins a new file. It appears under its name only after `finish`.
    package func begin(_ name: String) throws(KraftError) -> Draft {
        do throws(LoopError) {
            return Draft(
                file: try File(folder.path(of: name + BackupFolder.unfinishedSuffix), .create),
                name: name, folder: folder)
        } catch {
            throw KraftError(storage: error)
        }
    }

    /// A file that is being written.
    package struct Draft: BackupDraft {
        fileprivate let file: File
        fileprivate let name: String
        fileprivate let folder: Folder
        fileprivate var written = 0

        package mutating func append(_ bytes: [UInt8]) throws(KraftError) {
            do throws(LoopError) { try file.write(bytes, at: written) } catch {
                throw KraftError(storage: error)
            }
            written += bytes.count
        }

        package func finish() throws(KraftError) {
            do throws(LoopError) {
                try file.syncAll()
                try folder.move(name + BackupFolder.unfinishedSuffix, to: name)
                try folder.sync()
            } catch {
                throw KraftError(storage: error)
            }
        }
    }

    /// Reads a small file as a whole. Throws `storage` if it doesn't exist or is too large.
    package func read(_ name: String, limit: Int) throws(KraftError) -> [UInt8] {
        var whole: [UInt8] = []
        try read(name) { part throws(KraftError) in
            whole += part
            guard whole.count <= limit else {
                throw KraftError(.storage, "\(folder.path(of: name)): too large")
            }
        }
        return whole
    }

    /// Reads a file from end to end, part by part.
    package func read(
        _ name: String, _ body: ([UInt8]) throws(KraftError) -> Void
    ) throws(KraftError) {
        let file = try open(name)
        var offset = 0
        while true {
            let part = try file.part(at: offset)
            guard !part.isEmpty else { return }
            offset += part.count
            try body(part)
        }
    }

    package func open(_ name: String) throws(KraftError) -> Reader {
        do throws(LoopError) {
            return Reader(file: try File(folder.path(of: name), .read))
        } catch {
            throw KraftError(storage: error)
        }
    }

    /// A file that is being read.
    package struct Reader: Sendable {
        fileprivate let file: File

        package func byteCount() throws(KraftError) -> Int {
            do throws(LoopError) { return try file.size() } catch {
                throw KraftError(storage: error)
            }
        }

        /// Up to 1 MiB from `offset` on; empty at the end of the file.
        package func part(at offset: Int) throws(KraftError) -> [UInt8] {
            do throws(LoopError) {
                let count = min(BackupFolder.partSizeBytes, try file.size() - offset)
                return count > 0 ? try file.part(at: offset, count) : []
            } catch {
                throw KraftError(storage: error)
            }
        }
    }
}

extension File {
    /// At most `count` bytes; fewer at the end.
    func part(at offset: Int, _ count: Int) throws(LoopError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        let result = bytes.withUnsafeMutableBytes { buffer -> Result<Int, LoopError> in
            do throws(LoopError) {
                return .success(try read(into: buffer, at: offset))
            } catch {
                return .failure(error)
            }
        }
        bytes.removeLast(count - (try result.get()))
        return bytes
    }
}
