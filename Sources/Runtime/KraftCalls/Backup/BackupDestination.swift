/// Where `ClusterBackup` writes a backup, with one file for each Raft group. `BackupFolder`
/// implements it for a folder on disk. All calls may block, so they run on the `BackupQueue`.
package protocol BackupDestination: Sendable {
    func beginFile(of group: GroupName) throws(KraftError) -> any BackupDraft
    /// Removes the files of a backup that has failed.
    func empty() throws(KraftError)
}

/// A file that is being written.
package protocol BackupDraft {
    mutating func append(_ bytes: [UInt8]) throws(KraftError)
    /// Makes the file durable, and lets it appear under its name.
    func finish() throws(KraftError)
}
