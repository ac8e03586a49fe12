import KraftLoop

/// The engine's access to the files of the write-ahead log that its groups share: the segments
/// `wal/0000000000000001.seg` and so on, and the snapshot folder beside them.
///
/// The engine recovers through this type when the node starts. Later, `LogFiles` uses it on the
/// thread pool. All calls block.
///
/// The data folder and the snapshot folder each have a marker file (a mark) with the log's id. The
/// marks reveal a folder that is missing, for instance on an unmounted volume, or that belongs to
/// another log. So opening creates and removes nothing; `mark(store:)` tidies up afterwards.
struct FileLogDirectory: LogDirectory {
    static let folderName = "wal"
    private static let suffix = ".seg"
    private static let digits = 16

    let folder: Folder
    let snapshots: SnapshotFolder
    private var mark: MarkFile { FileLogDirectory.mark(of: Folder(folder.parentPath)) }

    var markPaths: [String] { [mark, snapshots.mark].map { $0.folder.path(of: $0.name) } }

    /// The file that says that a data folder has been used.
    static func mark(of dataFolder: Folder) -> MarkFile { MarkFile(folder: dataFolder, name: "id") }

    init(dataFolder: Folder) throws(KraftError) {
        folder = Folder(dataFolder.path(of: FileLogDirectory.folderName))
        snapshots = SnapshotFolder(dataFolder: dataFolder)
        try checkedHeaders()
    }

    /// The log ids in the two marks. An id is nil if its mark is missing, and 0 if it is damaged.
    func marks() throws(KraftError) -> FolderMarks? {
        let ids = try [mark, snapshots.mark].map { file throws(KraftError) in
            try file.read().map {
                $0.count == 2 && $0[0] == $0[1] ? UInt64($0[0], radix: 16) ?? 0 : 0
            }
        }
        return FolderMarks(folder: ids[0], snapshots: ids[1])
    }

    /// Removes the unfinished files that a crash has left, and writes the log's id into both marks.
    func mark(store: UInt64) throws(KraftError) {
        do throws(LoopError) {
            try snapshots.tidy()
            for name in try folder.names() where name.hasSuffix(Folder.temporarySuffix) {
                try folder.remove(name)
            }
        } catch {
            throw KraftError(storage: error)
        }
        // Each mark has the id twice, so that damage doesn't look like another log's id.
        let id = Array(repeating: String(store, radix: 16), count: 2)
        if try snapshots.mark.write(id) { try mark.write(id) }
    }

    /// Opens the folder for reading only: creates and removes nothing.
    ///
    /// - Parameter folder: The folder with the segments, not the data folder.
    init(logFolder folder: Folder) {
        self.folder = folder
        snapshots = SnapshotFolder(besideLog: folder)
    }

    static func name(of number: UInt64) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, FileLogDirectory.digits - digits.count))
            + digits + suffix
    }

    /// Nil for files that aren't segments.
    static func number(of name: String) -> UInt64? {
        guard name.hasSuffix(suffix), let number = UInt64(name.dropLast(suffix.count)),
            FileLogDirectory.name(of: number) == name
        else { return nil }
        return number
    }

    func path(of number: UInt64) -> String { folder.path(of: FileLogDirectory.name(of: number)) }

    func segmentNumbers() throws(KraftError) -> [UInt64] {
        do {
            return try folder.names().compactMap(FileLogDirectory.number).sorted()
        } catch {
            if error.isNoSuchFile { return [] }
            throw KraftError(storage: error)
        }
    }

    /// The first block of each segment that can be read. Throws `storage` if a newer version has
    /// written one.
    @discardableResult
    func checkedHeaders() throws(KraftError) -> [[UInt8]] {
        let headers = ((try? segmentNumbers()) ?? []).compactMap { number in
            try? [UInt8](unsafeUninitializedCapacity: Block.alignment) { buffer, count in
                count = try File(path(of: number), .read).read(into: .init(buffer), at: 0)
            }
        }
        _ = try FormatVersion.oldest(among: headers)
        return headers
    }

    func load(segment number: UInt64) throws(KraftError) -> Block {
        do throws(LoopError) {
            let file = try File(path(of: number), .read)
            let block = Block(capacity: try file.size())
            try block.load { (buffer) throws(LoopError) in try file.read(into: buffer, at: 0) }
            return block
        } catch {
            throw KraftError(storage: error)
        }
    }

    func snapshotNames() throws(KraftError) -> [SnapshotName] {
        do {
            return try snapshots.names()
        } catch {
            throw KraftError(storage: error)
        }
    }

    func prepare(_ segment: SegmentPreparation) throws(KraftError) {
        let preparation = preparation(of: segment)
        do {
            try folder.make(isPrivate: true)
            while try !preparation.advance(by: segment.sizeBytes) {}
        } catch {
            throw KraftError(storage: error)
        }
    }

    func preparation(of segment: SegmentPreparation) -> FilePreparation {
        FilePreparation(
            FileLogDirectory.name(of: segment.number), in: folder, sizeBytes: segment.sizeBytes,
            header: segment.header, recycling: segment.recycles.map(FileLogDirectory.name),
            spareBytes: segment.spareBytes)
    }

    func removeFile(_ number: UInt64) throws(LoopError) {
        try folder.remove(FileLogDirectory.name(of: number))
    }

    func rewrite(
        segment number: UInt64, offset: Int, _ bytes: UnsafeRawBufferPointer
    ) throws(KraftError) {
        do throws(LoopError) {
            try File(path(of: number), .write).write([bytes], at: offset)
        } catch {
            throw KraftError(storage: error)
        }
    }

    func sync() throws(KraftError) {
        do throws(LoopError) {
            for name in try folder.names() where FileLogDirectory.number(of: name) != nil {
                try File(folder.path(of: name), .write).syncAll()
            }
            try folder.sync()
        } catch {
            throw KraftError(storage: error)
        }
    }
}

extension KraftError {
    init(storage error: LoopError) { self.init(.storage, error.description) }
}
