import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

/// The `prepare` of a closure in format 7, whose share has no `ReadCheck`.
@Suite struct OldPrepareTests {
    private typealias Held = TransactionalMachine<Seats>

    private static let mark: [UInt8] = [
        0xC5, 0x97, 0x5B, 0xF2, 0x3E, 0x6A, 0xD1, 0x8F,
        0x52, 0xA3, 0x1C, 0x7D, 0xE9, 0x04, 0xB8, 0x36,
    ]

    /// Applies the entry of an attempt that locks "a", and has read these keys of one letter each.
    private func prepare(reading keys: String, in held: inout Held, at index: UInt64) throws
        -> TransactionReply
    {
        let borders: [UInt8] = keys.utf8.flatMap { [0x41, $0, 0x42, $0, 0] as [UInt8] }
        let footprint = [[0xBF, 0x67], Array("borders".utf8), [0x9F], borders, [0xFF, 0xFF]]
        let query: [UInt8] = Self.mark + [1, 1, 0, 0, 0, 7] + footprint.joined()
        let fields: [[UInt8]] = [
            Self.mark, [18],
            // The attempt's id, its deadline, and its primary key.
            [1, 0, 0, 0, 0, 0, 0, 0], [2, 0, 0, 0, 0, 0, 0, 0], [0, 0, 1, 0, 0, 0, 0, 0],
            [1, 0, 0x7E],
            // No conditions, and two steps.
            [0, 0], [2, 0],
            [1, 0, 0x61], [UInt8(query.count), 0, 0, 0], query,
            [1, 0, 0x61], [17, 0, 0, 0], Self.mark, [0],
        ]
        let entry = ByteReader.value(Held.Command.self, of: Array(fields.joined()), as: .command)
        guard case .transaction(let step)? = entry else { throw ByteReader.Malformed() }
        return held.applyStep(step, at: ApplyContext(index: LogIndex(index)))
    }

    @Test func `it reserves what it has read if a write is prepared there`() throws {
        var held = Held(Seats())
        held.lock("b", for: Seats.Call("b", .set("b", 1)))
        #expect(try prepare(reading: "b", in: &held, at: 2) == .locked)
        let isReserved = held.state.admission.reservations.contains("b".keyBytes)
        #expect(isReserved, "an old prepare reserves nothing")
    }

    @Test(arguments: [("b", true), ("bc", false)])
    func `its renewal passes a queued writer only if it reads no further keys`(
        keys: String, passes: Bool
    ) throws {
        var held = Held(Seats())
        #expect(try prepare(reading: "b", in: &held, at: 1) == .done([[], []]))
        held.state.admission.queue(
            writer: "b".keyBytes, for: KeySet(keys: ["b".keyBytes]),
            at: ApplyContext(index: LogIndex(2)))
        let reply = try prepare(reading: keys, in: &held, at: 3)
        #expect(reply == (passes ? .done([[], []]) : .locked), "an old renewal has another vote")
    }

    @Test func `its renewal gives the locks the index of its own entry`() throws {
        var held = Held(Seats())
        for index: UInt64 in [1, 5] {
            #expect(try prepare(reading: "b", in: &held, at: index) == .done([[], []]))
            let indexes = held.transactions.locks.map(\.index)
            #expect(indexes == [LogIndex(index)], "an old lock has another index")
        }
    }
}
