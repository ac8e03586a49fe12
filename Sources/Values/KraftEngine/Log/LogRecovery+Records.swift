import KraftRouting
import RaftCore

/// Replays the records of the write-ahead log when a node starts.
///
/// `LogRecovery` reads the batches, verifies their checksums and calls `replay` for each record.
/// Records about a group update its `RecoveringGroup`, and records about the node update the
/// `NodeLists`. After the last record, `settle` produces the recovered groups.
extension LogRecovery {
    /// Applies one record. A record that contradicts the earlier ones counts as damage to the log.
    mutating func replay(
        _ header: RecordHeader, _ payload: UnsafeRawBufferPointer, at position: LogPosition
    ) {
        do throws(RecoveringGroup.Contradiction) {
            guard header.term.rawValue < ByteReader.numberLimit else {
                throw RecoveringGroup.Contradiction(reason: "a term beyond all limits")
            }
            try replayOrThrow(header, payload, at: position)
        } catch {
            note(
                LogDamage(
                    segment: position.segment, offset: position.offset, reason: error.reason))
        }
    }

    private mutating func replayOrThrow(
        _ header: RecordHeader, _ payload: UnsafeRawBufferPointer, at position: LogPosition
    ) throws(RecoveringGroup.Contradiction) {
        switch header.kind {
        case .groupCreated:
            let record: GroupRecord = try decode(payload)
            let known = groupIndexes[header.group].flatMap { groups[$0] }
            if known?.isDamaged == false {
                note(
                    LogDamage(
                        segment: position.segment, offset: position.offset,
                        reason: "the group was created twice"))
            }
            add(RecoveringGroup(id: header.group, record, at: position))
        case .groupRemoved:
            let record: GroupRecord = try decode(payload)
            change {
                $0.lists.tombstones += record.tombstones(
                    of: header.group, mayExpire: header.count == 1)
            }
            if let index = groupIndexes.removeValue(forKey: header.group) { groups[index] = nil }
        case .boot:
            let boot: BootRecord = try decode(payload)
            change { $0.lists.note(boot) }
        case .roster:
            let entry: RosterEntry = try decode(payload)
            change { $0.lists.note(entry) }
        case .identity:
            let identity: PeerIdentity = try decode(payload)
            let node = NodeID(UInt32(truncatingIfNeeded: header.count))
            change { $0.lists.note(identity, of: node) }
        case .nodeLists:
            let lists: NodeLists = try decode(payload)
            change { $0.lists.add(lists) }
        case .hardState:
            let state = HardState(term: header.term, vote: NodeID(UInt32(header.count)))
            let baseline: ReplayBaseline? =
                payload.isEmpty ? nil : try decode(payload) as ReplayBaseline
            try change(header, position) { (group) throws(RecoveringGroup.Contradiction) in
                try group.replay(state, at: position)
                group.noteCommit(header.index)
                if let baseline { group.replay(baseline) }
            }
        case .entries:
            try change(header, position) { (group) throws(RecoveringGroup.Contradiction) in
                try group.replayEntries(header, payload, at: position)
            }
        case .rewritten:
            try change(header, position) { (group) throws(RecoveringGroup.Contradiction) in
                try group.replayRewritten(header, payload, at: position)
            }
        case .checkpoint:
            let checkpoint: Checkpoint = try decode(payload)
            try change(header, position) { (group) throws(RecoveringGroup.Contradiction) in
                try group.replay(checkpoint, at: position)
                if header.count > 0 { group.noteCommit(checkpoint.base.index + header.count) }
            }
        case .logStart:
            let start = header.index.rawValue
            guard start > log.start, start <= position.segment else {
                throw RecoveringGroup.Contradiction(reason: "an invalid start of the log")
            }
            change { log in
                log.start = start
                log.startSequence = header.term.rawValue
            }
        }
    }

    private func decode<T: BinaryCodable>(
        _ payload: UnsafeRawBufferPointer
    ) throws(RecoveringGroup.Contradiction) -> T {
        var reader = ByteReader(payload)
        do throws(ByteReader.Malformed) { return try T(from: &reader) } catch {
            throw RecoveringGroup.Contradiction(reason: "a malformed record")
        }
    }

    private mutating func add(_ group: consuming RecoveringGroup) {
        if let index = groupIndexes.updateValue(groups.count, forKey: group.id) {
            groups[index] = nil
        }
        groups.append(group)
    }

    /// Runs `body` on the record's group. Creates a provisional group if its first records are
    /// gone.
    private mutating func change(
        _ header: RecordHeader, _ position: LogPosition,
        _ body: (inout RecoveringGroup) throws(RecoveringGroup.Contradiction) -> Void
    ) throws(RecoveringGroup.Contradiction) {
        var index: Int? = groupIndexes[header.group]
        if index == nil {
            // The group's first records are gone, either with freed segments or because of damage.
            guard log.firstSegment > 1 || beginsInMiddle || !log.damages.isEmpty else {
                throw RecoveringGroup.Contradiction(reason: "a record of an unknown group")
            }
            add(
                RecoveringGroup(
                    id: header.group, isDamaged: !log.damages.isEmpty, at: position))
            index = groupIndexes[header.group]
        }
        if let index { try groups[index]?.change(body) }
    }

    /// Turns what was read into the recovered groups.
    mutating func settle() {
        var settled: [RecoveredGroup] = []
        for case let group? in groups {
            // If the record of a group's creation is lost, nothing useful is left of the group.
            guard let (end, problem) = group.finished() else {
                if !group.isDamaged {
                    note(end(of: group.id, "no record names the group"))
                }
                continue
            }
            if let problem, !end.isDamaged { note(self.end(of: end.id, problem)) }
            settled.append(end)
        }
        // Damage found in this loop also affects the groups that were finished before it.
        for index in settled.indices {
            guard let group = groupIndexes[settled[index].id].flatMap({ groups[$0] }) else {
                continue
            }
            settled[index].isDamaged = group.isDamaged
            settled[index].isMarkedDamaged = group.record?.isDamaged ?? false
        }
        change { $0.groups = settled }
    }

    private func end(of group: GroupID, _ problem: String) -> LogDamage {
        LogDamage(
            segment: log.end.segment, offset: log.end.offset, reason: "group \(group): \(problem)")
    }
}

extension RecoveringGroup {
    /// Lets an optional group be changed in place, without a copy.
    fileprivate mutating func change(
        _ body: (inout RecoveringGroup) throws(Contradiction) -> Void
    ) throws(Contradiction) {
        try body(&self)
    }
}
