import KraftRouting
import RaftCore

/// Checks a snapshot from any source, such as a file or a socket, while its bytes arrive, and
/// reports which group it belongs to. Backups and restores use it for snapshots whose names they
/// don't know in advance.
///
/// A snapshot consists of a preamble with its name, the engine's own state of the group, and the
/// state machine's data in pieces. The scan buffers at most one frame and the engine's state.
package struct SnapshotScan {
    /// Read from the first bytes; nil until they have arrived.
    package private(set) var name: SnapshotName?
    /// The first bytes, until the preamble is complete.
    private var front: [UInt8] = []
    private var stream: SnapshotStream?

    package init() {}

    /// Checks the next bytes.
    ///
    /// - Parameter bytes: The next bytes of the snapshot, split in any way.
    /// - Parameter visit: Gets each decoded item. The item's bytes are valid only during the call.
    /// - Throws: `SnapshotDecoder.Damage` if the bytes can't be part of a snapshot. The scan is
    ///   then unusable.
    package mutating func receive(
        _ bytes: UnsafeRawBufferPointer, visit: (SnapshotDecoder.Item) -> Void = { _ in }
    ) throws(SnapshotDecoder.Damage) {
        guard stream == nil else {
            try stream?.receive(bytes, visit: visit)
            return
        }
        front.append(contentsOf: bytes)
        guard front.count >= SnapshotName.preambleSizeBytes else { return }
        var whole: [UInt8] = []
        swap(&whole, &front)
        var damage: SnapshotDecoder.Damage?
        whole.withUnsafeBytes { whole in
            do throws(SnapshotDecoder.Damage) {
                let preamble = whole[..<SnapshotName.preambleSizeBytes]
                let name = try SnapshotName(preamble: .init(rebasing: preamble))
                self.name = name
                var stream = SnapshotStream(name)
                try stream.receive(whole, visit: visit)
                self.stream = stream
            } catch { damage = error }
        }
        if let damage { throw damage }
    }

    /// The snapshot has ended, and all of it is valid.
    package var isWhole: Bool { stream?.isWhole ?? false }

    /// The engine's own state, as far as it has arrived. Complete before the first piece.
    var engineState: [UInt8] { stream?.engineState ?? [] }

    /// The group that the snapshot belongs to. Available once the first piece or the end has
    /// arrived.
    ///
    /// - Throws: `SnapshotDecoder.Damage` if no node could have written the engine's state.
    package func owner() throws(SnapshotDecoder.Damage) -> SnapshotOwner { try state().owner }

    func state() throws(SnapshotDecoder.Damage) -> EngineState {
        let state = name.flatMap { name in
            engineState.withUnsafeBytes { try? EngineState.decode($0, at: name.position) }
        }
        guard let state else { throw EngineState.rejection(to: engineState) }
        return state
    }
}
