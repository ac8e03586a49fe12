/// Decodes a snapshot file from start to end, and verifies every byte against its checksums.
///
/// The decoder does no IO. In a loop, read `wanted` bytes of the file and pass them to `take`,
/// until it returns `end`. The file holds the engine's own state of the group (members, sessions),
/// and then the state machine's data in *pieces*. `SnapshotEncoder` writes it.
public struct SnapshotDecoder {
    /// The bytes are not what was written.
    public struct Damage: Error, Hashable, Sendable, CustomStringConvertible {
        public var offset: UInt64
        public var reason: String
        /// The start of the file is valid, but has a format version that this program doesn't know.
        public var isOfAnotherVersion = false
        public var description: String {
            isOfAnotherVersion ? reason : "damaged at byte \(offset): \(reason)"
        }

        public init(offset: UInt64, reason: String) {
            (self.offset, self.reason) = (offset, reason)
        }

        /// The file is sound, as far as this version can tell.
        static func newer(_ part: String, version: UInt32, known: UInt32) -> Damage {
            var damage = Damage(
                offset: 0,
                reason: "written by a newer version of Kraft: \(part) has version \(version), and "
                    + "this one reads up to version \(known)")
            damage.isOfAnotherVersion = true
            return damage
        }
    }

    /// The content of a part.
    public enum Item {
        /// Nothing that the caller needs.
        case none
        case engineState(UnsafeRawBufferPointer)
        case piece(UnsafeRawBufferPointer)
        /// The whole snapshot is valid. Nothing may follow.
        case end
    }

    private enum Stage {
        case preamble, header
        case payload(SnapshotFormat.FrameKind, head: UInt64, checksum: UInt64)
        case ended
    }

    private let name: SnapshotName
    private var stage = Stage.preamble
    /// Where the next part starts.
    private var offset: UInt64 = 0
    private var hasPieces = false
    private var hasEngineState = false
    private var pieceCount: UInt64 = 0
    private var pieceBytes: UInt64 = 0

    /// Creates a decoder that accepts only the snapshot with this name.
    public init(name: SnapshotName) { self.name = name }

    /// How many bytes `take` needs next. 0: none, the file must end here.
    public var wanted: Int {
        switch stage {
        case .preamble: SnapshotFormat.preambleSize
        case .header: SnapshotFormat.frameHeaderSize
        case .payload(_, let head, _): Int(head & 0xFFFF_FFFF)
        case .ended: 0
        }
    }

    /// Decodes the next part of the file.
    ///
    /// - Parameter part: The next `wanted` bytes. Pass fewer only if the file ends early.
    /// - Returns: The part's content, which points into `part`.
    /// - Throws: `Damage` if the bytes aren't what was written, or have a newer version.
    public mutating func take(_ part: UnsafeRawBufferPointer) throws(Damage) -> Item {
        guard part.count == wanted else { throw damage("the file ends too early") }
        let item = try decodePart(part)
        offset += UInt64(part.count)
        return item
    }

    private mutating func decodePart(_ part: UnsafeRawBufferPointer) throws(Damage) -> Item {
        switch stage {
        case .preamble:
            guard part.elementsEqual(SnapshotFormat.preamble(name)) else {
                throw SnapshotFormat.newer(part, name)
                    ?? damage("not the snapshot that its name says")
            }
            stage = .header
            return .none
        case .header: return try decodeHeader(part)
        case .payload(let kind, let head, let checksum):
            let start = offset - UInt64(SnapshotFormat.frameHeaderSize)
            guard
                checksum
                    == SnapshotFormat.checksum(part, head: head, nonce: name.nonce, offset: start)
            else { throw damage("wrong checksum") }
            return try decodePayload(kind, part)
        case .ended: throw damage("there is more after the end")
        }
    }

    private mutating func decodeHeader(_ part: UnsafeRawBufferPointer) throws(Damage) -> Item {
        // The low 32 bits are the payload's length, and the next 8 are the frame's kind.
        let head = UInt64(littleEndian: part.loadUnaligned(as: UInt64.self))
        let checksum = part.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
        let count = Int(head & 0xFFFF_FFFF)
        // The header hasn't been verified yet, so check only enough to limit allocations.
        guard head >> 40 == 0, count <= SnapshotFormat.payloadSizeLimitBytes,
            let kind = SnapshotFormat.FrameKind(rawValue: UInt8(head >> 32))
        else { throw damage("not the start of a frame") }
        stage = .payload(kind, head: head, checksum: UInt64(littleEndian: checksum))
        guard count == 0 else { return .none }
        // An empty payload is decoded at once, because a `wanted` of 0 would mean the end of the
        // file.
        offset += UInt64(SnapshotFormat.frameHeaderSize)
        defer { offset -= UInt64(SnapshotFormat.frameHeaderSize) }
        return try decodePart(UnsafeRawBufferPointer(start: nil, count: 0))
    }

    private mutating func decodePayload(
        _ kind: SnapshotFormat.FrameKind, _ part: UnsafeRawBufferPointer
    ) throws(Damage) -> Item {
        stage = .header
        switch kind {
        case .engineState:
            guard !hasPieces else { throw damage("engine state after the machine's") }
            hasEngineState = true
            return .engineState(part)
        case .piece:
            guard hasEngineState else { throw damage("no engine state") }
            hasPieces = true
            pieceCount += 1
            pieceBytes += UInt64(part.count)
            return .piece(part)
        case .end:
            let counts = withUnsafeBytes(of: (pieceCount.littleEndian, pieceBytes.littleEndian)) {
                $0.elementsEqual(part)
            }
            guard counts, hasEngineState else { throw damage("the end frame has wrong counts") }
            stage = .ended
            return .end
        }
    }

    private func damage(_ reason: String) -> Damage { Damage(offset: offset, reason: reason) }
}
