/// Where the files of a backup go, one for each group. All calls may block.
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
