import RaftCore

/// Verifies a snapshot file whose bytes arrive in chunks of any size, from the network or a backup.
///
/// `SnapshotDecoder` must be given exactly the number of bytes that it wants next. This type cuts
/// and joins the chunks to fit, and buffers at most one frame of the file. It also collects the
/// engine's own state of the group (members, sessions), which comes before the machine's data.
struct SnapshotStream {
    private let engineStateLimit: UInt64
    private var decoder: SnapshotDecoder
    /// The first bytes of the next part.
    private var held: [UInt8] = []
    /// The engine's own state in the snapshot, as far as it has arrived.
    private(set) var engineState: [UInt8] = []

    /// - `engineStateLimit`: bounds the memory for `engineState`. The default leaves room for full
    ///   session tables and for the data of keys that are moving between groups.
    init(_ name: SnapshotName, engineStateLimit: UInt64 = 3 << 30) {
        decoder = SnapshotDecoder(name: name)
        self.engineStateLimit = engineStateLimit
    }

    /// The snapshot has ended, and all of it is valid.
    var isWhole: Bool { decoder.wanted == 0 }

    /// Verifies the next bytes of the file.
    ///
    /// - `visit`: gets the content of each decoded part, which is valid only during the call.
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
