import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

@Suite("A lost quorum: the surviving replica becomes the whole group")
struct QuorumRecoveryTests {
    private func name(_ number: Int) throws -> GroupName {
        try #require(GroupName("g\(number)"))
    }

    private func noSnapshot(
        _: SnapshotName, _: SnapshotName, _: SnapshotOwner
    ) throws(KraftError) -> UInt64 {
        throw KraftError(.storage, "there is no snapshot in this log")
    }

    private func recover(
        _ disk: inout RecoveryDisk, _ numbers: [Int]
    ) throws -> [QuorumRecovery.Recovered] {
        var recovery = try QuorumRecovery(
            &disk, owner: LostLog.owner, segmentSizeBytes: LostLog.segmentSizeBytes, seed: 5)
        try recovery.removeDrafts(&disk)
        try recovery.leave([2, 3], &disk)
        var all: [QuorumRecovery.Recovered] = []
        for number in numbers {
            all.append(try recovery.recover(try name(number), &disk, transcode: noSnapshot))
        }
        return all
    }

    private func report(_ memory: LogMemory) throws -> LogReport {
        var memory = memory
        return try LogReport.read(&memory)
    }

    @Test("it has all entries, leads by itself, and serves; others are left alone")
    func serves() throws {
        let before = try LostLog.memory(groups: 3, entries: 300)
        let lame = try TestNode(groups: 3, memory: before, limits: LostLog.limits, life: 2)
        #expect(lame.ids(0).isEmpty && lame.last(0) == LogIndex(300))

        var disk = RecoveryDisk(before)
        let recovered = try recover(&disk, [0, 2])
        #expect(recovered.map(\.name.string) == ["g0", "g2"])
        #expect(recovered.allSatisfy { $0.incarnation == 2 && $0.id != $0.oldID })
        #expect(recovered.allSatisfy { $0.last.index == LogIndex(300) })
        let report = try report(disk.memory)
        #expect(report.isSound)
        #expect(report.groups.count == 3)

        let node = try TestNode(groups: 3, memory: disk.memory, limits: LostLog.limits, life: 2)
        #expect(node.rare.damagesFound == 0)
        for number in [0, 2] {
            #expect(node.ids(number) == LostLog.ids(number, entries: 300))
            let status = node.engine.status(of: node.slots[number])
            #expect(status.role == .leader && status.term > Term(4))
            #expect(status.members.map(\.node) == [1])
        }
        #expect(node.ids(1).isEmpty)
        let token = try node.propose(77, to: 2)
        try node.settle()
        #expect(node.outcomes[token] != nil)
        // Once more from the disk: what it has written since is there, too.
        let again = try TestNode(groups: 3, memory: node.memory, limits: LostLog.limits, life: 3)
        #expect(again.ids(2) == LostLog.ids(2, entries: 300) + [77])
    }

    @Test("a group that was split off isn't recovered without its first state")
    func unborn() throws {
        let origin = GroupOrigin(parent: GroupID(9), index: LogIndex(7))
        var disk = RecoveryDisk(try LostLog.memory(groups: 1, entries: 0, origin: origin))
        let error = #expect(throws: KraftError.self) { try recover(&disk, [0]) }
        #expect(error?.message.contains("was split off") == true)
    }

    @Test("a lost node that had lost its data before is still known as a successor")
    func successor() throws {
        let entry = RosterEntry(
            node: 2, address: "b", generation: 3, folder: .init(store: 8, isSuccessor: true))
        var disk = RecoveryDisk(try LostLog.memory(groups: 1, entries: 10, roster: [entry]))
        _ = try recover(&disk, [0])
        let log = try LogRecovery.recover(
            &disk.memory, node: 1, clusterID: "lone", limits: LostLog.limits, seed: 9)
        let left = log.lists.roster.first { $0.node == 2 }
        #expect(left?.hasLeft == true && left?.folder == entry.folder)
    }

    @Test("lost nodes have left the cluster, and the old group can't come back")
    func fences() throws {
        var disk = RecoveryDisk(try LostLog.memory(groups: 1, entries: 10))
        let recovered = try #require(try recover(&disk, [0]).first)
        let log = try LogRecovery.recover(
            &disk.memory, node: 1, clusterID: "lone", limits: LostLog.limits, seed: 9)
        #expect(log.lists.roster.map(\.node) == [2, 3])
        #expect(log.lists.roster.allSatisfy { $0.hasLeft && $0.generation == 1 })
        let names = [try name(0), RecoveredID(old: recovered.oldID, new: recovered.id).tombstone]
        #expect(log.lists.tombstones.map(\.fact) == names.map { .ended($0, incarnation: 1) })
        #expect(log.groups.map(\.id) == [recovered.id])
        #expect(log.groups.allSatisfy { !$0.isDamaged })
    }

