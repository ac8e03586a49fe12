import KraftRouting
import RaftCore

/// A group's state at one index, which a backup reads as the bytes of a snapshot file.
///
/// `Engine.freeze` creates it. It shares the state machine's memory and encodes the file on demand,
/// so the node writes nothing to disk. It can be read on any thread while the group keeps applying.
package struct FrozenGroup: Sendable {
    /// The size of each chunk but the last.
    package static let chunkSizeBytes = 1 << 20

    /// Nil once all pieces are encoded.
    private var snapshot: (any StateSnapshot)?
    private var encoder: SnapshotEncoder
    private var unread: ArraySlice<UInt8>

    init(_ name: SnapshotName, _ state: EngineState, _ snapshot: any StateSnapshot) {
        var (engineState, front) = (ByteWriter(), ByteWriter())
        state.encode(into: &engineState)
        var encoder = SnapshotEncoder(name: name)
        encoder.begin(engineState: engineState.bytes, into: &front)
        self.encoder = encoder
        self.snapshot = snapshot
        unread = front.bytes[...]
    }

    /// The next bytes. Fewer than `chunkSizeBytes` are the last ones.
    package mutating func next() throws(KraftError) -> [UInt8] {
        var (piece, frames) = (ByteWriter(), ByteWriter())
        while snapshot != nil, unread.count + frames.count < FrozenGroup.chunkSizeBytes {
            piece.removeAll()
            guard snapshot?.writePiece(into: &piece) == true else {
                if let failure = snapshot?.failure {
                    throw KraftError(.storage, "the state can't be read: \(failure)")
                }
                encoder.end(into: &frames)
                snapshot = nil
                break
            }
            guard piece.count <= SnapshotEncoder.pieceSizeLimitBytes else {
                throw KraftError(
                    .tooLarge,
                    "the state machine wrote a piece of \(piece.count) bytes, and may write "
                        + "\(SnapshotEncoder.pieceSizeLimitBytes)")
            }
            piece.bytes.withUnsafeBytes { encoder.piece($0, into: &frames) }
        }
        if frames.count > 0 { unread = (Array(unread) + frames.bytes)[...] }
        defer { unread = unread.dropFirst(FrozenGroup.chunkSizeBytes) }
        return Array(unread.prefix(FrozenGroup.chunkSizeBytes))
    }
}
