import RaftCore
import Testing

@testable import KraftEngine

@Suite("When a node without peers wants to be woken")
struct WakeUpTests {
    @Test("consequences of a turn's applied commands need no further event")
    func snapshotByAge() throws {
        let node = try TestNode(groups: 1, limits: LogUnderTest.limits)
        let slot = node.slots[0]
        var policy = SnapshotPolicy()
        policy.interval = .milliseconds(300)
        let now = node.now
        try node.withEngine { $0.setSnapshotPolicy(slot, policy) }
        try #require(node.captures.count == 1)
        let name = node.captures[0]
        try node.withEngine { $0.step(.snapshotCaptured(name, byteCount: 1), now: now) }
        // Only when it is applied is there anything new to be in a snapshot.
        try node.propose(1, to: 0)
        try node.run(.milliseconds(290))
        #expect(node.captures.count == 1)
        try node.run(.milliseconds(20))
        #expect(node.captures.count == 2)
    }

    @Test("a read that came with a write is answered without waiting for the clock")
    func read() throws {
        let node = try TestNode(groups: 1, limits: LogUnderTest.limits)
        let (slot, now) = (node.slots[0], node.now)
        try node.propose(1, to: 0)
        try node.withEngine { engine in
            engine.read(slot, token: 99, deadline: now + .seconds(100), now: now)
        }
        #expect(node.reads == [99])
        #expect(node.ids(0) == [1])
    }

    @Test("an idle node isn't woken at all")
    func rest() throws {
        let node = try TestNode(groups: 4, limits: LogUnderTest.limits)
        for id in UInt64(1)...20 { try node.propose(id, to: Int(id % 4)) }
        // Until the deadlines of the requests are over.
        try node.run(.seconds(200))
        #expect(try node.withEngine { $0.nextWakeUp } == .never)
    }
}
