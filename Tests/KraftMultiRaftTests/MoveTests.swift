import Testing

@testable import KraftControl
@testable import KraftMultiRaft

/// Holds nothing, and says that each letter has much data.
private struct Shelf<Owner: Sendable>: SplittableStateMachine, BinaryCodable, Sendable {
    init() {}
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {}
    func encode(into writer: inout ByteWriter) {}

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 { command }
    func answer(_ query: Bool) -> Bool { query }

    mutating func split(off part: KeyPart) -> Shelf { Shelf() }
    mutating func absorb(_ part: Shelf) {}
    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        "bcdef".utf8.map { [$0] }.filter { part.contains($0) }
    }
}

private enum Left {}
private enum Right {}

/// Group `a` owns the keys before `m`, and `b` the others.
@Suite("Moves between two groups on one node", .hangLimit)
struct MoveTests {
    private static let keys = KeyPart(.key, from: Array("a".utf8), to: Array("g".utf8))!
    private static let border = Array("m".utf8)

    private func withGroups<Owner: Sendable>(
        receiver: Owner.Type, _ body: (KraftMultiRaft) async throws -> Void
    ) async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            _ = try await kraft.createGroup("a") { Shelf<Left>() }
            _ = try await kraft.createGroup("b") { Shelf<Owner>() }
            try await kraft.own(KeyPart(.key, from: [], to: MoveTests.border)!, by: "a")
            try await kraft.own(KeyPart(.key, from: MoveTests.border)!, by: "b")
            try await body(kraft)
        }
    }

    @Test("A move that the receiver would always refuse cuts no keys off")
    func refused() async throws {
        try await withGroups(receiver: Right.self) { kraft in
            // Its state machine is of another type.
            let before = try await kraft.status(of: "a")
            let error = await #expect(throws: KraftError.self) {
                try await kraft.move(MoveTests.keys, from: "a", to: "b")
            }
            #expect(error?.code == .conflict)
            #expect(error?.message.contains("of another type") == true)
            let status = try await kraft.status(of: "a")
            #expect(status.epoch == before.epoch)
            #expect(status.owned == KeyPart(.key, from: [], to: MoveTests.border))
            #expect(status.handsOver == nil)
        }
    }

    @Test("A move that is cancelled between two slices moves no more")
    func cancelled() async throws {
        try await withGroups(receiver: Left.self) { kraft in
            let move = try await kraft.move(MoveTests.keys, from: "a", to: "b", bytesPerSecond: 1)
            let first = KeyPart(.key, from: Array("a".utf8), to: Array("b".utf8))!
            let rest = KeyPart(.key, from: [], to: MoveTests.border)!.subtracting(first)
            try await eventually("the first slice has moved") {
                let status = try await kraft.status(of: "a")
                return status.owned == rest && status.handsOver == nil
            }
            // The move notices that, too.
            try await Task.sleep(for: .milliseconds(100))
            move.cancel()
            let error = await #expect(throws: KraftError.self) { try await move.finished() }
            #expect(error?.code == .unavailable)
            let status = try await kraft.status(of: "a")
            #expect(status.owned == rest && status.handsOver == nil)
        }
    }

    @Test("A split isn't over on a node that knows the new group but hasn't split its replica yet")
    func lateSplit() async throws {
        try await withGroups(receiver: Left.self) { kraft in
            let child = try #require(GroupName("c"))
            let before = try await kraft.status(of: "a")
            try await kraft.split("a", off: MoveTests.keys, into: "c", at: before.epoch)
            try await eventually("the split is over") {
                let old = try await kraft.status(of: "a")
                let new = try await kraft.status(of: "c")
                guard case .done = KeyMove.stateOfSplit(before, old, into: child, new) else {
                    return false
                }
                return true
            }
            let new = try await kraft.status(of: "c")
            let state = KeyMove.stateOfSplit(before, before, into: child, new)
            guard case .running = state else {
                Issue.record("\(state)")
                return
            }
        }
    }

    @Test("A move without any speed is refused")
    func speed() async throws {
        try await withGroups(receiver: Left.self) { kraft in
            let error = await #expect(throws: KraftError.self) {
                _ = try await kraft.move(MoveTests.keys, from: "a", to: "b", bytesPerSecond: 0)
            }
            #expect(error?.code == .badRequest)
        }
    }
}
