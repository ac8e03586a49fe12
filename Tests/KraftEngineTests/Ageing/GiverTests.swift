import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite struct GiverTests {
    private var group = Descriptor(owned: KeyPart(noneOf: .key), epoch: .first)

    private static func id(_ number: Int) -> HandOverID {
        HandOverID(giver: GroupID(UInt64(number)), epoch: Epoch(2))
    }

    /// Returns the epoch at which the group has taken the keys.
    @discardableResult
    private mutating func take(from number: Int) throws -> Epoch {
        let (id, epoch) = (GiverTests.id(number), group.epoch)
        _ = try group.stage(0, of: id, stream: Term(1), at: epoch)
        let answer = group.absorb(
            KeyPart(noneOf: .key), id, stream: Term(1), pieceCount: 1, version: 0, index: .zero,
            at: epoch)
        #expect(answer == .taken)
        return epoch
    }

    @Test mutating func `a group at the limit takes keys again once it has retired its givers`()
        throws
    {
        for number in 1...Givers.limit { try take(from: number) }
        var full = group
        #expect(throws: Descriptor.Rejection.busy) {
            try full.stage(0, of: GiverTests.id(9_999), stream: Term(1), at: full.epoch)
        }
        try group.retireGivers(at: group.epoch)
        try take(from: 9_999)
        #expect(group.decline(GiverTests.id(1), at: .first) == .taken)
        var writer = ByteWriter()
        group.encode(into: &writer)
        let read = try writer.bytes.withUnsafeBytes {
            var reader = ByteReader($0)
            return try Descriptor(from: &reader)
        }
        #expect(read == group)
    }

    @Test mutating func `a group doesn't guess how a forgotten hand-over has ended`() throws {
        let first = try take(from: 1)
        for _ in 0..<2 { try group.retireGivers(at: group.epoch) }
        #expect(group.hasTaken(GiverTests.id(1)), "a repeated order changes nothing")
        let second = try take(from: 2)
        try group.retireGivers(at: group.epoch)
        #expect(group.hasForgotten(GiverTests.id(1), at: first))
        #expect(group.hasTaken(GiverTests.id(2)))
        #expect(!group.hasForgotten(GiverTests.id(3), at: second), "that one was declined")
    }

    @Test func `a hand-over asks each peer once without a pause, and then stays with the leader`()
        throws
    {
        var handOvers = HandOvers()
        handOvers.begin(GroupID(7), now: .zero)
        var asked: [NodeID] = []
        for count in 1...6 {
            let next = handOvers.next(GroupID(7), stream: Term(3), byteCount: 1, now: .zero)
            let order = try #require(next)
            let nodes: [NodeID] = [2, 3, 4, 5, 6]
            let node = handOvers.nextNode(for: order.request, leader: nil, among: nodes) ?? .none
            asked.append(node)
            let answer: HandOvers.Answer =
                switch node {
                case 6: .said(.staged, pieceCount: count)
                case 4: .refused(.unavailable, leader: 6)
                default: .refused(.groupNotFound, leader: .none)
                }
            handOvers.answered(order.request, answer, now: .zero)
        }
        #expect(asked == [2, 3, 4, 6, 6, 6])
    }
}
