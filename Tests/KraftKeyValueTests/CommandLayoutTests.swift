import Foundation
import KraftMachines
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue

@Suite("The layout of commands and replies")
struct CommandLayoutTests {
    static let commands: [Store.Command] = [
        .put("key", value: .init(text: "value")),
        .put("key", value: [], ifVersion: .zero),
        .put("key", value: .init(text: "value"), ifVersion: LogIndex(.max)),
        .delete("key"),
        .delete("key", ifVersion: LogIndex(3)),
        .append("key", value: .init(text: "value")),
        .increment("key", by: .min),
        .put("key", value: [5], expiry: .after(milliseconds: 60_000)),
        .put("key", value: [5], ifVersion: LogIndex(9), expiry: .at(GroupTime(milliseconds: 7))),
        .put("key", value: [5], expiry: .unchanged),
        .expire("key", .never),
        .expire("key", .after(milliseconds: 1), condition: .ifExpiringAndEarlier),
        .expire("key", .at(.never), condition: .ifPersistent, ifVersion: LogIndex(4)),
    ]

    @Test("a put is these bytes")
    func pinned() {
        #expect(
            encoded(.put("ab", value: [9, 8, 7], ifVersion: LogIndex(258))) == [
                1, 1, 2, 0, 3, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 0x61, 0x62, 9, 8, 7,
            ])
        #expect(encoded(.delete("a")) == [2, 0, 1, 0, 0, 0, 0, 0, 0x61])
        #expect(
            encoded(.put("a", value: [9], ifVersion: LogIndex(1), expiry: .after(milliseconds: 3)))
                == [
                    1, 3, 1, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0x61, 9,
                ])
        #expect(
            encoded(.expire("a", .never, condition: .ifExpiring))
                == [5, 16, 1, 0, 0, 0, 0, 0, 0x61])
    }

    @Test("every command is read back as it was written", arguments: commands)
    func roundTrip(command: Store.Command) throws {
        let bytes = encoded(command) + [0xAA]
        try bytes.withUnsafeBytes { bytes throws in
            var reader = ByteReader(bytes)
            #expect(try Store.Command(from: &reader) == command)
            #expect(reader.remaining == 1)
        }
    }

    static let replies: [Store.Reply] = [
        .written(version: LogIndex(1)), .deleted(existed: true), .deleted(existed: false),
        .appended(version: LogIndex(2), length: 3),
        .incremented(version: LogIndex(4), value: -5),
        .conflict(.version(actual: LogIndex(6))), .conflict(.notANumber), .conflict(.overflow),
        .tooLarge, .expirySet(true), .expirySet(false), .locked,
    ]

    @Test("every reply is read back as it was written")
    func repliesReadBack() throws {
        for reply in CommandLayoutTests.replies {
            var writer = ByteWriter()
            reply.encode(into: &writer)
            try writer.bytes.withUnsafeBytes { bytes throws in
                var reader = ByteReader(bytes)
                #expect(try Store.Reply(from: &reader) == reply)
                #expect(reader.remaining == 0)
            }
        }
    }

    @Test("bytes too few or too many are refused", arguments: commands)
    func wrongLength(command: Store.Command) {
        let bytes = encoded(command)
        var store = Store()
        for count in bytes.indices {
            #expect(store.applyBatch([Array(bytes[..<count])], from: 1) == [nil])
        }
        #expect(store.applyBatch([bytes + [0]], from: 1) == [nil])
        #expect(store.keyCount == 0)
    }

    @Test("an empty or overlong key, an unknown operation or flag, a misplaced field are refused")
    func brokenRules() {
        func header(
            _ operation: UInt8, _ flags: UInt8, key: UInt16, value: UInt32, rest: Int
        ) -> [UInt8] {
            var writer = ByteWriter()
            writer.write(operation)
            writer.write(flags)
            writer.write(key)
            writer.write(value)
            writer.write(raw: Array(repeating: UInt8(1), count: rest))
            return writer.bytes
        }
        let broken = [
            header(1, 0, key: 0, value: 1, rest: 1),
            header(1, 0, key: 4_097, value: 0, rest: 4_097),
            header(0, 0, key: 1, value: 0, rest: 1),
            header(6, 0, key: 1, value: 0, rest: 1),
            header(1, 8, key: 1, value: 0, rest: 1),
            header(2, 6, key: 1, value: 0, rest: 1),
            header(5, 0, key: 1, value: 1, rest: 2),
            header(5, 48, key: 1, value: 0, rest: 1),
            header(1, 2, key: 1, value: 0, rest: 1),
            header(2, 0, key: 1, value: 1, rest: 2),
            header(3, 1, key: 1, value: 0, rest: 9),
            header(4, 0, key: 1, value: 1, rest: 10),
            header(4, 1, key: 1, value: 0, rest: 9),
            header(1, 0, key: 1, value: .max, rest: 1),
        ]
        var store = Store()
        #expect(store.applyBatch(broken, from: 1) == broken.map { _ in nil })
    }

    @Test("no bytes cause a trap, and a command is accepted only as a whole")
    func hostileBytes() throws {
        let samples = CommandLayoutTests.commands.map { encoded($0) }
        var store = Store()
        var index: UInt64 = 0
        try fuzzRounds(150_000).run { mutator in
            var bytes = mutator.random.pick(samples)
            mutator.mutate(&bytes, others: samples)
            // Edits, evictions and claims have tests of their own.
            guard bytes.first != EditView.mark, bytes.first != Store.evictionMark,
                bytes.first != ClaimCommand.mark
            else { return }
            index += 1
            let accepted = store.applyBatch([bytes], from: index)[0] != nil
            let decoded = bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                let command = try? Store.Command(from: &reader)
                return reader.remaining == 0 ? command : nil
            }
            let forms = [false, true].map { isLasting in
                var marked = decoded.map(encoded) ?? bytes
                decoded?.markLock(in: &marked, isLasting: isLasting)
                return marked
            }
            let isSame = forms.contains(bytes) || decoded.map(encoded) == bytes
            if accepted != (decoded != nil) || !isSame { throw Found(seed: mutator.seed) }
        }
    }

    @Test("corrupt replies are refused, or decoded as they stand")
    func hostileReplies() throws {
        let samples = CommandLayoutTests.replies.map { reply in
            var writer = ByteWriter()
            reply.encode(into: &writer)
            return writer.bytes
        }
        try fuzzRounds(150_000).run { mutator in
            var bytes = mutator.random.pick(samples)
            mutator.mutate(&bytes, others: samples)
            let decoded = bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                return try? Store.Reply(from: &reader)
            }
            guard let decoded else { return }
            var writer = ByteWriter()
            decoded.encode(into: &writer)
            if !bytes.starts(with: writer.bytes) { throw Found(seed: mutator.seed) }
        }
    }

    private func fuzzRounds(_ count: Int) -> FuzzRounds {
        FuzzRounds(count, environment: ProcessInfo.processInfo.environment)
    }

    private struct Found: Error, CustomStringConvertible {
        var seed: UInt64
        var description: String { "reproduce: \(FuzzRounds.reproduction(seed))" }
    }
}
