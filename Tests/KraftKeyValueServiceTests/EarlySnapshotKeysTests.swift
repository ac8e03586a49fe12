import Testing

@testable import KraftKeyValueService
@testable import KraftServer

@Suite struct EarlySnapshotKeysTests {
    @Test(arguments: [("plain", false), ("own{tag}", false), ("other{tag}", true)])
    func `only another group's key with braces is misplaced in a snapshot of format 2`(
        key: String, isMisplaced: Bool
    ) {
        let lengths: [UInt8] = [UInt8(key.utf8.count), 0, 1, 0, 0, 0]
        let version: [UInt8] = [5, 0, 0, 0, 0, 0, 0, 0]
        let pieces: [[UInt8]] = [[1], lengths + version + Array("\(key)v".utf8)]
        var scanner = EarlySnapshotKeys()
        let found: [Bool] = pieces.map { piece in
            piece.withUnsafeBytes {
                scanner.findsMisplacedKey(in: $0) { $0.starts(with: "own".utf8) }
            }
        }
        #expect(found == [false, isMisplaced], "an old backup's keys are judged wrongly")
    }

    @Test(arguments: [(1, ["a", "b"]), (2, [])] as [(UInt8, [String])])
    func `keys are found behind a value in pieces, and only in the first layout`(
        layout: UInt8, expected: [String]
    ) {
        // The value of "a" has three bytes, and that of "b" none.
        let pieces: [[UInt8]] = [
            [layout], [1, 0, 3, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0x61, 9],
            [9, 9, 1, 0, 0, 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0x62],
        ]
        var (scanner, keys) = (EarlySnapshotKeys(), [String]())
        for piece in pieces {
            piece.withUnsafeBytes { bytes in
                scanner.scan(bytes) { keys.append(String(decoding: $0, as: UTF8.self)) }
            }
        }
        #expect(keys == expected, "an old backup has other keys")
    }
}
