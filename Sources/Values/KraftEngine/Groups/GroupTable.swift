import CKraftXXHash
import KraftRouting
import RaftCore

/// The groups on this node by slot, name and id.
///
/// A slot is a group's index in this table. It is reused after its group is removed, but only once
/// the engine's driver has heard of the removal, because until then the driver associates the slot
/// with the old group. Code that keeps a slot for later must also keep the group's serial, which is
/// never reused, and check it with `holds`.
struct GroupTable: ~Copyable {
    private var groups = Slab<Group>()
    private var liveSlots = Slab<Bool>()
    private var freeSlots: [GroupSlot] = []
    /// Slots of groups that were removed lately. The driver has heard of the first
    /// `announcedCount`.
    private var vacatedSlots: [GroupSlot] = []
    private var announcedCount = 0
    private var ids = SlotTable()
    private var names = SlotTable()
    /// The groups whose names have a dot, by what precedes it.
    private var stems: [String: [GroupSlot]] = [:]  // ordered: looked up only
    /// See `Engine.takeChangedGroups`. Nothing is queued before its first call.
    private var unobserved = GroupQueue()
    private var removedNames: Set<GroupName> = []  // ordered: sorted when taken
    private var isObserved: Bool = false
    /// See `Engine.unservedGroups`. Nothing is queued before its first call.
    private var unfiled = GroupQueue()
    private var leaders = LeaderIndex()
    private var areLeadersIndexed: Bool = false
    /// Seeds the hash of names. Users choose the names, but the seed is random at each start, so
    /// nobody can choose names that all collide. Lookups give the same results with any seed.
    private let seed: UInt64
    private var lastSerial: UInt64 = 0
    private var beginnings = Beginnings()
    /// The slot that `releaseIdleCapacity` visited last.
    private var nextIdle = 0
    /// Contains every slot whose group has changed since `takeChanged`, because each change goes
    /// through this type's subscript, `insert` or `remove`.
    private(set) var changed: SlotMask = .all

    /// See `Engine.vouchForCreation`.
    var vouchedNames: Set<GroupName> = []  // ordered: looked up only

    init(seed: UInt64) { self.seed = seed }

    /// All slots, including those of removed groups.
    var slots: SlotRange { SlotRange(indices: groups.indices) }
    /// How many groups there are.
    var liveCount: Int { groups.count - freeSlots.count - vacatedSlots.count }

    /// Whether the program has yet to open some group.
    var hasUnopened: Bool {
        groups.indices.contains {
            liveSlots[GroupSlot(rawValue: $0)] && !groups.pointer(to: $0).pointee.isOpened
        }
    }

    subscript(slot: GroupSlot) -> Group {
        @inline(__always)
        unsafeAddress { UnsafePointer(groups.pointer(to: slot.rawValue)) }
        @inline(__always)
        unsafeMutableAddress {
            changed.insert(slot.rawValue)
            return groups.pointer(to: slot.rawValue)
        }
    }

    /// The slots whose groups may have changed since the last call.
    mutating func takeChanged() -> SlotMask {
        defer { changed = SlotMask() }
        return changed
    }

    /// Whether there is a group in the slot.
    @inline(__always)
    func isLive(_ slot: GroupSlot) -> Bool { liveSlots[slot] }

    /// Like `isLive`, for a slot that comes from outside.
    func isValid(_ slot: GroupSlot) -> Bool {
        groups.indices.contains(slot.rawValue) && liveSlots[slot]
    }

    /// Whether the slot still holds the group with this serial.
    @inline(__always)
    func holds(_ slot: GroupSlot, _ serial: UInt64) -> Bool {
        liveSlots[slot] && groups[slot].serial == serial
    }

    // MARK: Finding

    /// Ids are already hashes.
    private static func hash(_ id: GroupID) -> Int { Int(truncatingIfNeeded: id.rawValue) }

    private static func hash(_ name: GroupName, seed: UInt64) -> Int {
        var string = name.string
        return string.withUTF8 {
            Int(truncatingIfNeeded: XXH64($0.baseAddress, $0.count, seed))
        }
    }

    func hash(_ name: GroupName) -> Int { GroupTable.hash(name, seed: seed) }

    /// Called for every message.
    @inline(__always)
    func slot(of id: GroupID) -> GroupSlot? {
        ids.slot(hash: GroupTable.hash(id)) { groups[$0].id == id }.map(GroupSlot.init)
    }

    // See `Engine+Prefetching`.

    @inline(__always)
    func prefetch(_ slot: GroupSlot) {
        WorkingSet.prefetch(groups.pointer(to: slot.rawValue), byteCount: MemoryLayout<Group>.size)
    }

    /// Prefetches the first candidate, because comparing its id would wait for it.
    @inline(__always)
    func prefetch(id: GroupID) {
        if let slot = ids.slot(hash: GroupTable.hash(id), where: { _ in true }) {
            prefetch(GroupSlot(rawValue: slot))
        }
    }

    @inline(__always)
    func prefetchReferences(of slot: GroupSlot, forBatch: Bool = false) {
        guard isLive(slot) else { return }
        let group: UnsafeMutablePointer<Group> = groups.pointer(to: slot.rawValue)
        WorkingSet.prefetch(
            group.pointee.cold.state,
            byteCount: forBatch ? ColdState.hotBytes.batch : ColdState.hotBytes.turn)
        WorkingSet.prefetch(WorkingSet.address(of: group.pointee.index.olderRuns), byteCount: 32)
    }

