/// A state machine's whole state at one index, as `StateMachine.snapshot()` returns it. Another
/// thread writes it out piece by piece while the machine goes on applying commands, so it must not
/// change with the machine.
public protocol StateSnapshot: Sendable {
    /// Appends the next piece to `writer`, which is empty. When there are no more pieces, appends
    /// nothing and returns false. `StateMachine.restore` gets the same pieces one by one. A piece
    /// may have up to 1 MiB; about 64 KiB is a good size.
    mutating func writePiece(into writer: inout ByteWriter) -> Bool

    /// If a piece can't be read, set this and return false from `writePiece`. The snapshot is then
    /// discarded. Nil by default.
    var failure: (any Error)? { get }
}

extension StateSnapshot {
    public var failure: (any Error)? { nil }
}

/// The input of `StateMachine.restore`: the pieces of a snapshot in order, with checksums already
/// verified.
public struct SnapshotPieces {
    private let nextPiece: () throws -> UnsafeRawBufferPointer?

    /// `next` returns nil after the last piece. Each result is valid until the next call.
    public init(_ next: @escaping () throws -> UnsafeRawBufferPointer?) { nextPiece = next }

    /// Returns the next piece, or nil after the last one. It is valid until the next call. Throws
    /// if the file is damaged or can't be read. Pass that error on.
    public mutating func next() throws -> UnsafeRawBufferPointer? { try nextPiece() }

    /// Decodes the state of an `EncodedSnapshot` from all pieces together. Must use every byte.
    public mutating func decode<State: BinaryCodable>(_: State.Type = State.self) throws -> State {
        var whole: [UInt8] = []
        while let piece = try next() { whole.append(contentsOf: piece) }
        return try whole.withUnsafeBytes { bytes throws(ByteReader.Malformed) in
            var reader = ByteReader(bytes)
            reader.content = .snapshot
            let state = try State(from: &reader)
            guard reader.remaining == 0 else { throw ByteReader.Malformed() }
            return state
        }
    }
}

/// A snapshot for a machine with a small state: its encoding, split into pieces of 1 MiB.
public struct EncodedSnapshot<State: BinaryCodable>: StateSnapshot {
    let state: State
    private var bytes: [UInt8] = []
    /// How many of `bytes` have been written; -1 until the state is encoded, for the first piece.
    private var written = -1
    /// Whether the default `restore` is going to decode it.
    fileprivate var isInspectable: Bool = false
    private var isInspected: Bool = false
    public private(set) var failure: (any Error)?

    /// Keeps the state, to encode it when the first piece is written.
    public init(_ state: State) { self.state = state }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        if written < 0 {
            var whole = ByteWriter()
            state.encode(into: &whole)
            bytes = whole.bytes
            written = 0
            if isInspected, State.restored(from: bytes) == nil {
                failure = ByteReader.Malformed(
                    because:
                        "\(State.self) can't decode its own state, so the log is kept until it can")
            }
        } else if written >= bytes.count {
            return false
        }
        let end = min(bytes.count, written + (1 << 20))
        writer.write(raw: bytes[written..<end])
        written = end
        return end > 0
    }
}

extension EncodedSnapshot: InspectableSnapshot {
    package mutating func attach(_ inspection: SnapshotInspection) {
        isInspected = isInspectable && inspection.decodes
    }
}

/// A machine that can be encoded as a whole gets its snapshots and its digest from here. This suits
/// small states. Write large states piece by piece instead.
extension StateMachine where Self: BinaryCodable {
    /// A hash of the encoding, which must be the same for equal states. Types that are encoded
    /// through `Codable` ensure that.
    public func digest() -> UInt64 {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
    }

    /// Captures a copy of the whole machine, which is encoded later.
    public func snapshot() -> EncodedSnapshot<Self> {
        var snapshot = EncodedSnapshot(self)
        snapshot.isInspectable = Self.traits.fingerprinting != .none
        return snapshot
    }

    public mutating func restore(from pieces: inout SnapshotPieces) throws {
        self = try pieces.decode()
    }
}
