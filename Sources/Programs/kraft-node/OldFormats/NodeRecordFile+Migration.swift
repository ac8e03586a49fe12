import KraftKeyValueService
import KraftLoop
import KraftMultiRaft

extension NodeRecordFile {
    /// If the folder's log has format 2, records what that implies: keys are placed by their whole
    /// hash, and replicas by hand. Call this before the log is opened, because that converts it.
    /// Throws `storage`, also for a folder of a newer version.
    ///
    /// - `isOwner`: whether this node owns the log, and so will open it. If not, the file is left
    ///   alone, because the older version may still need it.
    func migrate(if isOwner: (LogReport.Owner) -> Bool = { _ in true }) throws(KraftError) {
        guard let owner = try LogFolder.earlyOwner(directory), isOwner(owner) else { return }
        let lock: FolderLock?
        do throws(LoopError) { lock = try FolderLock.take(Folder(directory)) } catch {
            throw KraftError(.storage, error.description)
        }
        guard let lock else {
            throw KraftError(.conflict, "data folder \(directory) is in use by another process")
        }
        defer { lock.release() }
        // A node that has ended before it wrote the record has no groups.
        guard var record = try read() else { return }
        // Release 0.2.0 can't read the new record, so a full disk must end the start before this.
        try LogFolder.checkSpaceToConvert(directory)
        record.routing = record.routing?.withWholeKeys
        record.placement = .manual
        try write(record)
    }
}
