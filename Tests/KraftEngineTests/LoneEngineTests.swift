import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// One engine alone: what the others say is told to it by hand, and its disk waits until it is let.
extension TestNode {
    /// Node 1 of 3, with a group of all of them.
    fileprivate convenience init(
        memory: LogMemory = LogMemory(), lease: Nanoseconds = .milliseconds(500),
        segmentFactor: Int = 1, at now: Instant
    ) throws {
        var configuration = EngineConfiguration(
            node: 1, clusterID: "lone",
            peers: [.init(node: 2, address: "2"), .init(node: 3, address: "3")])
        configuration.log = LogUnderTest.limits
        configuration.log.segmentSizeBytes *= segmentFactor
        configuration.limits.commandSizeBytes = 16 << 10
        configuration.timing.electionTimeout = .milliseconds(300)
        configuration.timing.leaseDuration = lease
        try self.init(configuration, disk: memory, boot: 7 + now.nanoseconds, now: now)
        (isDiskHeld, areSegmentsHeld) = (true, true)
        try open("g", voters: [1, 2, 3])
        try endTurn()
        try letDiskWrite()
    }

    fileprivate var slot: GroupSlot { slots[0] }
    fileprivate var raft: Raft { engine.groups[slot].raft }

    /// The write that is under way ends; what waited behind it begins.
    fileprivate func letOneWriteEnd() throws {
        releaseWrite()
        try settle()
    }

    fileprivate func letDiskWrite() throws { while !heldWrites.isEmpty { try letOneWriteEnd() } }

    /// A message of another node, with entries that are no-ops.
    fileprivate func hear(_ message: Message, from node: NodeID, _ now: Instant) throws {
        self.now = now
        var entries = ByteWriter()
        if case .append(let append) = message {
            for _ in 0..<append.count {
                entries.write(UInt32(0))
                entries.write(EntryKind.noOp.rawValue)
            }
        }
        entries.bytes.withUnsafeBytes { bytes in
            engine.hear(message, from: node, entries: bytes, slot: slot, now: now)
        }
        try endTurn()
    }

    /// Makes it the leader by the vote of node 2.
    fileprivate func lead() throws {
        for place in engine.links.peers.indices {
            _ = engine.links.peers[place].liveness.heard(now: now)
        }
        _ = engine.forceElection(slot, now: now)
        try endTurn()
        try hear(vote(raft.term.next, isPreVote: true), from: 2, now)
        try letDiskWrite()
        try hear(vote(raft.term, isPreVote: false), from: 2, now)
        try letDiskWrite()
    }

    private func vote(_ term: Term, isPreVote: Bool) -> Message {
        .voteReply(.init(term: term, isPreVote: isPreVote, isGranted: true))
    }
}

extension Engine {
    fileprivate mutating func hear(
        _ message: Message, from node: NodeID, entries: UnsafeRawBufferPointer, slot: GroupSlot,
        now: Instant
    ) {
        groups[slot].raft.step(
            from: Replica(node), message, now: now, effects: &raftEffects)
        absorb(slot, entries: entries, now: now)
    }
}

@Suite("An engine that is told by hand what the others say")
struct LoneEngineTests {
    private let start = Instant.zero + .seconds(10)

    private func append(
        _ term: UInt64, behind previous: EntryPosition, count: Int = 1
    ) -> Message {
        .append(
            .init(
                term: Term(term), previous: previous, entriesTerm: Term(term), count: count,
                commit: .zero))
    }

    @Test("a late write doesn't count for entries that replaced its own")
    func lateWrite() throws {
        let lone = try TestNode(at: start)
        try lone.hear(append(1, behind: .start, count: 2), from: 2, start)
        #expect(lone.heldWrites.count == 1)
        try lone.hear(append(2, behind: .start, count: 2), from: 3, start)
        #expect(lone.raft.log.lastIndex == LogIndex(2))
        try lone.letOneWriteEnd()
        #expect(lone.raft.durableIndex == .zero, "what is durable was overwritten")
        try lone.letOneWriteEnd()
        #expect(lone.raft.durableIndex == LogIndex(2))
    }

    @Test("a command that was overwritten here isn't called refused while it may live elsewhere")
    func livesElsewhere() throws {
        let lone = try TestNode(at: start)
        try lone.lead()
        try #require(lone.raft.isLeader)
        lone.submit([1, 2, 3], to: lone.slots[0], token: 9, timeout: .seconds(60))
        try lone.endTurn()
        let term = lone.raft.term
        let last = lone.raft.log.lastIndex
        // Another leader's entry takes its place; nobody knows yet which one will stay.
        try lone.hear(append(term.rawValue + 1, behind: .start, count: 3), from: 3, start)
        #expect(lone.raft.log.term(at: last) == term.next)
        try lone.letDiskWrite()
        #expect(lone.outcomes[9] == nil, "a command that may still take effect has an outcome")
    }

    @Test("a log takes entries although its next segments are to be larger")
    func largerSegments() throws {
        let first = try TestNode(at: start)
        let second = try TestNode(memory: first.memory, segmentFactor: 8, at: start)
        let hasRoom = second.engine.hasLogRoom
        #expect(hasRoom)
    }

