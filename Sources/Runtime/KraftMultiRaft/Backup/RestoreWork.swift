import KraftLoop

/// A backup that is being converted into a snapshot of the group that will adopt it.
///
/// A snapshot file names its group and its members, so a backup can't be used as it is. This class
/// checks the incoming bytes, rewrites them for the target group (`adoption`), and writes the
/// result into the snapshot folder. `KraftMultiRaft.restore` and `LostQuorum` use it. All calls
/// block.
///
/// `@unchecked Sendable`: the caller awaits each call, so only one runs at a time.
final class RestoreWork: @unchecked Sendable {
    let adoption: Engine.Adoption
    private let folder: SnapshotFolder
    private var transcoder: SnapshotTranscoder
    private var writer = ByteWriter()
    private var file: File?
    private var written = 0
    private var unsynced = 0

    init(_ adoption: Engine.Adoption, _ folder: SnapshotFolder) {
        (self.adoption, self.folder) = (adoption, folder)
        transcoder = SnapshotTranscoder(into: adoption.name, owner: adoption.owner)
    }

    var byteCount: UInt64 { UInt64(written) }
    /// The memory that the state takes, after `finish`.
    private(set) var memoryBytes: Int = 0

    /// Checks the next bytes, converts and writes them. Fails with `badRequest` if they aren't from
    /// a backup, `storage` if the disk fails.
    func write(_ bytes: [UInt8]) -> Result<Void, KraftError> {
        Result { () throws(KraftError) in
            try receive(bytes)
            do throws(LoopError) { try writeOut() } catch { throw KraftError(storage: error) }
        }
    }

    private func receive(_ bytes: [UInt8]) throws(KraftError) {
        let damage = bytes.withUnsafeBytes { bytes -> SnapshotDecoder.Damage? in
            do throws(SnapshotDecoder.Damage) {
                try transcoder.receive(bytes, into: &writer)
                return nil
            } catch {
                return error
            }
        }
        if let damage { throw RestoreWork.bad("the backup is \(damage)", adoption) }
    }

    private func writeOut() throws(LoopError) {
        guard writer.count > 0 else { return }
        let file: File
        if let known = self.file {
            file = known
        } else {
            file = try File(folder.unfinishedPath(of: adoption.name), .create)
            self.file = file
        }
        try file.write(writer.bytes, at: written)
        written += writer.count
        unsynced += writer.count
        writer.removeAll()
        guard unsynced >= CaptureWork.syncIntervalBytes else { return }
        try file.syncData()
        unsynced = 0
    }

    /// Called after the last bytes. On success the snapshot is durable under its name.
    func close() -> Result<Void, KraftError> {
        guard transcoder.isWhole else {
            return .failure(RestoreWork.bad("the backup ends too early", adoption))
        }
        do throws(LoopError) {
            try file?.syncAll()
            try folder.finish(adoption.name)
            return .success(())
        } catch {
            return .failure(KraftError(storage: error))
        }
    }

    /// Like `close`, and also restores the state into `trial`, which can't be used afterwards.
    func finish(trial: MachineBox) -> Result<Void, KraftError> {
        if case .failure(let error) = close() { return .failure(error) }
        let restored = SnapshotFileReader.restore(
            trial, from: folder.path(of: adoption.name), name: adoption.name,
            stop: SnapshotFileReader.Stop())
        if case .success = restored {
            memoryBytes = trial.traits.kind == .onDisk ? 0 : trial.measure()?.memoryBytes ?? 0
        }
        return restored.map { _ in }.mapError { RestoreWork.bad($0.description, adoption) }
    }

    /// Removes everything written.
    func abandon() {
        file = nil
        // If the file can't be removed now, the next start removes it.
        try? folder.remove(adoption.name)
    }

    static func bad(_ message: String, _ adoption: Engine.Adoption) -> KraftError {
        KraftError(.badRequest, message, group: adoption.owner.name)
    }
}
