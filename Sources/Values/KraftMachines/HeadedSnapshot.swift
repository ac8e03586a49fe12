/// The snapshot of a wrapper around a program's state machine: the wrapper's own state, followed by
/// the machine's snapshot.
///
/// The header comes in pieces of its own: `TransactionMark`, a size (4 bytes), and that many bytes. A
/// wrapper that has nothing to store writes no header.
package struct HeadedSnapshot<Base: StateSnapshot>: StateSnapshot {
    private static var pieceSizeBytes: Int { 64 << 10 }
    private var head: ArraySlice<UInt8> = []
    private var base: Base

    init(_ header: [UInt8]?, before base: Base) {
        self.base = base
        guard let header else { return }
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.writeBlob(header)
        head = writer.bytes[...]
    }

    package mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        guard !head.isEmpty else { return base.writePiece(into: &writer) }
        writer.write(raw: head.prefix(Self.pieceSizeBytes))
        head = head.dropFirst(Self.pieceSizeBytes)
        return true
    }

    package var failure: (any Error)? { base.failure }
}

extension HeadedSnapshot: DigestibleSnapshot where Base: DigestibleSnapshot {
    package func digest() -> UInt64? {
        base.digest().map { rows in
            var hash = StableHash(seed: rows)
            head.withUnsafeBytes { hash.combine(bytes: $0) }
            return hash.value
        }
    }
}

extension HeadedSnapshot: InspectableSnapshot where Base: InspectableSnapshot {
    package mutating func attach(_ inspection: SnapshotInspection) { base.attach(inspection) }
}

extension SnapshotPieces {
    /// Reads the header of a `HeadedSnapshot`, if it has one. The machine's own pieces come next.
    mutating func readHeader() throws -> [UInt8]? {
        let piece: UnsafeRawBufferPointer? = try next()
        guard let first = piece, TransactionMark.begins(first) else {
            var (isNext, rest): (Bool, SnapshotPieces) = (true, self)
            self = SnapshotPieces {
                defer { isNext = false }
                return isNext ? piece : try rest.next()
            }
            return nil
        }
        var head: [UInt8] = Array(first)
        let start: Int = TransactionMark.byteCount + 4
        guard head.count >= start else { throw ByteReader.Malformed() }
        let count: Int = head[(start - 4)..<start].reversed().reduce(0) { $0 << 8 | Int($1) }
        while head.count < start + count, let piece = try next() { head.append(contentsOf: piece) }
        return Array(head[start...])
    }
}