    @inline(__always)
    func describeMemory(of slot: GroupSlot, in set: inout WorkingSet) {
        guard let cold = groups[slot.rawValue].cold.state, let sessions = cold.pointee.sessions
        else { return }
        set.add(storageOf: cold.pointee.audited, byteCount: 64)
        set.add(storageOf: sessions, byteCount: MemoryLayout<SessionTable>.size + 32)
        set.add(storageOf: sessions.notes, byteCount: 80)
        sessions.table.brief?.describeMemory(in: &set)
    }

    func slot(named name: GroupName) -> GroupSlot? {
        names.slot(hash: hash(name)) { groups[$0].name == name }.map(GroupSlot.init)
    }

    func slots(withStem stem: String) -> [GroupSlot] { stems[stem] ?? [] }

    // MARK: Observing

    @inline(__always)
    mutating func statusChanged(_ slot: GroupSlot) {
        if isObserved { unobserved.add(slot) }
        if areLeadersIndexed { unfiled.add(slot) }
    }

    mutating func unserved(by nodes: [NodeID]) -> (slots: [GroupSlot], servesOthers: Bool) {
        if !areLeadersIndexed { for slot in slots { unfiled.add(slot) } }
        areLeadersIndexed = true
        while let slot = unfiled.next() {
            let leader: NodeID? = isLive(slot) ? indexedLeader(of: slot) : nil
            leaders.file(slot, under: leader)
        }
        let found: [GroupSlot] = leaders.slots(ledByNoneOf: nodes)
        return (found, leaders.count > found.count)
    }

    /// A replica that doesn't run counts as leaderless. Kraft's own groups count only then.
    private func indexedLeader(of slot: GroupSlot) -> NodeID? {
        guard groups[slot].state == .running else { return NodeID.none }
        return groups[slot].name.isInternal ? nil : groups[slot].raft.leader
    }

    mutating func takeUnobserved() -> (slots: [GroupSlot], removed: [GroupName]) {
        var found: [GroupSlot] = isObserved ? [] : Array(slots)
        while let slot = unobserved.next() { found.append(slot) }
        let removed: [GroupName] = removedNames.sorted()
        removedNames = []
        isObserved = true
        return (found.filter { isLive($0) }, removed)
    }

    // MARK: Adding and removing

    /// Tells groups apart that use the same slot one after another.
    mutating func nextSerial() -> UInt64 {
        lastSerial += 1
        return lastSerial
    }

    /// Groups with the same first members share one object.
    mutating func beginning(_ membership: Membership, _ origin: GroupOrigin?) -> Beginning {
        beginnings.shared(membership, origin)
    }

    /// Adds a group and returns its slot. If another group has the same name, lookups find this
    /// one.
    mutating func insert(_ group: consuming Group) -> GroupSlot {
        let (id, name) = (group.id, group.name)
        precondition(slot(of: id) == nil, "duplicate group id")
        // The table of ids changes, which concerns every group.
        changed = .all
        let slot: GroupSlot
        if let free = freeSlots.popLast() {
            slot = free
            groups[slot] = group
            liveSlots[slot] = true
        } else {
            slot = GroupSlot(rawValue: groups.count)
            groups.append(group)
            liveSlots.append(true)
        }
        GroupTable.insert(slot, into: &ids, of: groups) { GroupTable.hash($0.id) }
        if let other = self.slot(named: name) { names.remove(other.rawValue, hash: hash(name)) }
        let seed = seed
        GroupTable.insert(slot, into: &names, of: groups) { GroupTable.hash($0.name, seed: seed) }
        if let stem = name.stem { stems[stem, default: []].append(slot) }
        statusChanged(slot)
        return slot
    }

    private static func insert(
        _ slot: GroupSlot, into table: inout SlotTable, of groups: borrowing Slab<Group>,
        hash: (borrowing Group) -> Int
    ) {
        table.insert(slot.rawValue, hash: hash(groups[slot])) { hash(groups[$0]) }
    }

    mutating func remove(_ slot: GroupSlot) {
        changed = .all
        ids.remove(slot.rawValue, hash: GroupTable.hash(groups[slot].id))
        let name: GroupName = groups[slot].name
        names.remove(slot.rawValue, hash: hash(name))
        liveSlots[slot] = false
        vacatedSlots.append(slot)
        if isObserved { removedNames.insert(name) }
        if areLeadersIndexed { unfiled.add(slot) }
        guard let stem = name.stem else { return }
        stems[stem]?.removeAll { $0 == slot }
        if stems[stem]?.isEmpty == true { stems[stem] = nil }
    }

    /// A turn begins, so the driver has executed the effects of the last one.
    mutating func turnBegins() {
        guard announcedCount > 0 else { return }
        freeSlots += vacatedSlots.prefix(announcedCount)
        vacatedSlots.removeFirst(announcedCount)
        announcedCount = 0
    }

    /// The turn's effects tell the driver of all removals so far.
    mutating func turnEnds() { announcedCount = vacatedSlots.count }

    // MARK: Memory

    private static let releasesPerBeat = 8

    /// Frees queue memory that busy groups no longer need, a few groups at a time, in rotation.
    mutating func releaseIdleCapacity() {
        for _ in 0..<min(groups.count, GroupTable.releasesPerBeat) {
            nextIdle = nextIdle + 1 < groups.count ? nextIdle + 1 : 0
            // `changed` is for the invariant checks, which needn't see an idle group again.
            if groups[nextIdle].waitingCount > 0 { changed.insert(nextIdle) }
            groups[nextIdle].releaseIdleCapacity()
        }
    }
}
