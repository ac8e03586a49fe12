import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("The memory of groups")
struct GroupMemoryTests {
    @Test("An idle group has no rarely used state, and shares its members with other groups")
    func idle() throws {
        let node = try TestNode(groups: 3, limits: .init())
        var members: Set<UnsafeRawPointer?> = []
        var configurations: Set<UnsafeRawPointer?> = []
        for slot in node.slots {
            #expect(node.engine.groups[slot].raft.isLeader)
            #expect(node.engine.groups[slot].appliedIndex > .zero)
            #expect(node.engine.groups[slot].cold.state == nil)
            #expect(node.engine.groups[slot].cold.commitLatency == nil)
            let raft = node.engine.groups[slot].raft
            raft.membership.members.withUnsafeBytes { _ = members.insert($0.baseAddress) }
            node.engine.groups[slot].base.members.withUnsafeBytes {
                _ = members.insert($0.baseAddress)
            }
            raft.configurations.withUnsafeBytes { _ = configurations.insert($0.baseAddress) }
        }
        #expect(members.count == 1)
        #expect(configurations.count == 1)
        // At 100,000 groups each byte here is 100 KB on every node.
        #expect(MemoryLayout<Group>.stride <= 656)
    }

    @Test("Rarely used state reads as its default until it is set, and again after it is reset")
    func seldom() throws {
        var node = ColdBox()
        #expect(node.state == nil)
        node.made().pointee.nextRepair = .zero + .seconds(1)
        #expect(node.state?.pointee.nextRepair == .zero + .seconds(1))
        #expect(node.state?.pointee.snapshot == nil)
        #expect(node.commitLatency == nil)
        node.record(latency: .microseconds(3))
        #expect(node.commitLatency?.count == 1)
    }

    @Test("Each rarely used property can be set and reset without affecting the others")
    func fields() throws {
        let fields = ColdField.all
        let all = Mirror(reflecting: ColdState()).children.map(\.label)
        #expect(Set(all) == Set(fields.map(\.name)), "a test for each")
        let node = try TestNode(groups: fields.count, limits: .init())
        let slots = node.slots
        try node.withEngine { engine in
            for (number, field) in fields.enumerated() {
                let slot = slots[number]
                let defaults = ColdField.readings(engine.groups[slot])
                field.reset(&engine.groups[slot])
                #expect(engine.groups[slot].cold.state == nil, "a box for a default")
                field.set(&engine.groups[slot])
                let readings = ColdField.readings(engine.groups[slot])
                #expect(fields.indices.filter { readings[$0] != defaults[$0] } == [number])
                #expect(readings[number] == field.value)
                #expect(engine.groups[slot].hasOrphans == (field.name == "orphans"))
                #expect(engine.groups[slot].hasDamagedMembers == (field.name == "damagedMembers"))
                #expect(
                    engine.groups[slot].hasSnapshotWaiters == (field.name == "snapshotWaiters"))
                field.reset(&engine.groups[slot])
                #expect(ColdField.readings(engine.groups[slot]) == defaults)
            }
        }
    }

    @Test("On a node without peers no group keeps its queues' memory when its requests are over")
    func room() throws {
        let count = 100
        let node = try TestNode(groups: count, limits: .init())
        func memory(_ number: Int) -> UnsafeRawPointer {
            // The first of its fields is the queue of proposals in the log.
            var proposals = node.engine.groups[node.slots[number]].proposals
            return withUnsafeBytes(of: &proposals) { $0.load(as: UnsafeRawPointer.self) }
        }
        let none = memory(0)
        func holders() -> Int { (0..<count).count { memory($0) != none } }
        for number in 0..<count { try node.propose(1, to: number) }
        #expect(holders() == count)
        try node.settle()
        #expect((0..<count).allSatisfy { node.ids($0) == [1] })
        #expect(holders() == count, "given back at once, it would be taken again at once")
        try node.run(.seconds(101))
        #expect(holders() == 0)
        try node.propose(2, to: 0)
        try node.settle()
        #expect(node.ids(0) == [1, 2])
    }

    @Test("A name's position in the table differs between lives, and lookups still find it")
    func names() throws {
        let first = try TestNode(groups: 40, limits: .init())
        let second = try TestNode(groups: 40, memory: first.memory, limits: .init(), life: 2)
        let names = (0..<40).compactMap { GroupName("g\($0)") }
        #expect(
            names.map { first.engine.groups.hash($0) % 64 }
                != names.map { second.engine.groups.hash($0) % 64 })
        for (number, name) in names.enumerated() {
            #expect(first.engine.slot(of: name) == first.slots[number])
            #expect(second.engine.slot(of: name) == second.slots[number])
        }
    }
}

