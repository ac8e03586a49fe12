import KraftRouting
import RaftCore

/// Converts one group's snapshot into another group's while its bytes stream through, for example
/// to restore a backup into a new group.
///
/// The state machine's data and the sessions stay the same. Only the snapshot's name and its
/// `SnapshotOwner` (the group's name, epoch and members) change. Checks all input and writes new
/// checksums.
package struct SnapshotTranscoder {
    private var scan = SnapshotScan()
    private let owner: SnapshotOwner
    private var encoder: SnapshotEncoder
    private var hasBegun = false
    private var hasEnded = false

    /// - Parameter name: The name of the new snapshot.
    /// - Parameter owner: The group that the new snapshot belongs to.
    package init(into name: SnapshotName, owner: SnapshotOwner) {
        precondition(
            owner.configuration.index <= name.position.index, "members of a later entry")
        self.owner = owner
        encoder = SnapshotEncoder(name: name)
    }

    /// The name of the source snapshot, once its first bytes have arrived.
    package var source: SnapshotName? { scan.name }
    /// The whole source has arrived and was valid, and the new snapshot is complete.
    package var isWhole: Bool { hasEnded }
    /// The size of the output so far.
    package var byteCount: UInt64 { encoder.byteCount }

    /// Converts the next bytes, split in any way, and appends the result to `writer`.
    ///
    /// - Throws: `SnapshotDecoder.Damage` if the source isn't a valid snapshot.
    package mutating func receive(
        _ bytes: UnsafeRawBufferPointer, into writer: inout ByteWriter
    ) throws(SnapshotDecoder.Damage) {
        // Collect the pieces first, because the whole engine state must be known before the first
        // one can be written.
        var items: [(isEnd: Bool, piece: [UInt8])] = []
        try scan.receive(bytes) { item in
            switch item {
            case .none, .engineState: break
            case .piece(let piece): items.append((false, Array(piece)))
            case .end: items.append((true, []))
            }
        }
        for item in items {
            if !hasBegun { try begin(&writer) }
            if item.isEnd {
                encoder.end(into: &writer)
                hasEnded = true
            } else {
                item.piece.withUnsafeBytes { encoder.piece($0, into: &writer) }
            }
        }
    }

    private mutating func begin(_ writer: inout ByteWriter) throws(SnapshotDecoder.Damage) {
        var state = ByteWriter()
        let source: EngineState = try scan.state()
        source.owned(by: owner).encode(into: &state)
        encoder.begin(engineState: state.bytes, into: &writer)
        hasBegun = true
    }
}
