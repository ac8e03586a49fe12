import KraftLoop

extension LogFolder {
    /// The node and cluster of a log that still has segments of format 2; otherwise nil. That node's
    /// next start converts the log. Throws `storage` if a newer version has written the log.
    package static func earlyOwner(_ path: String) throws(KraftError) -> LogReport.Owner? {
        let folder = Folder(Folder(path).path(of: FileLogDirectory.folderName))
        let headers = try FileLogDirectory(logFolder: folder).checkedHeaders()
        return headers.compactMap(FormatVersion.earlyOwner).first
    }
}
