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
}
