import RaftCore
import Testing

@testable import KraftEngine

@Suite("Files that are deleted while the node runs")
struct DeletedFileTests {
    private let path = "data/log/segment"

    @Test func `a node whose log is deleted acknowledges nothing more, and names the file`() throws
    {
        let node = try TestNode(groups: 1, limits: LostLog.limits)
        node.isDiskHeld = true
        let inFlight = try node.propose(1, to: 0)
        try node.withEngine { $0.fileDeleted(path, now: node.now) }
        // Writes to a deleted file succeed.
        node.releaseDisk()
        let later = try node.propose(2, to: 0)
        try node.settle()
        #expect(node.outcomes[inFlight] != nil && !node.isDone(inFlight))
        #expect(node.refusal(of: later) == .nodeStopped)
        #expect(node.engine.diskCondition == .failed)
        let reasons = node.notices.compactMap { notice -> String? in
            if case .fenced(let reason) = notice { reason } else { nil }
        }
        #expect(reasons == ["\(path) was deleted or replaced while the node was running"])
    }

    @Test func `the other nodes go on without a leader whose log is deleted`() throws {
        let net = try TestNet(3)
        #expect(net.run(atMost: .seconds(5)) { net.leader != nil })
        let leader = try #require(net.leader)
        #expect(net.write(1, on: leader))
        try net.turn(leader) { node in
            node.engine.fileDeleted(path, now: net.now)
            try node.endTurn()
        }
        net.run(for: .seconds(5))
        let other = (leader + 1) % 3
        #expect(net.write(2, on: other) && !net.write(3, on: leader))
        net.run(for: .seconds(1))
        #expect(net.nodes[other].machine.ids == [1, 2] && net.nodes[leader].machine.ids == [1])
    }

    @Test func `stored states are listed a few at a time, and only a needed folder fences`() throws
    {
        let node = try TestNode(groups: 3, limits: LostLog.limits)
        for number in 0..<3 { try node.compact(number) }
        let first = node.engine.storedStates(from: 0, limit: 2)
        let rest = node.engine.storedStates(from: first.next, limit: 2)
        #expect(first.states.count == 2 && rest.states.count == 1 && rest.next == 0)
        let (replaced, needed) = (try #require(first.states.first), try #require(rest.states.first))
        try node.propose(1, to: 0)
        try node.settle()
        try node.compact(0)
        try node.withEngine { $0.folderDeleted(path, of: replaced, now: node.now) }
        #expect(node.engine.diskCondition != .failed)
        try node.withEngine { $0.folderDeleted(path, of: needed, now: node.now) }
        #expect(node.engine.diskCondition == .failed)
    }

    @Test func `the needed segments always exist, and a restart needs no others`() throws {
        let limits = ReclaimTests.limits
        let node = try TestNode(groups: 1, limits: limits)
        var missing: Set<UInt64> = []
        node.watchDisk { [unowned node] memory in
            for number in node.engine.neededSegments where memory.segments[number] == nil {
                missing.insert(number)
            }
        }
        for id in UInt64(1)...1_520 {
            try node.propose(id, to: 0, padding: 1_500)
            if id % 5 == 0 { try node.settle() }
            if id % 50 == 0 { try node.compact(0) }
        }
        try node.run(.seconds(1))
        let needed = node.engine.neededSegments
        #expect(missing.isEmpty)
        #expect(needed.lowerBound > 1, "segments that were given back aren't needed")
        var memory = node.memory
        memory.segments = memory.segments.filter { needed.contains($0.key) }
        let again = try TestNode(groups: 1, memory: memory, limits: limits, life: 2)
        #expect(again.rare.damagesFound == 0 && again.last(0) >= node.last(0))
    }
}
