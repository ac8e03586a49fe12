import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("The clocks in an order to absorb a part")
struct HandOverClocksTests {
    private func order(_ clocks: HandOverClocks?) -> RangeOrder {
        .absorb(
            .init(
                id: HandOverID(giver: GroupID(7), epoch: Epoch(3)), part: KeyPart(allOf: .key),
                stream: Term(4), pieceCount: 2, version: 99, machine: "Log", epoch: Epoch(5),
                clocks: clocks))
    }

    private func clocks(giver: UInt64, receiver: UInt64) -> HandOverClocks {
        HandOverClocks(
            deadlines: .fixed, giver: GroupTime(milliseconds: giver),
            receiver: GroupTime(milliseconds: receiver))
    }

    /// As the receiver's leader writes it into its log.
    private func stamped(_ order: RangeOrder, _ time: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        order.encode(into: &writer)
        var bytes = writer.bytes
        bytes.withUnsafeMutableBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            RangeOrder.stamp(start, count: bytes.count, GroupTime(milliseconds: time))
        }
        return bytes
    }

    private func decode(_ bytes: [UInt8]) -> RangeOrder? {
        bytes.withUnsafeBytes { RangeOrder.decode($0) }
    }

    @Test func `the leader stamps an order with clocks, and leaves one of format 3 alone`() {
        let bytes = stamped(order(clocks(giver: 5, receiver: 0)), 8)
        #expect(decode(bytes) == order(clocks(giver: 5, receiver: 8)))
        #expect(decode(stamped(order(nil), 8)) == order(nil))
        for count in bytes.indices { #expect(decode(Array(bytes[..<count])) == nil) }
        #expect(decode(stamped(order(clocks(giver: 5, receiver: 0)), .max)) == nil)
    }

    @Test func `clocks that differ by a second at most postpone nothing`() {
        let lags = [(0, 1_000), (0, 1_001), (1_000, 0), (1_001, 0)].map {
            (giver: UInt64, receiver: UInt64) in
            let clocks = clocks(giver: giver, receiver: receiver)
            return [clocks.giverLag, clocks.receiverLag]
        }
        #expect(lags == [[0, 0], [1_001, 0], [0, 0], [0, 1_001]])
    }
}