    @Test("at each point of a crash the group is the old one or the new one, whole")
    func crashes() throws {
        let before = try LostLog.memory(groups: 2, entries: 120)
        let oldIDs = try Set(report(before).groups.map(\.id))
        var whole = RecoveryDisk(before)
        let newIDs = Set(try recover(&whole, [0, 1]).map(\.id))
        #expect(whole.changes > 4)
        var seen: Set<Int> = []
        for budget in 0..<whole.changes {
            for sectors in [0, 1, 3, 8] {
                var disk = RecoveryDisk(before, budget: budget, sectors: sectors)
                #expect(throws: KraftError.self) { _ = try recover(&disk, [0, 1]) }
                let after = disk.memory
                let report = try report(after)
                #expect(report.isSound, "\(budget)/\(sectors): \(report.damages)")
                let groups = report.groups.filter { !QuorumRecovery.isDraft($0.name) }
                #expect(Set(groups.map(\.name.string)) == ["g0", "g1"])
                #expect(groups.allSatisfy { $0.last == LogIndex(120) && !$0.isDamaged })
                #expect(groups.allSatisfy { oldIDs.contains($0.id) || newIDs.contains($0.id) })
                seen.insert(groups.filter { newIDs.contains($0.id) }.count)

                // A node that starts on it has no use for what was left half done.
                let node = try TestNode(groups: 2, memory: after, limits: LostLog.limits, life: 2)
                #expect(node.rare.damagesFound == 0)
                #expect(node.engine.slots.count == 2)
                for number in 0..<2 where newIDs.contains(node.engine.id(of: node.slots[number])) {
                    #expect(node.ids(number) == LostLog.ids(number, entries: 120))
                }

                // And the recovery can be done again.
                var again = RecoveryDisk(after)
                _ = try recover(&again, [0, 1])
                let done = try TestNode(
                    groups: 2, memory: again.memory, limits: LostLog.limits, life: 2)
                for number in 0..<2 {
                    #expect(done.ids(number) == LostLog.ids(number, entries: 120))
                }
            }
        }
        // Of the last write, eight sectors are all.
        #expect(seen == [0, 1, 2])
    }

    @Test("a group that is recovered twice has a third incarnation and all its entries")
    func twice() throws {
        var disk = RecoveryDisk(try LostLog.memory(groups: 1, entries: 50))
        let first = try #require(try recover(&disk, [0]).first)
        let second = try #require(try recover(&disk, [0]).first)
        #expect(second.oldID == first.id && second.incarnation == 3)
        let node = try TestNode(groups: 1, memory: disk.memory, limits: LostLog.limits, life: 2)
        #expect(node.ids(0) == LostLog.ids(0, entries: 50))
    }

    // MARK: Versions and ids

    private static let now = GroupTime(milliseconds: 1_800_000_000_000)

    /// A node whose only group has `Tickets`.
    private final class TicketNode {
        private final class State { var tickets = Tickets() }

        let node: TestNode
        private let state: State
        var tickets: [Tickets.Ticket] { state.tickets.all }

        init(_ memory: LogMemory, life: UInt64) throws {
            let state = State()
            self.state = state
            node = try TestNode(
                groups: 1, memory: memory, limits: LostLog.limits, life: life,
                apply: { work, replies in
                    if case .exchange(let exchange)? = work.division {
                        _ = state.tickets.exchange(exchange, replies: &replies)
                    } else {
                        state.tickets.apply(work, replies: &replies)
                    }
                })
        }

        func issue(_ key: String) throws {
            node.submit(encoded(key), to: node.slots[0], token: node.token(), timeout: .seconds(9))
            try node.endTurn()
            try node.settle()
        }
    }

    /// Recovers the group `g0`, which has no snapshot.
    private func recover(
        _ memory: inout LogMemory, configure: (inout QuorumRecovery) -> Void
    ) throws -> QuorumRecovery.Recovered {
        var recovery = try QuorumRecovery(
            &memory, owner: LostLog.owner, segmentSizeBytes: LostLog.segmentSizeBytes, seed: 5)
        configure(&recovery)
        return try recovery.recover(try name(0), &memory, transcode: noSnapshot)
    }

    @Test("the versions and ids of lost entries don't come again, also after a restart")
    func skips() throws {
        let old = try TicketNode(LogMemory(), life: 1)
        try old.issue("kept")
        var memory = old.node.memory
        for number in 0..<20 { try old.issue("lost \(number)") }
        let lost = try #require(old.tickets.last)
        #expect(lost.id == 21)

        _ = try recover(&memory) { $0.now = QuorumRecoveryTests.now }
        let recovered = try TicketNode(memory, life: 2)
        try recovered.issue("later")
        try #require(recovered.tickets.count == 2)
        let (kept, later) = (recovered.tickets[0], recovered.tickets[1])
        #expect(kept == old.tickets[0])
        #expect(later.id > lost.id && later.version > lost.version)
        #expect(later.version > QuorumRecoveryTests.now.firstUnusedVersion)

        let restarted = try TicketNode(recovered.node.memory, life: 3)
        #expect(restarted.tickets == recovered.tickets)
        // A snapshot, and so a backup, knows how far the versions have come.
        let index = recovered.node.last(0)
        let state = recovered.node.engine.appliedState(of: recovered.node.slots[0])
        #expect(state.lastVersion(at: EntryPosition(index: index, term: Term(1))) == later.version)
    }

