import KraftMachines
import Testing

@Suite("Compact snapshots of records")
struct CompactSnapshotTests {
    private func bytes(_ records: Records<some Any>, isCompact: Bool = true) -> [UInt8] {
        var snapshot = records.snapshot().inspected(
            by: SnapshotInspection(after: nil, isCompact: isCompact))
        var writer = ByteWriter()
        while snapshot.writePiece(into: &writer) {}
        return writer.bytes
    }

    private func restored<Value>(_ bytes: [UInt8], pieceSize: Int = 1) throws -> Records<Value> {
        try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var pieces = SnapshotPieces {
                reader.remaining == 0
                    ? nil : try reader.read(count: min(pieceSize, reader.remaining))
            }
            return try Records(from: &pieces)
        }
    }

    @Test func theirBytesAreFixed() throws {
        var records = Records<Int>()
        records["ab"] = 1
        records["ac"] = 2
        let zeros = [UInt8](repeating: 0, count: 7)
        let parts: [[UInt8]] = [[3, 2], [0, 2, 97, 98, 8, 1], [1, 1, 99, 8, 2]]
        let expected = parts.flatMap { $0 + zeros }
        #expect(bytes(records) == expected)
        #expect(bytes(records, isCompact: false).first == 1)
        #expect(try (restored(expected) as Records<Int>).digest == records.digest)
        // The second key shares too much, or is out of order, or its value is too short.
        for (offset, byte) in [(22, 3), (24, 97), (25, 7)] as [(Int, UInt8)] {
            var damaged = expected
            damaged[offset] = byte
            #expect(throws: ByteReader.Malformed.self) { try restored(damaged) as Records<Int> }
        }
    }

    @Test(arguments: [7, 255, 1 << 20])
    func allLengthsComeBackFromAnyPieces(pieceSize: Int) throws {
        var records = Records<[UInt8]>()
        for count in [0, 1, 250, 251, 252, 254, 255, 256, 509, 510, 511, 140_000] {
            records[[UInt8](repeating: 1, count: count % 4_096)] = Array(repeating: 2, count: count)
        }
        let back: Records<[UInt8]> = try restored(bytes(records), pieceSize: pieceSize)
        #expect(back.elementsEqual(records, by: ==) && back.digest == records.digest)
    }
}
