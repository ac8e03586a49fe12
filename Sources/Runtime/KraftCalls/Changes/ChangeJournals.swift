import DequeModule

/// The journals of all groups on one adapter (event loop). Together they are a ring: at the limit,
/// the oldest block of any group is dropped. A journal outlives its group, so that a reader can get
/// the last changes of a group that was merged away. Loop-confined.
///
/// The host applies each batch of entries with a `ChangeLog`, and then calls `add`.
package final class ChangeJournals {
    /// Commands that change nothing still move a group's clock. Its steps join the ring at this size.
    private static let unchargedLimitBytes: Int = 1 << 10

    // Exclusivity is unchecked, because accesses can't overlap and each batch makes several.
    @exclusivity(unchecked) package var limitBytes: Int = 32 << 20
    /// The log for machines on the loop.
    package let log: ChangeLog = ChangeLog()
    /// All bytes that were ever added. It measures how far the ring has turned.
    @exclusivity(unchecked) package private(set) var addedBytes: Int = 0
    @exclusivity(unchecked) package private(set) var usedBytes: Int = 0
    /// The polls that wait for changes. `ChangeService` counts them.
    package internal(set) var waiterCount: Int = 0
    @exclusivity(unchecked) private var journals: [GroupID: GroupJournal] = [:]
    /// The journal of each block, the oldest first.
    @exclusivity(unchecked) private var blockOwners: Deque<GroupJournal> = []
    @exclusivity(unchecked) private var spare: [UInt8] = []
    /// The watched journals that have changed or were replaced.
    private var touched: [GroupJournal] = []
    /// At this number of journals, those of removed groups are looked for.
    private var pruneCount: Int = 256

    package init() {}

    /// Takes the changes of a batch that a followable machine has applied, and empties the log.
    ///
    /// - Parameter isWhole: False if the machine has stopped before the end of the batch.
    package func add(
        _ log: ChangeLog, of work: ApplyWork, to source: ChangeSource, _ box: MachineBox,
        isWhole: Bool
    ) {
        defer { log.removeAll() }
        var journal: GroupJournal =
            if let known = box.journal, !known.isReplaced, known.source.id == source.id,
                work.versions.restored <= known.end
            { known } else {
                journal(of: source, box, restoredAt: work.versions.restored)
            }
        if box.journal !== journal { box.journal = journal }
        defer { if let set = work.workingSet { journal.describeMemory(in: &set.pointee) } }
        // The replica was set back, and applies these entries again.
        if work.versions.first <= journal.end {
            journal = restart(source, box, at: work.versions.first - 1)
        }
        journal.clock.add(work)
        guard isWhole, !log.isIncomplete, work.division == nil || work.transfer != nil else {
            let last: UInt64 = work.versions.last
            let step = ClockStep(version: last, time: journal.clock.time(at: last))
            restart(source, box, at: last).clock.add(step)
            return
        }
        journal.extend(to: work.versions.last)
        if let transfer = work.transfer {
            let move: KeyMoveRecord = KeyMoveRecord(transfer.keys, at: work.versions.last)
            journal.append(move, owned: transfer.owned ?? move.part)
        } else if log.bytes.isEmpty {
            if journal.clock.unchargedBytes >= ChangeJournals.unchargedLimitBytes {
                append(log, upTo: journal.clock.lastVersion, to: journal)
            }
            return
        } else {
            append(log, upTo: log.position, to: journal)
        }
        touch(journal)
    }

    private func append(_ log: ChangeLog, upTo last: UInt64, to journal: GroupJournal) {
        // A block is dropped by its age, so an old block must not take recent changes.
        let isYoung: Bool = addedBytes - journal.lastBlockStart < limitBytes / 8
        let (bytes, isNewBlock): (Int, Bool) = journal.append(
            log.bytes, last: last, mayShare: isYoung, spare: &spare)
        if isNewBlock {
            journal.lastBlockStart = addedBytes
            blockOwners.append(journal)
        }
        (addedBytes, usedBytes) = (addedBytes + bytes, usedBytes + bytes)
        while usedBytes > limitBytes, let oldest = blockOwners.popFirst() {
            usedBytes -= oldest.dropOldestBlock(spare: &spare)
        }
    }

    /// The journal of a replica that has applied every entry since it was restored. A snapshot skips
    /// entries, so the journal begins again with it.
    private func journal(of source: ChangeSource, _ box: MachineBox, restoredAt version: UInt64)
        -> GroupJournal
    {
        if let known = journals[source.id], version <= known.end { return known }
        return restart(source, box, at: version)
    }

    @discardableResult
    private func restart(_ source: ChangeSource, _ box: MachineBox, at floor: UInt64)
        -> GroupJournal
    {
        let journal: GroupJournal = GroupJournal(
            source, boxType: ObjectIdentifier(type(of: box)), floor: floor)
        if let old = journals.updateValue(journal, forKey: source.id) {
            old.isReplaced = true
            touch(old)
        }
        return journal
    }

    private func touch(_ journal: GroupJournal) {
        guard journal.isWatched, !journal.isTouched else { return }
        journal.isTouched = true
        touched.append(journal)
    }

    // MARK: For readers

    /// The journal of an open replica, extended over the entries that the machine hasn't seen. Nil if
    /// the replica has no usable state.
    func journal(at slot: GroupSlot, on host: any CallHost) -> GroupJournal? {
        guard let replica = host.openReplica(at: slot), replica.box.traits.hasFeed,
            let (id, versions) = host.inspect({ engine in
                engine.appliedVersions(of: slot).map { (engine.id(of: slot), $0) }
            })
        else { return nil }
        let journal: GroupJournal = journal(
            of: ChangeSource(replica.name, id), replica.box, restoredAt: versions.lowerBound)
        for step in host.inspect({ $0.clockSteps(of: slot) }) ?? []
        where step.version <= versions.upperBound {
            journal.clock.add(step)
        }
        journal.extend(to: versions.upperBound)
        return journal
    }

    /// The source with its whole id, if the group or its journal is here.
    func completing(_ source: ChangeSource, on host: any CallHost) -> ChangeSource {
        guard source.hasShortID else { return source }
        let present: ChangeSource? = host.inspect { engine in
            engine.slot(of: source.name).map { ChangeSource(source.name, engine.id(of: $0)) }
        }
        if let present, present == source { return present }
        return journals { $0.source == source }.first?.source ?? source
    }

    /// A group's journal, whether or not the group is still here.
    func journal(of id: GroupID) -> GroupJournal? { journals[id] }

    /// The journals that satisfy a condition, by id.
    func journals(where isWanted: (GroupJournal) -> Bool) -> [GroupJournal] {
        journals.values.filter(isWanted).sorted { $0.source.id < $1.source.id }
    }

    func takeTouched() -> [GroupJournal] {
        guard !touched.isEmpty else { return [] }
        for journal in touched { journal.isTouched = false }
        defer { touched = [] }
        return touched
    }

    /// Forgets the empty journals of removed groups, once there are many journals.
    func prune(on host: any CallHost) {
        guard journals.count >= pruneCount else { return }
        journals = journals.filter { id, journal in
            !journal.isEmpty || host.inspect { $0.slot(of: id) } != nil
        }
        pruneCount = 2 * journals.count + 256
    }
}

extension KeyMoveRecord {
    fileprivate init(_ keys: KeyTransfer, at position: UInt64) {
        switch keys {
        case .split(let part, let name, let id):
            self.init(at: position, part, .split(ChangeSource(name, id)))
        case .left(let part): self.init(at: position, part, .left)
        case .arrived(let part, let version): self.init(at: position, part, .arrived(from: version))
        }
    }
}