    @Test func `the entry that skips follows the recovered entries`() throws {
        let old = try TicketNode(LogMemory(), life: 1)
        try old.issue("kept")
        var memory = old.node.memory
        let last = try recover(&memory) { $0.now = QuorumRecoveryTests.now }.last.index
        let logged = try report(memory).groups.first?.last
        #expect(last == old.node.last(0))
        #expect(logged == last.next)
    }

    // MARK: Machines on disk

    /// The log has 50 entries. Those from 34 on have term 3.
    @Test(
        "a folder with an entry that the log lacks is the state of the recovered group",
        arguments: [60, 45] as [UInt64])
    func folderAhead(index: UInt64) throws {
        let position = EntryPosition(index: LogIndex(index), term: Term(4))
        var memory = try LostLog.memory(groups: 1, entries: 50)
        var files: [[UInt8]] = []
        let recovered = try recover(&memory) { recovery in
            recovery.folderPosition = { _, _ in position }
            recovery.writeSnapshot = { bytes, _, _ throws(KraftError) in files.append(bytes) }
        }
        #expect(recovered.last == position)
        try #require(files.count == 1)
        var scan = SnapshotScan()
        try files[0].withUnsafeBytes { try scan.receive($0) }
        let stub = try #require(scan.name)
        #expect(scan.isWhole && stub.isStub)
        #expect(stub.group == recovered.id && stub.position == position)

        // The folder still has the checkpoint that the old group has made.
        var writer = ByteWriter()
        writer.write(recovered.oldID.rawValue)
        writer.write(position: position)
        let members = try #require(Membership(voters: [1, 2, 3]))
        EngineState(
            name: recovered.name, incarnation: 1, epoch: .first,
            configuration: .init(index: .zero, membership: members), sessions: nil
        ).encode(into: &writer)
        let checkpoint = DiskCheckpoint(index: position.index, bytes: writer.bytes)
        #expect(checkpoint.origin?.group == recovered.oldID)
        #expect(checkpoint.origin?.position == position)

        let node = try TestNode(groups: 0, memory: memory, limits: LostLog.limits, life: 2)
        let now = node.now
        let slot = try node.engine.openGroup(
            recovered.name, voters: [1], machine: .onDisk, deadline: nil, token: 1, now: now)
        let goesOn = node.engine.opened(slot, stub, checkpoint, deadline: nil, now: now)
        let summary = node.engine.summary(at: slot)
        #expect(goesOn && summary.appliedIndex == position.index)
        #expect(node.rare.damagesFound == 0)
    }

    @Test("a folder that the log is ahead of costs no entry")
    func folderBehind() throws {
        var memory = try LostLog.memory(groups: 1, entries: 50)
        let recovered = try recover(&memory) { recovery in
            recovery.folderPosition = { _, _ in EntryPosition(index: LogIndex(45), term: Term(3)) }
        }
        #expect(recovered.last == EntryPosition(index: LogIndex(50), term: Term(3)))
        let node = try TestNode(groups: 1, memory: memory, limits: LostLog.limits, life: 2)
        #expect(node.ids(0) == LostLog.ids(0, entries: 50))
    }

    // MARK: Other steps

    @Test("a forgotten replica is removed, and doesn't come back by itself")
    func forget() throws {
        var disk = RecoveryDisk(try LostLog.memory(groups: 2, entries: 5))
        var recovery = try QuorumRecovery(
            &disk, owner: LostLog.owner, segmentSizeBytes: LostLog.segmentSizeBytes, seed: 5)
        try recovery.forget(try name(0), &disk)
        #expect(throws: KraftError.self) { try recovery.forget(try name(0), &disk) }
        let log = try LogRecovery.recover(
            &disk.memory, node: 1, clusterID: "lone", limits: LostLog.limits, seed: 9)
        #expect(log.groups.map(\.name) == [try name(1)])
        #expect(log.lists.tombstones.map(\.isEnded) == [false])
    }

    @Test("the plan names what is known, what may be lost, and any obstacle")
    func plan() throws {
        var group = try #require(try report(LostLog.memory(groups: 1, entries: 60)).groups.first)
        let loss = QuorumLoss(of: group, on: 1, lost: [2, 3])
        #expect(loss.blockingReason == nil)
        #expect(loss.lost == [2, 3] && loss.survivors.isEmpty)
        #expect(loss.last == EntryPosition(index: LogIndex(60), term: Term(3)))
        #expect(loss.known == .zero && loss.term == Term(4))

        #expect(
            QuorumLoss(of: group, on: 1, lost: [3]).blockingReason?.contains("majority") == true)
        #expect(QuorumLoss(of: group, on: 1, lost: []).survivors == [2, 3])
        #expect(QuorumLoss(of: group, on: 1, lost: [1, 2, 3]).blockingReason != nil)
        #expect(
            QuorumLoss(of: group, on: 4, lost: [2, 3]).blockingReason?.contains("member") == true)
        group.isDamaged = true
        #expect(
            QuorumLoss(of: group, on: 1, lost: [2, 3]).blockingReason?.contains("damaged") == true)
        #expect(
            QuorumLoss(of: group, on: 1, lost: [2, 3], acceptsDamage: true).blockingReason == nil)
    }
}