    @Test("what an earlier life promised is kept by the next one")
    func promise() throws {
        let first = try TestNode(at: start)
        let later = start + .milliseconds(100)
        let second = try TestNode(memory: first.memory, at: later)
        #expect(second.engine.bootEpochs.votesHeldUntil >= later + .milliseconds(500))
        // Somebody else asks for a vote, with all the log there is.
        let request = Message.VoteRequest(
            term: Term(5), last: .start, isPreVote: false, isTransfer: false)
        try second.hear(.vote(request), from: 2, later + .milliseconds(400))
        #expect(second.raft.hardState.vote.isNone, "a vote within the time that was promised")
        try second.hear(.vote(request), from: 2, later + .seconds(2))
        #expect(second.raft.hardState.vote == 2)
    }

    @Test("what was promised before leases were shortened outlives lives that end at once")
    func promiseOfLongAgo() throws {
        var lone = try TestNode(lease: .seconds(10), at: start)
        for life in UInt64(1)...3 {
            let now = start + .milliseconds(100 * life)
            lone = try TestNode(memory: lone.memory, lease: .seconds(1), at: now)
            #expect(lone.engine.bootEpochs.votesHeldUntil >= start + .seconds(10), "life \(life)")
        }
        // This one lives until all of it is over: the next waits for nothing but what this one promised.
        let over = lone.engine.bootEpochs.votesHeldUntil
        while lone.engine.nextWakeUp <= over {
            lone.now = lone.engine.nextWakeUp
            try lone.step(.tick)
            try lone.letDiskWrite()
        }
        let next = try TestNode(memory: lone.memory, lease: .seconds(1), at: over)
        #expect(next.engine.bootEpochs.votesHeldUntil == over + .seconds(1))
    }

    @Test("a replica that must leave is removed once it has applied what is committed")
    func leavesAtOnce() throws {
        let lone = try TestNode(at: start)
        let entry = Message.append(
            .init(
                term: Term(1), previous: .start, entriesTerm: Term(1), count: 1,
                commit: LogIndex(1)))
        try lone.step(.tick)
        try #require(lone.engine.nextWakeUp > start)
        lone.engine.groups[lone.slot].isLeaving = true
        try lone.hear(entry, from: 2, start)
        #expect(lone.engine.appliedIndex(of: lone.slots[0]) == LogIndex(1))
        #expect(lone.engine.slots.contains(lone.slots[0]))
        // Nothing else happens to the node.
        #expect(lone.engine.nextWakeUp <= start)
        try lone.step(.tick)
        #expect(!lone.engine.slots.contains(lone.slots[0]))
    }

    @Test("a replica without its group's first state asks for news after a restart, opened or not")
    func unbornAfterRestart() throws {
        let first = try TestNode(at: start)
        let name = try #require(GroupName("child"))
        let parent = first.slot
        let record = GroupRecord(
            name: name, incarnation: 1, replica: .initial,
            base: first.engine.groups[first.slot].base,
            origin: GroupOrigin(parent: first.engine.id(of: parent), index: LogIndex(7)))
        _ = first.engine.create(Engine.groupID(record), record, now: start)
        try first.endTurn()
        try first.letDiskWrite()

        let second = try TestNode(memory: first.memory, at: start)
        let known = second.engine.slot(of: name)
        let slot = try #require(known)
        let deadline = second.engine.schedule.deadline(of: slot)
        #expect(deadline < .never)
    }

    @Test("a group that is removed isn't restored any more")
    func restoreOfRemovedGroup() throws {
        let lone = try TestNode(at: start)
        let slot = lone.slots[0]
        let name = SnapshotName(
            group: lone.engine.id(of: slot), position: .start, nonce: 1)
        lone.engine.groups[lone.slot].snapshot = SnapshotReference(name: name, byteCount: 1)
        lone.engine.restore(lone.slot)
        #expect(lone.engine.effects.snapshotRestores.count == 1)
        lone.engine.removeGroup(slot, token: 2, now: start)
        #expect(lone.engine.effects.snapshotRestores.isEmpty, "the driver has no machine for it")
    }

    @Test("no group gets the slot of one that the driver may still hold there")
    func slotOfRemovedGroup() throws {
        let lone = try TestNode(at: start)
        func open(_ name: String, _ token: RequestToken) throws -> GroupSlot {
            let name = try #require(GroupName(name))
            return try lone.engine.openGroup(name, voters: [1, 2, 3], token: token, now: start)
        }
        _ = lone.engine.discard(lone.slot, isFormerMember: true, now: start)
        #expect(try open("same-turn", 2) != lone.slot)
        try lone.endTurn()
        #expect(try open("next-turn", 3) != lone.slot)
        try lone.endTurn()
        #expect(try open("later", 4) == lone.slot)
    }

    @Test("a lease counts from when its promise was asked for, not from when it came")
    func leaseStart() throws {
        let lone = try TestNode(at: start)
        let sent = lone.engine.links.peers[0].liveness.beat(every: .zero, now: start)
        _ = lone.engine.links.peers[0].liveness.beat(every: .zero, now: start + .milliseconds(150))
        let beat = NodeMessage.Beat(
            sequence: 1, echo: sent.number, groupsLed: 0, groups: 0, leaseMilliseconds: 500,
            isBurdened: false)
        lone.engine.onBeat(0, beat, now: start + .milliseconds(200))
        #expect(lone.engine.links.peers[0].liveness.supportedUntil > start)
        #expect(lone.engine.links.peers[0].liveness.supportedUntil <= start + .milliseconds(500))
    }
}
