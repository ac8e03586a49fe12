import KraftLoop
import Synchronization

/// Writes one snapshot to its file, slice by slice, so that it never occupies a pool thread or the
/// disk for long.
///
/// A capture is a snapshot of a state machine on this node. `FileSnapshots` calls `runSlice` until
/// the file is complete, and limits the rate between slices. The file holds the engine's own state
/// for the group, followed by the pieces that the state machine writes.
///
/// `@unchecked Sendable`: one slice runs at a time; between slices the loop only holds the object.
final class CaptureWork: @unchecked Sendable {
    enum Outcome: Sendable {
        /// This many bytes were written, and there are more.
        case more(byteCount: Int)
        /// The snapshot is durable under its name.
        case done(byteCount: UInt64)
        case failed(String)
    }

    /// The approximate size of a slice.
    private static let sliceSizeBytes = 1 << 20
    /// The file is synced after this many bytes. When a file system has much to sync at once, other
    /// writes have to wait, including the log's.
    static let syncIntervalBytes = 1 << 20

    let name: SnapshotName
    private let folder: SnapshotFolder
    private let engineState: [UInt8]
    /// Records a trap of the program's decoder.
    private let crashRecord: CrashRecord?
    private let cancelled = Atomic(false)

    /// The state to write; nil if the machine keeps its state in its own folder. Released on the
    /// pool, because freeing its memory may take long.
    private var state: (any StateSnapshot)?
    private var file: File?
    private var encoder: SnapshotEncoder
    private var writer = ByteWriter()
    private var piece = ByteWriter()
    private var written = 0
    private var unsynced = 0

    init(
        _ capture: SnapshotCapture, _ state: (any StateSnapshot)?, folder: SnapshotFolder,
        crashRecord: CrashRecord? = nil
    ) {
        self.crashRecord = crashRecord
        name = capture.name
        engineState = capture.engineState
        encoder = SnapshotEncoder(name: capture.name)
        (self.state, self.folder) = (state, folder)
    }

    /// Makes the next slice fail and clean up. Can be called from any thread.
    func cancel() { cancelled.store(true, ordering: .relaxed) }

    /// Runs on the pool.
    func runSlice() -> Outcome {
        do {
            guard !cancelled.load(ordering: .relaxed) else {
                return abandon("the snapshot is no longer wanted")
            }
            return try writeSlice()
        } catch {
            return abandon("\(error)")
        }
    }

    private func writeSlice() throws -> Outcome {
        let file: File
        if let known = self.file {
            file = known
        } else {
            file = try File(folder.unfinishedPath(of: name), .create)
            self.file = file
            encoder.begin(engineState: engineState, into: &writer)
        }
        var hasEnded = false
        while writer.count < CaptureWork.sliceSizeBytes, !hasEnded {
            hasEnded = try !encodePiece()
        }
        let count = writer.count
        try file.write(writer.bytes, at: written)
        writer.removeAll()
        written += count
        unsynced += count
        if hasEnded {
            state = nil
            try file.syncAll()
            try folder.finish(name)
            return .done(byteCount: UInt64(written))
        }
        if unsynced >= CaptureWork.syncIntervalBytes {
            try file.syncData()
            unsynced = 0
        }
        return .more(byteCount: count)
    }

    /// Returns false if there was no further piece; then the end was encoded.
    private func encodePiece() throws -> Bool {
        piece.removeAll()
        func write() -> Bool { state?.writePiece(into: &piece) == true }
        guard crashRecord?.watch(write) ?? write() else {
            if let failure = state?.failure { throw failure }
            encoder.end(into: &writer)
            return false
        }
        guard piece.count <= SnapshotEncoder.pieceSizeLimitBytes else {
            throw KraftError(
                .tooLarge,
                "the state machine wrote a piece of \(piece.count) bytes, and may write "
                    + "\(SnapshotEncoder.pieceSizeLimitBytes)")
        }
        piece.bytes.withUnsafeBytes { encoder.piece($0, into: &writer) }
        return true
    }

    private func abandon(_ reason: String) -> Outcome {
        state = nil
        file = nil
        // If the file can't be removed now, the next start removes it.
        try? folder.remove(name)
        return .failed(reason)
    }
}
