import RaftCore

/// Checks a snapshot file while its bytes arrive, split in any way. Buffers at most one frame.
struct SnapshotStream {
    private let engineStateLimit: UInt64
    private var decoder: SnapshotDecoder
    /// The first bytes of the next part.
    private var held: [UInt8] = []
    /// The engine's own state in the snapshot, as far as it has arrived.
    private(set) var engineState: [UInt8] = []

    /// - `engineStateLimit`: by default more than full tables of sessions and a part that a receiver takes.
    init(_ name: SnapshotName, engineStateLimit: UInt64 = 3 << 30) {
        decoder = SnapshotDecoder(name: name)
        self.engineStateLimit = engineStateLimit
    }

    /// The snapshot has ended, and all of it is valid.
    var isWhole: Bool { decoder.wanted == 0 }

    /// - `visit`: gets the content of each part. Valid only during the call.
    mutating func receive(
        _ bytes: UnsafeRawBufferPointer, visit: (SnapshotDecoder.Item) -> Void = { _ in }
    ) throws(SnapshotDecoder.Damage) {
        var rest = bytes
        while !rest.isEmpty {
            let wanted = decoder.wanted
            if held.isEmpty, rest.count >= wanted, wanted > 0 {
                try decode(UnsafeRawBufferPointer(rebasing: rest[..<wanted]), visit)
                rest = UnsafeRawBufferPointer(rebasing: rest[wanted...])
                continue
            }
            // After the end no bytes are expected, and the decoder reports the error.
            let count = wanted == 0 ? rest.count : min(rest.count, wanted - held.count)
            held.append(contentsOf: UnsafeRawBufferPointer(rebasing: rest[..<count]))
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            guard held.count >= wanted else { return }
            var whole: [UInt8] = []
            swap(&whole, &held)
            var damage: SnapshotDecoder.Damage?
            whole.withUnsafeBytes { part in
                do throws(SnapshotDecoder.Damage) {
                    try decode(part, visit)
                } catch { damage = error }
            }
            if let damage { throw damage }
        }
    }

    private mutating func decode(
        _ part: UnsafeRawBufferPointer, _ visit: (SnapshotDecoder.Item) -> Void
    ) throws(SnapshotDecoder.Damage) {
        let item = try decoder.take(part)
        visit(item)
        guard case .engineState(let bytes) = item else { return }
        guard engineState.count + bytes.count <= engineStateLimit else {
            throw SnapshotDecoder.Damage(offset: 0, reason: "the engine state is too large")
        }
        engineState.append(contentsOf: bytes)
    }
}
