import KraftMachines
import Testing

@testable import KraftKeyValue

@Suite("A store that looks ahead in a batch")
struct PrefetchTests {
    /// Edits of some of 3,000 keys, with values of 0 to 300 bytes.
    private func edits(_ count: Int, _ dice: inout SeededGenerator) -> [UInt8] {
        var writer = EditWriter()
        for _ in 0..<count {
            let key = [UInt8](text: "\(Int.random(in: 0..<3_000, using: &dice))")
            let operation: EditOperation = Int.random(in: 0..<4, using: &dice) == 0 ? .delete : .set
            let size = operation == .set ? Int.random(in: 0...300, using: &dice) : 0
            key.withUnsafeBytes { key in
                [UInt8](repeating: 7, count: size).withUnsafeBytes {
                    writer.add(operation, .returnsOld, key: key, value: $0)
                }
            }
        }
        return writer.bytes
    }

    @Test("answers as if each command came alone, however many keys the commands have")
    func sameAnswers() {
        var dice = SeededGenerator(state: 1)
        var flush = EditWriter()
        flush.add(.removeAll, key: UnsafeRawBufferPointer(start: nil, count: 0))
        var commands: [[UInt8]] = []
        for count in [1, 2, 31, 1, 32, 33, 64, 1_024, 1_025, 3_000, 1, 1] {
            commands.append(edits(count, &dice))
            commands.append(encoded(.put("5", value: [])))
            if count == 33 { commands.append(flush.bytes) }
        }
        var (together, alone) = (Store(tableSeed: 1), Store(tableSeed: 2))
        let expected = commands.indices.flatMap {
            alone.encodedReplies(to: [commands[$0]], from: UInt64($0 + 1))
        }
        #expect(expected.count == commands.count)
        #expect(together.encodedReplies(to: commands, from: 1) == expected)
        #expect(together.digest() == alone.digest())
    }

    @Test("applies what comes before a command that is cut off anywhere, and nothing behind it")
    func malformed() {
        var dice = SeededGenerator(state: 2)
        let (first, cut) = (edits(3, &dice), edits(1, &dice))
        var expected = Store()
        _ = expected.encodedReplies(to: [first], from: 1)
        for count in 0..<cut.count {
            var store = Store()
            let commands = [first, Array(cut[..<count]), cut]
            #expect(store.encodedReplies(to: commands, from: 1).count == 1)
            #expect(store.digest() == expected.digest())
        }
    }
}
