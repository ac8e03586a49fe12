import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("A turn's budget")
struct TurnBudgetTests {
    private var limits: EngineConfiguration.LogLimits {
        var limits = EngineConfiguration.LogLimits()
        limits.segmentSizeBytes = 1 << 20
        return limits
    }

    /// 499 groups have a command that expires at the same moment, and the last group gets a write then.
    @Test("deadlines of many groups take several turns, and a write goes ahead of them")
    func deadlines() throws {
        let node = try TestNode(groups: 500, limits: limits)
        try node.step(.wallClock(GroupTime(milliseconds: 1_000_000)))
        try node.run(.seconds(5))
        for slot in node.slots.dropLast() {
            try node.propose(
                .init(id: 1, lifetimeMilliseconds: 500), to: slot, token: node.token(),
                timeout: .seconds(1))
        }
        try node.run(.milliseconds(100))
        func dueCount() -> Int { node.machines.values.count { $0.nextDeadline != nil } }
        try #require(dueCount() == 499)
        node.now = node.now + .seconds(1)
        node.engine.step(.tick, now: node.now)
        let write: RequestToken = try node.propose(1, to: 499)
        try node.settle()
        #expect(dueCount() > 300, "one turn runs too many advances")
        for _ in 0..<2 where !node.isDone(write) { try node.step(.tick) }
        #expect(node.isDone(write) && dueCount() > 200, "the write waits for the deadlines")

        let read: RequestToken = node.token()
        try node.withEngine { [slot = node.slots[498], now = node.now] in
            $0.read(slot, token: read, deadline: now + .seconds(1), now: now)
        }
        #expect(node.machines[498]?.nextDeadline != nil && node.reads.isEmpty)
        try node.run(.zero)
        #expect(dueCount() == 0 && node.reads == [read])
    }

    @Test(
        "a seed keeps its invariants if most turns leave entries to apply",
        arguments: [4, 12] as [UInt64])
    func seeds(seed: UInt64) {
        var plan = Plan.drawn(from: seed)
        plan.options.timing.turnBudget = .zero
        #expect(SwarmRun(plan).run().violations.isEmpty)
    }

    @Test("slow commands of one keyspace delay no other, and no tier starves")
    func keyspaces() throws {
        let node = try TestNode(groups: 0, limits: limits)
        for number in 0..<50 { try node.open("slow.\(number)", voters: [1]) }
        let quick: GroupSlot = try node.open("quick.0", voters: [1])
        let long: GroupSlot = try node.open("slow.long", voters: [1])
        try node.endTurn()
        try node.run(.seconds(1))
        for slot in node.slots + repeatElement(long, count: 300) {
            node.submit([1], to: slot, token: node.token(), timeout: .seconds(1))
        }
        try node.endTurn()
        node.engine.step(.logWritten(try #require(node.writeInFlight).id), now: node.now)
        var time = Instant.zero
        var turns: [[GroupSlot]] = []
        repeat {
            turns.append([])
            node.engine.endTurn(
                now: node.now, clock: { _ in time },
                apply: { work, replies in
                    turns[turns.count - 1].append(work.slot)
                    if work.slot != quick { time = time + .milliseconds(4) }
                    for _ in work.batch { replies.appendEmpty() }
                    return nil
                })
        } while node.engine.hasApplyBacklog
        #expect(turns.allSatisfy { $0.count <= 4 }, "\(turns)")
        #expect(turns.joined().count == 52)
        #expect(turns.prefix(3).joined().count { $0 == quick || $0 == long } == 2, "\(turns)")
    }

    @Test("a group in the backlog applies the entries of many turns at once")
    func busyGroup() throws {
        let node = try TestNode(groups: 3, limits: limits)
        try node.run(.seconds(1))
        for slot in node.slots { node.engine.groups[slot].applyBegins() }
        for _ in 0..<20 {
            for slot in node.slots {
                node.submit([1], to: slot, token: node.token(), timeout: .seconds(9))
            }
            try node.endTurn()
            try node.settle()
        }
        for slot in node.slots {
            node.engine.groups[slot].applyEnded(commandCount: 0, byteCount: 0)
            node.engine.queueApply(slot)
        }
        var time = Instant.zero
        var counts: [Int] = []
        repeat {
            node.engine.endTurn(
                now: node.now, clock: { _ in time },
                apply: { work, replies in
                    counts.append(work.batch.count)
                    time = time + .milliseconds(20)
                    for _ in work.batch { replies.appendEmpty() }
                    return nil
                })
        } while node.engine.hasApplyBacklog
        #expect(counts.reduce(0, +) == 60 && counts.contains { $0 >= 19 }, "\(counts)")
    }

    @Test("a follower that is far behind declines entries, and asks for them when it has caught up")
    func slowFollower() throws {
        let net = TestNet()
        for (id, other): (UInt32, UInt32) in [(1, 2), (2, 1)] {
            var configuration = EngineConfiguration(
                node: NodeID(id), clusterID: "slow",
                peers: [.init(node: NodeID(other), address: "\(other)")])
            configuration.log.segmentSizeBytes = 8 << 20
            configuration.timing.turnBudget = .zero
            let node = try TestNode(configuration, boot: UInt64(id), seed: UInt64(id) << 32)
            try node.open("g", voters: [1, 2])
            net.add(node)
        }
        net.run(for: .zero)
        try #require(net.lead(0))
        net.run(for: .seconds(1))
        let (follower, slot): (TestNode, GroupSlot) = (net.nodes[1], net.nodes[1].slots[0])
        follower.engine.groups[slot].applyBegins()
        for _ in 0..<2 {
            for _ in 0..<48_000 {
                net.nodes[0].submit([1], to: slot, token: net.token(), timeout: .seconds(9))
            }
            net.run(for: .milliseconds(10))
        }
        follower.engine.groups[slot].applyEnded(commandCount: 0, byteCount: 0)
        follower.engine.queueApply(slot)
        let write: RequestToken = net.propose(1, on: 0)
        try net.turn(1) { try $0.endTurn() }
        try net.settle()
        #expect(follower.rare.appendsDeclined == 1 && !net.completed.contains(write))
        try net.run(until: net.now)
        #expect(net.completed.contains(write))
    }
}
