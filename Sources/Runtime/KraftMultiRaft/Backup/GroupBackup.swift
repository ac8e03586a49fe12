import KraftLoop

/// A readable backup of one group: a snapshot of its state with every write that was acknowledged,
/// through any node, before the backup was requested.
///
/// It stays readable even if newer snapshots replace it. Release it after reading: until then its
/// file takes up space.
///
/// <!-- snippet: let kraft: KraftMultiRaft; func save(_ bytes: [UInt8]) {} -->
/// ```swift
/// let backup = try await kraft.backup(of: "orders")
/// for offset in stride(from: 0, to: backup.byteCount, by: 1 << 20) {
///     save(try await backup.read(at: offset, count: 1 << 20))
/// }
/// ```
public final class GroupBackup: Sendable {
    /// The file's name in the node's folder. It says what the file holds.
    public let name: SnapshotName
    /// The group whose state the backup holds.
    public let group: GroupName
    /// The size of the backup's file.
    public let byteCount: Int
    private let file: File

    init(_ file: File, _ name: SnapshotName, group: GroupName, byteCount: Int) {
        (self.file, self.name) = (file, name)
        (self.group, self.byteCount) = (group, byteCount)
    }

    /// The last entry that the backup includes.
    public var position: EntryPosition { name.position }

    /// At most `count` bytes from `offset` on; empty at the end.
    ///
    /// This doesn't check that the bytes are intact; only a reader of the whole file can do that.
    /// See `SnapshotScan`.
    ///
    /// - Throws: `storage` if the disk fails.
    public func read(at offset: Int, count: Int) async throws(KraftError) -> [UInt8] {
        let wanted = min(count, byteCount - offset)
        guard wanted > 0 else { return [] }
        return try await BackupQueue.run { [file] () -> Result<[UInt8], KraftError> in
            do throws(LoopError) {
                let bytes = try file.part(at: offset, wanted)
                guard bytes.count == wanted else {
                    return .failure(KraftError(.storage, "\(file.path): the file was truncated"))
                }
                return .success(bytes)
            } catch {
                return .failure(KraftError(storage: error))
            }
        }.get()
    }
}