/// One of what most groups don't have, with a value that isn't its default.
private struct ColdField {
    let name: String
    let value: String
    let read: (borrowing Group) -> String
    let set: (inout Group) -> Void
    let reset: (inout Group) -> Void

    init<Value>(
        _ name: String, _ value: Value, default standard: Value,
        _ read: @escaping (borrowing Group) -> Value,
        _ write: @escaping (inout Group, Value) -> Void
    ) {
        self.name = name
        self.value = String(describing: value)
        self.read = { String(describing: read($0)) }
        set = { write(&$0, value) }
        reset = { write(&$0, standard) }
    }

    static func readings(_ group: borrowing Group) -> [String] {
        var readings: [String] = []
        for field in all { readings.append(field.read(group)) }
        return readings
    }

    /// One for each property of `ColdState`.
    static var all: [ColdField] {
        let time = Instant.zero + .seconds(7)
        let name = SnapshotName(group: GroupID(5), position: .start, nonce: 3)
        let reference = SnapshotReference(name: name, byteCount: 4)
        var orphans = OrphanedProposals()
        orphans.add([
            LoggedProposal(
                index: LogIndex(2), term: Term(1), origin: .local(6), deadline: time,
                proposedAt: time, byteCount: 8)
        ])
        let transfer = WaitingTransfer(to: 2, token: 6, deadline: time, now: time)
        var changes = WaitingChanges()
        changes.add(
            WaitingChange(
                MembershipChange(remove: [2]), origin: .local(6), deadline: time, now: time))
        var freshness = Freshness()
        freshness.confirm(LogIndex(9), since: time)
        let finished = Membership.FinishedChange(change: .start, isAbandoned: true)
        let policy = SnapshotPolicy()
        let audited = ApplyWork.AuditedKeys(
            KeyOwnership(part: KeyPart(allOf: .key), isEnforced: true))
        return [
            .init(
                "orphans", orphans, default: OrphanedProposals(), { $0.orphans },
                { $0.orphans = $1 }),
            .init("parkedUntil", time, default: .zero, { $0.parkedUntil }, { $0.parkedUntil = $1 }),
            .init(
                "freshness", freshness, default: Freshness(), { $0.freshness },
                { $0.freshness = $1 }),
            .init(
                "sessions", GroupSessions(), default: nil, { $0.sessions },
                { $0.sessions = $1 }),
            .init("transfer", transfer, default: nil, { $0.transfer }, { $0.transfer = $1 }),
            .init(
                "changes", changes, default: WaitingChanges(), { $0.changes },
                { $0.changes = $1 }),
            .init(
                "finishedChanges", [finished], default: [], { $0.finishedChanges },
                { $0.finishedChanges = $1 }),
            .init(
                "damagedMembers", [Replica(2)], default: [], { $0.damagedMembers },
                { $0.damagedMembers = $1 }),
            ColdField(
                "blankMembers", [Replica(2)], default: [], { $0.blankMembers },
                { $0.blankMembers = $1 }),
            .init("missingOn", [3], default: [], { $0.missingOn }, { $0.missingOn = $1 }),
            .init(
                "vouchers", [Voucher(replica: Replica(2), boot: 1)], default: [],
                { $0.vouchers }, { $0.vouchers = $1 }),
            .init(
                "pause", WritePause(end: time, steps: .marked), default: nil, { $0.pause },
                { $0.pause = $1 }),
            .init(
                "audited", audited, default: nil, { $0.cold.state?.pointee.audited },
                { group, keys in
                    if keys != nil { _ = group.cold.made() }
                    group.cold.state?.pointee.audited = keys
                }),
            .init("nextRepair", time, default: .zero, { $0.nextRepair }, { $0.nextRepair = $1 }),
            .init(
                "snapshotPolicy", policy, default: nil, { $0.snapshotPolicy },
                { $0.snapshotPolicy = $1 }),
            .init("capture", name, default: nil, { $0.capture }, { $0.capture = $1 }),
            .init("nextCapture", time, default: .zero, { $0.nextCapture }, { $0.nextCapture = $1 }),
            .init(
                "snapshotWaiters", [SnapshotWaiter(token: 6, deadline: time)], default: [],
                { $0.snapshotWaiters }, { $0.snapshotWaiters = $1 }),
            .init("restoring", name, default: nil, { $0.restoring }, { $0.restoring = $1 }),
            .init(
                "restoreFailure", .refused, default: nil, { $0.restoreFailure },
                { $0.restoreFailure = $1 }),
            .init(
                "offer", SnapshotOffer(reference: reference, source: 2), default: nil,
                { $0.offer }, { $0.offer = $1 }),
            .init("unusable", name, default: nil, { $0.unusable }, { $0.unusable = $1 }),
            .init("snapshot", reference, default: nil, { $0.snapshot }, { $0.snapshot = $1 }),
            .init(
                "deadline", GroupTime(milliseconds: 7), default: .never, { $0.deadline },
                { $0.deadline = $1 }),
            .init(
                "advance", MachineAdvance(index: LogIndex(5), time: GroupTime(milliseconds: 7)),
                default: MachineAdvance(), { $0.advance }, { $0.advance = $1 }),
            .init(
                "clockLead", ClockLead(time: GroupTime(milliseconds: 7), since: .zero),
                default: nil,
                { $0.clockLead }, { $0.clockLead = $1 }),
            .init(
                "isHaltNameless", true, default: false, { $0.isHaltNameless },
                { $0.isHaltNameless = $1 }),
            .init(
                "divergence", Divergence(index: LogIndex(5), nodes: [2]), default: nil,
                { $0.divergence }, { $0.divergence = $1 }),
            .init(
                "checkedIndex", LogIndex(4), default: .zero, { $0.checkedIndex },
                { $0.checkedIndex = $1 }),
            .init(
                "isDividedByMachineName", true, default: false, { $0.isDividedByMachineName },
                { $0.isDividedByMachineName = $1 }),
            .init(
                "isSuperseded", true, default: false, { $0.isSuperseded }, { $0.isSuperseded = $1 }),
            .init(
                "extraWriteCount", 7, default: 0, { $0.extraWriteCount },
                { $0.extraWriteCount = $1 }),
            .init("division", "why", default: nil, { $0.division }, { $0.division = $1 }),
            .init(
                "isSnapshotUnreadable", true, default: false, { $0.isSnapshotUnreadable },
                { $0.isSnapshotUnreadable = $1 }),
            .init(
                "worker", true, default: false, { $0.worker.hasFolder },
                { $0.worker.hasFolder = $1 }),
            .init(
                "isStateAwaited", true, default: false, { $0.isStateAwaited },
                { $0.isStateAwaited = $1 }),
            .init(
                "halt", Halt(cause: .undecodable, index: LogIndex(5), command: "c"), default: nil,
                { $0.halt }, { $0.halt = $1 }),
            .init(
                "keyRange",
                KeyRangeState(descriptor: Descriptor(owned: KeyPart(allOf: .key), epoch: .first)),
                default: nil, { $0.keyRange }, { $0.keyRange = $1 }),
            ColdField(
                "rules", KeyPart(allOf: .key), default: nil, { $0.rules.confinement },
                { $0.rules.confinement = $1 }),
            ColdField(
                "clockSteps", true, default: false, { $0.cold.state?.pointee.clockSteps != nil },
                { if $1 { $0.cold.made().pointee.clockSteps = [] } else { $0.forgetClockSteps() } }),
            // Only a restore sets it.
            ColdField(
                "restoredVersion", UInt64(9), default: 0, { $0.restoredVersion },
                { if $0.restoredVersion != $1 { $0.cold.made().pointee.restoredVersion = $1 } }),
        ]
    }
}
