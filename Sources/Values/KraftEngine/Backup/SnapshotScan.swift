import KraftRouting
import RaftCore

/// Checks a snapshot from any source, such as a file or a socket, while its bytes arrive, and
/// reports its owner. Buffers at most one frame and the engine state.
public struct SnapshotScan {
    /// Read from the first bytes; nil until they have arrived.
    public private(set) var name: SnapshotName?
    private var front: [UInt8] = []
    private var stream: SnapshotStream?

    public init() {}

    /// Takes the next bytes. Throws if they can't be part of a snapshot; the scan is then unusable.
    ///
    /// - `visit`: gets the content of each part. The bytes are valid only during the call.
    public mutating func receive(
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
    public var isWhole: Bool { stream?.isWhole ?? false }

    /// The engine's own state, as far as it has arrived. Complete before the first piece.
    var engineState: [UInt8] { stream?.engineState ?? [] }

    /// The owner of the state. Available once the first piece or the end has arrived. Throws if no
    /// node could have written it.
    public func owner() throws(SnapshotDecoder.Damage) -> SnapshotOwner { try state().owner }

    func state() throws(SnapshotDecoder.Damage) -> EngineState {
        let state = name.flatMap { name in
            engineState.withUnsafeBytes { try? EngineState.decode($0, at: name.position) }
        }
        guard let state else { throw EngineState.rejection(to: engineState) }
        return state
    }
}
