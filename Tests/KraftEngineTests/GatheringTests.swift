import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// One node, the only voter of its groups, whose turns end only when the test says so.
extension TestNode {
    fileprivate convenience init(gathering interval: Nanoseconds, groups: Int = 1) throws {
        var configuration = EngineConfiguration(node: 1, clusterID: "paced", peers: [])
        configuration.log.segmentSizeBytes = 1 << 20
        configuration.limits.commandSizeBytes = 16 << 10
        configuration.timing.gatherInterval = interval
        try self.init(configuration)
        for number in 0..<groups { try open("g\(number)", voters: [1]) }
        for _ in 0..<20 { try turn(after: .milliseconds(100)) }
        (outcomes, outgoing) = ([:], Outgoing())
    }

    fileprivate func submit(_ count: Int, to group: Int = 0, byteCount: Int = 8) -> [RequestToken] {
        let command = [UInt8](repeating: 1, count: byteCount)
        return (0..<count).map { _ in
            let token = token()
            submit(command, to: slots[group], token: token, timeout: .seconds(1))
            return token
        }
    }

    /// Ends a turn, and lets the disk write what comes of it; returns how often it wrote.
    @discardableResult
    fileprivate func turn(after span: Nanoseconds = .zero) throws -> Int {
        now = now + span
        if engine.nextWakeUp <= now { engine.step(.tick, now: now) }
        var writes = 0
        onStep = { if $0 == .tellWrite { writes += 1 } }
        try endTurn()
        try settle()
        #expect(outgoing.completions.count == outcomes.count, "answered twice")
        return writes
    }

    fileprivate var isWaiting: Bool { engine.isWaitingForSegment }

    fileprivate func isDone(_ tokens: [RequestToken]) -> Bool {
        tokens.allSatisfy { if case .done = outcomes[$0] { true } else { false } }
    }
}

@Suite("Proposals that gather")
struct GatheringTests {
    @Test("after many proposals, further ones wait for each other and are written together")
    func manyGather() throws {
        let node = try TestNode(gathering: .milliseconds(5), groups: 2)
        let first = node.submit(8)
        #expect(try node.turn() == 1)
        #expect(node.isDone(first))
        let second = node.submit(2, to: 0)
        #expect(try node.turn(after: .milliseconds(1)) == 0)
        let third = node.submit(3, to: 1) + node.submit(1, to: 0)
        #expect(try node.turn(after: .milliseconds(2)) == 0)
        #expect(node.outcomes.count == 8)
        let due = node.engine.nextWakeUp
        #expect(due - node.now <= .milliseconds(2), "it sleeps too long")
        #expect(try node.turn(after: due - node.now) == 1)
        #expect(node.isDone(second + third))
        // Those were few: what comes next doesn't wait.
        let last = node.submit(1)
        #expect(try node.turn(after: .microseconds(10)) == 1)
        #expect(node.isDone(last))
    }

    @Test("a lone writer never waits")
    func alone() throws {
        let node = try TestNode(gathering: .milliseconds(5))
        for _ in 0..<20 {
            let tokens = node.submit(7)
            #expect(try node.turn(after: .microseconds(50)) == 1)
            #expect(node.isDone(tokens))
        }
    }

    @Test("nothing waits by default")
    func off() throws {
        let node = try TestNode(gathering: .zero)
        for _ in 0..<20 {
            let tokens = node.submit(100)
            #expect(try node.turn(after: .microseconds(50)) == 1)
            #expect(node.isDone(tokens))
        }
    }

    @Test("a group that stops answers those that wait, and is as before when it starts again")
    func stops() throws {
        let node = try TestNode(gathering: .milliseconds(5))
        _ = node.submit(8)
        try node.turn()
        let held = node.submit(3)
        try node.turn(after: .milliseconds(1))
        #expect(node.outcomes.count == 8)
        node.engine.stopGroup(node.slots[0], now: node.now)
        try node.turn()
        #expect(node.outcomes.count == 11)
        #expect(held.allSatisfy { node.outcomes[$0] != nil })
        node.engine.startGroup(node.slots[0], now: node.now)
        for _ in 0..<30 { try node.turn(after: .milliseconds(100)) }
        let tokens = node.submit(2)
        try node.turn()
        #expect(node.isDone(tokens))
    }

    @Test("a group in the place of one that was removed while its proposals waited has its own")
    func removed() throws {
        let node = try TestNode(gathering: .milliseconds(5))
        _ = node.submit(8)
        try node.turn()
        let held = node.submit(3)
        try node.turn(after: .milliseconds(1))
        node.engine.removeGroup(node.slots[0], token: 900, now: node.now)
        try node.turn()
        #expect(held.allSatisfy { node.outcomes[$0] != nil })
        let slot = try node.open("other", voters: [1])
        #expect(slot == node.slots[0])
        for _ in 0..<30 { try node.turn(after: .milliseconds(100)) }
        let tokens = node.submit(9)
        try node.turn()
        #expect(node.isDone(tokens))
        let later = node.submit(2)
        #expect(try node.turn(after: .milliseconds(1)) == 0)
        #expect(try node.turn(after: .milliseconds(4)) == 1)
        #expect(node.isDone(later))
    }

    @Test("an interval that a beat could miss is refused")
    func tooLong() throws {
        #expect(throws: KraftError.self) { try TestNode(gathering: .milliseconds(100)) }
        #expect(throws: Never.self) { try TestNode(gathering: .milliseconds(99)) }
    }

    @Test("large batches don't wait, and neither does a node that shuts down")
    func muchAtOnce() throws {
        let node = try TestNode(gathering: .milliseconds(5))
        _ = node.submit(8)
        try node.turn()
        let some = node.submit(3)
        #expect(try node.turn(after: .milliseconds(1)) == 0)
        let much = node.submit(80, byteCount: 16 << 10)
        #expect(try node.turn(after: .milliseconds(1)) > 0)
        #expect(node.isDone(some + much))
        let last = node.submit(2)
        #expect(try node.turn() == 0)
        node.engine.handOver(now: node.now)
        #expect(try node.turn() > 0)
        #expect(node.isDone(last))
    }
}

@Suite("Segments that are slow to come")
struct SlowSegmentTests {
    @Test("the log reports that it waits for a segment, and continues when that is ready")
    func waits() throws {
        let node = try TestNode(gathering: .zero)
        node.areSegmentsHeld = true
        var tokens: [RequestToken] = []
        for _ in 0..<1_000 where !node.isWaiting {
            tokens += node.submit(1, byteCount: 8 << 10)
            try node.turn(after: .milliseconds(1))
        }
        #expect(node.isWaiting)
        #expect(!node.isDone(tokens))
        #expect(node.heldSegments.count == 1)
        #expect(node.heldSegments.allSatisfy { !$0.isUrgent }, "nobody waited for it at first")
        node.releaseDisk()
        try node.turn()
        #expect(!node.isWaiting)
        #expect(node.isDone(tokens))
    }
}
