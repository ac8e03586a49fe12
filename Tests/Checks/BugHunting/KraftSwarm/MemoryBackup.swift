import KraftCalls

/// The files of a backup.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class MemoryBackup: BackupDestination, @unchecked Sendable {
    private struct Draft: BackupDraft {
        let backup: MemoryBackup
        let name: String
        var bytes: [UInt8] = []

        mutating func append(_ more: [UInt8]) { bytes += more }
        func finish() { backup.files[name] = bytes }
    }

    private var files: [String: [UInt8]] = [:]

    func beginFile(of group: GroupName) -> any BackupDraft {
        Draft(backup: self, name: group.string)
    }
    func empty() { files = [:] }

    func contents<Machine>(_ make: @escaping @Sendable () -> Machine) throws(KraftError)
        -> BackupContents<Machine>
    {
        let open: BackupContents<Machine>.Open = { [files] name in
            var unread = files[name]
            return { unread.take() ?? [] }
        }
        return try BackupContents(
            files: files.keys.sorted(), firstPart: { _ in nil }, make: make,
            open: open)
    }
}
