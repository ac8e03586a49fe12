import KraftLoop

extension LogFolder {
    /// The node and cluster of a log that still has segments of format 2; otherwise nil. That node's
    /// next start converts the log. Throws `storage` if a newer version has written the log.
    package static func earlyOwner(_ path: String) throws(KraftError) -> LogReport.Owner? {
        let folder = Folder(Folder(path).path(of: FileLogDirectory.folderName))
        let headers = try FileLogDirectory(logFolder: folder).checkedHeaders()
        return headers.compactMap(FormatVersion.earlyOwner).first
    }

    /// Throws `storage` unless the disk has space to convert such a log, one segment at a time.
    package static func checkSpaceToConvert(_ path: String) throws(KraftError) {
        let folder = Folder(Folder(path).path(of: FileLogDirectory.folderName))
        let log = FileLogDirectory(logFolder: folder)
        let sizes: [Int] = try log.segmentNumbers().compactMap {
            try? File(log.path(of: $0), .read).size()
        }
        guard let free = folder.freeSizeBytes, let needed = sizes.max(), free < needed else {
            return
        }
        throw KraftError(
            .storage,
            "the data folder can't be converted from format 2: that needs space for one log "
                + "segment of \(needed) bytes, and \(free) are free. Make room, and start again")
    }
}
