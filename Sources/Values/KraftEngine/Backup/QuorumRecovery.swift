import KraftRouting
import RaftCore

/// Makes one surviving replica the whole group again, after the others are permanently lost, like
/// etcd's `--force-new-cluster`. `kraft-node recover` runs it on the log of a stopped node.
///
/// The group gets a higher incarnation (the counter that tells apart groups with the same name) and
/// therefore a new id. This node is its first and only member. Its log has the same entries at the
/// same indexes, except for what `RecoveredEntries` changes. Messages, leaders and votes of the old
/// group don't affect the new one, whichever node comes back.
///
/// A crash at any point leaves either the old group or the new one complete. First the new group is
/// written as a draft under another name. Then one batch removes the old group and gives the new
/// one its name. Before that, the lost nodes are recorded as having left the cluster, so that they
/// are told when they come back.
package struct QuorumRecovery {
    /// Converts one snapshot in the node's folder into another one there, which must be durable
    /// under its name. Returns its size.
    package typealias Transcode = (
        _ from: SnapshotName, _ to: SnapshotName, _ owner: SnapshotOwner
    ) throws(KraftError) -> UInt64

    /// A group that was recovered.
    package struct Recovered: Hashable, Sendable {
        package var name: GroupName
        package var oldID: GroupID
        package var id: GroupID
        package var incarnation: UInt64
        package var last: EntryPosition
    }

    /// Names of drafts start with this. No other group's name may.
    static let draftPrefix = ":recovery:"

    /// Whether a group was left by an interrupted recovery. Such a group doesn't count.
    package static func isDraft(_ name: GroupName) -> Bool { name.string.hasPrefix(draftPrefix) }

    /// The true time. If it is set, recovered groups skip the versions and ids that lost entries
    /// may have given out.
    package var now: GroupTime?
    /// For a state machine that keeps its state on disk: the last entry that the machine's own
    /// folder is known to hold. The log may have lost that entry.
    package var folderPosition: (GroupName, GroupID) -> EntryPosition? = { _, _ in nil }
    /// Makes a snapshot with these bytes durable under its name. Needed with `folderPosition`.
    package var writeSnapshot: ([UInt8], SnapshotName, SnapshotOwner) throws(KraftError) -> Void = {
        _, _, _ in
    }

    private let node: NodeID
    private var recovered: RecoveredLog
    private var log: SharedLog
    private var dice: Dice
    /// The segments that were read most recently.
    private var segments: [(number: UInt64, block: Block)] = []

    /// Reads the log like a starting node. No other process may use the folder.
    ///
    /// - Parameter directory: The node's data folder.
    /// - Parameter owner: The node and cluster that the log belongs to.
    /// - Parameter segmentSizeBytes: The size of the log's largest file.
    /// - Parameter seed: Seeds the random numbers in the names of files and in checksums.
    /// - Throws: The errors of log recovery.
    package init(
        _ directory: inout some LogDirectory, owner: LogReport.Owner, segmentSizeBytes: Int,
        seed: UInt64
    ) throws(KraftError) {
        var dice = Dice(seed: seed)
        var limits = EngineConfiguration.LogLimits()
        // Every record in the log fits into a segment of this size.
        limits.segmentSizeBytes = segmentSizeBytes
        recovered = try LogRecovery.recover(
            &directory, node: owner.node, clusterID: owner.clusterID, limits: limits,
            seed: dice.next())
        try recovered.raise(
            in: &directory, node: owner.node, clusterID: owner.clusterID, limits: limits,
            dice: &dice)
        node = owner.node
        var bootEpoch = recovered.lists.epochs.last ?? .init(number: 0, boot: 0)
        // If the end of the log was lost, skip the numbers of any starts that were lost with it.
        // The next start can't: after these writes it won't see the loss, and would seem to run on
        // an older copy of the folder.
        bootEpoch.number += BootEpochs.skipped(by: recovered)
        log = SharedLog(
            recovered: recovered, node: owner.node, clusterID: owner.clusterID,
            bootEpoch: bootEpoch,
            limits: limits, seed: dice.next())
        self.dice = dice
    }

    // MARK: Steps

    /// Removes the drafts of interrupted recoveries.
    package mutating func removeDrafts(
        _ directory: inout some LogDirectory
    ) throws(KraftError) {
        for group in recovered.groups where QuorumRecovery.isDraft(group.name) {
            write(.groupRemoved, QuorumRecovery.record(of: group), group.id)
        }
        recovered.groups.removeAll { QuorumRecovery.isDraft($0.name) }
        try flush(&directory)
    }

    /// Removes nodes from the cluster. They will be refused and told why.
    package mutating func leave(
        _ nodes: [NodeID], _ directory: inout some LogDirectory
    ) throws(KraftError) {
        for node in nodes.sorted() where node != self.node {
            let known = recovered.lists.roster.first { $0.node == node }
            if known?.hasLeft == true { continue }
            let entry = RosterEntry(
                node: node, address: known?.address ?? "",
                generation: min(
                    max(known?.generation ?? 0, recovered.lists.horizon.generation) + 1,
                    RosterEntry.generationLimit),
                hasLeft: true, folder: known?.folder ?? .unnamed)
            var writer = ByteWriter()
            entry.encode(into: &writer)
            write(.roster, writer.bytes)
            recovered.lists.note(entry)
        }
        // If this folder replaced an earlier one, it waits for peers to readmit it. No peer is left
        // to do that, so record the readmission here.
        var succession = Succession(of: node, in: recovered.lists)
        if succession.formerStore != 0 || succession.isFrozen, !nodes.isEmpty {
            succession = Succession(newStore: succession.newStore)
            var writer = ByteWriter()
            if var own = recovered.lists.roster.first(where: { $0.node == node }),
                own.folder.isNamed, succession.newStore != 0
            {
                own.generation = min(own.generation + 1, RosterEntry.generationLimit)
                own.folder = own.folder.met(succession.newStore)
                own.encode(into: &writer)
                write(.roster, writer.bytes)
                writer.removeAll()
            }
            succession.record.encode(into: &writer)
            write(.identity, writer.bytes, count: Int(node.rawValue))
        }
        try flush(&directory)
    }

    /// Turns this node's replica into the whole group.
    ///
    /// - Throws: `notFound`, `conflict` if the new id is in use, `storage` if entries can't be
    ///   read, and the errors of `transcode`. After an error the group is unchanged.
    package mutating func recover(
        _ name: GroupName, _ directory: inout some LogDirectory, transcode: Transcode
    ) throws(KraftError) -> Recovered {
        guard let index = recovered.groups.firstIndex(where: { $0.name == name }) else {
            throw KraftError(.notFound, "no group \(name) in this log", group: name)
        }
        let old = recovered.groups[index]
        guard let alone = Membership(voters: [node]) else {
            preconditionFailure("node 0 has a log")
        }
        let tombstone = tombstones(of: .name(name)).endedIncarnation(of: name)
        var record = GroupRecord(
            name: name, incarnation: max(old.incarnation, tombstone) + 1, replica: .initial,
            base: alone)
        let id = Engine.groupID(record)
        guard !recovered.groups.contains(where: { $0.id == id }) else {
            throw KraftError(.conflict, "the ids of \(name) and of another collide", group: name)
        }
        // A machine's folder holds only committed entries. If it is ahead of the log, the group
        // continues from the folder, and no entries are copied.
        let ahead = folderPosition(name, old.id).flatMap {
            $0.index > old.terms.base.index && old.terms.term(at: $0.index) != $0.term ? $0 : nil
        }
        let base = if let ahead { ahead } else { try QuorumRecovery.base(of: old) }
        let last = ahead ?? old.terms.last
        let configuration = Raft.Configuration(index: base.index, membership: alone)
        let owner = SnapshotOwner(
            name: name, incarnation: record.incarnation, epoch: nil, configuration: configuration)
        var snapshot: SnapshotReference?
        if ahead != nil {
            snapshot = try writeStub(of: id, at: base, owner)
        } else if let source = old.snapshot?.name {
            let nonce = source.isStub ? SnapshotName.stubNonce(dice.next()) : dice.next()
            let target = SnapshotName(group: id, position: base, nonce: nonce)
            let byteCount = try transcode(source, target, owner)
            snapshot = SnapshotReference(name: target, byteCount: byteCount)
        }
        // All entries here are valid from now on, so continue with the highest known term.
        let hardState = HardState(term: max(old.hardState.term, last.term), vote: .none)
        var checkpoint = Checkpoint(
            record: record, hardState: hardState, base: base, configuration: configuration,
            snapshot: snapshot, isReset: true)
        checkpoint.record.name = QuorumRecovery.draftName(id)
        record.name = checkpoint.record.name
        write(.groupCreated, record, id)
        write(checkpoint, id)
        var entries = RecoveredEntries(of: old, on: node, alone: alone)
        if ahead == nil { try copy(&entries, of: old, after: base.index, to: id, &directory) }
        writeSkip(to: id, at: EntryPosition(index: last.index.next, term: hardState.term))
        // Children are groups that the copied entries split off. A child whose only member was
        // already this node keeps its id.
        for child in entries.children
        where !isUnborn(child) && child.oldID != Engine.groupID(child.record) {
            // Applying the split again must not make a second group with the state of that moment.
            var former = child.record
            former.isFormerMember = true
            write(.groupRemoved, former, Engine.groupID(child.record))
        }
        checkpoint.record.name = name
        checkpoint.isReset = false
        try replace(old, by: checkpoint, id, &directory)
        recovered.groups.remove(at: index)
        recovered.lists.note(tombstone: old.incarnation, of: name)
        return Recovered(
            name: name, oldID: old.id, id: id, incarnation: checkpoint.record.incarnation,
            last: last)
    }

    /// The position of the group's snapshot. Throws `storage` unless that and the log give its
    /// state.
    private static func base(of old: RecoveredGroup) throws(KraftError) -> EntryPosition {
        let (name, base) = (old.name, old.snapshot?.name.position ?? .start)
        // The log of a group that was split off never has the keys with which it began.
        guard old.snapshot != nil || old.terms.base == .start && old.origin == nil else {
            throw KraftError(
                .storage,
                "the state of \(name) isn't in a snapshot yet: recover the group that it was split off, "
                    + "start the node, so that it gives the state back, and then recover \(name)",
                group: name)
        }
        guard base.index >= old.terms.base.index, old.terms.term(at: base.index) == base.term else {
            throw KraftError(
                .storage, "the state of \(name) up to \(old.terms.base.index) is lost here",
                group: name)
        }
        return base
    }

    /// Writes a stub: a snapshot without the machine's data, which stays in the machine's own
    /// folder.
    private mutating func writeStub(
        of id: GroupID, at position: EntryPosition, _ owner: SnapshotOwner
    ) throws(KraftError) -> SnapshotReference {
        let name = SnapshotName(
            group: id, position: position, nonce: SnapshotName.stubNonce(dice.next()))
        var (state, file, encoder) = (ByteWriter(), ByteWriter(), SnapshotEncoder(name: name))
        EngineState(
            name: owner.name, incarnation: owner.incarnation, epoch: .first,
            configuration: owner.configuration, sessions: nil
        ).encode(into: &state)
        encoder.begin(engineState: state.bytes, into: &file)
        encoder.end(into: &file)
        try writeSnapshot(file.bytes, name, owner)
        return SnapshotReference(name: name, byteCount: encoder.byteCount)
    }

    /// Appends the entry that makes the group skip the versions and ids of lost entries.
    private mutating func writeSkip(to id: GroupID, at position: EntryPosition) {
        guard let now, position.term > .zero else { return }
        var (order, entry) = (ByteWriter(), ByteWriter())
        RangeOrder.skip(upTo: now).encode(into: &order)
        entry.write(UInt32(order.count))
        entry.write(EntryKind.keyRange.rawValue)
        entry.write(raw: order.bytes)
        write(.entries, entry.bytes, group: id, position, count: 1)
    }

    /// Whether this node was to get a replica of the child, but never created it.
    private func isUnborn(_ child: RecoveredEntries.Child) -> Bool {
        let name: GroupName = child.record.name
        return child.wasHere && !recovered.groups.contains { $0.name == name }
            && tombstones(of: .group(child.oldID)).formerReplica(of: child.oldID) == nil
            && tombstones(of: .name(name)).endedIncarnation(of: name) < child.record.incarnation
    }

    private func tombstones(of key: Tombstone.Key) -> Tombstones {
        Tombstones(recovered.lists.tombstones.filter { $0.key == key }, now: .zero)
    }

    /// Removes this node's replica of a group that continues on other nodes. The node can be added
    /// to the group again, and then gets a new copy of the data.
    ///
    /// - Throws: `notFound` if the log has no such group.
    package mutating func forget(
        _ name: GroupName, _ directory: inout some LogDirectory
    ) throws(KraftError) {
        guard let index = recovered.groups.firstIndex(where: { $0.name == name }) else {
            throw KraftError(.notFound, "no group \(name) in this log", group: name)
        }
        let old = recovered.groups.remove(at: index)
        var record = QuorumRecovery.record(of: old)
        record.isFormerMember = true
        write(.groupRemoved, record, old.id)
        try flush(&directory)
    }

    /// Recovers the groups for which the plan has chosen this node, and removes all other replicas.
    /// The last record gives the folder its id and its roster, and ends the freeze. After a crash,
    /// another call continues. Does nothing unless the node is frozen.
    package mutating func apply(
        _ plan: VolumePlan, _ directory: inout some LogDirectory, transcode: Transcode
    ) throws(KraftError) {
        guard plan[node] != nil, Succession(of: node, in: recovered.lists).isFrozen else { return }
        var ended = NodeLists()
        var chosen: [GroupName: GroupID] = [:]  // ordered: looked up only
        for choice in plan.choices {
            guard let name = GroupName(choice.replica.name) else { continue }
            if choice.node == node { chosen[name] = GroupID(choice.replica.id) }
            ended.note(former: .initial, of: GroupID(choice.replica.id))
            // No founder may create the group again.
            ended.note(tombstone: choice.incarnation, of: name)
            // `recover` then picks an incarnation that all nodes accept, and lets no split make
            // this group a second time.
            recovered.lists.note(tombstone: choice.incarnation, of: name)
        }
        for group in recovered.groups where chosen[group.name] == nil {
            var record: GroupRecord = QuorumRecovery.record(of: group)
            // An unsaved group leaves no trace, so that its parent can split it off again.
            record.isFormerMember = !plan.unsaved.contains(group.name.string)
            if !record.isFormerMember { record.incarnation = 0 }
            write(.groupRemoved, record, group.id)
        }
        recovered.groups.removeAll { chosen[$0.name] == nil }
        for group in recovered.groups where chosen[group.name] == group.id {
            _ = try recover(group.name, &directory, transcode: transcode)
        }
        var lists: NodeLists = plan.lists(on: node)
        // A folder that has replaced another still doesn't know which groups ended before its time.
        if recovered.lists.roster.contains(where: { $0.node == node && $0.folder.isSuccessor }),
            var own = lists.roster.first(where: { $0.node == node })
        {
            own.folder = AdmittedFolder(store: own.folder.store, isSuccessor: true)
            lists.note(own)
        }
        for part in ended.parts() + [lists] {
            var writer = ByteWriter()
            part.encode(into: &writer)
            write(.nodeLists, writer.bytes)
        }
        try flush(&directory)
    }

    // MARK: Records

    private static func draftName(_ id: GroupID) -> GroupName {
        guard let name = GroupName("\(draftPrefix)\(id)") else {
            preconditionFailure("the draft has an illegal name")
        }
        return name
    }

    private static func record(of group: RecoveredGroup) -> GroupRecord {
        GroupRecord(
            name: group.name, incarnation: group.incarnation, replica: group.replica,
            base: group.base)
    }

    private mutating func write(_ kind: RecordKind, _ record: GroupRecord, _ id: GroupID) {
        write(kind, record.encoded, group: id)
    }

    private mutating func write(_ checkpoint: Checkpoint, _ id: GroupID) {
        write(
            .checkpoint, QuorumRecovery.encoded(checkpoint), group: id, checkpoint.base)
    }

    private static func encoded(_ checkpoint: Checkpoint) -> [UInt8] {
        var writer = ByteWriter()
        checkpoint.encode(into: &writer)
        return writer.bytes
    }

    @discardableResult
    private mutating func write(
        _ kind: RecordKind, _ payload: [UInt8], group: GroupID = GroupID(0),
        _ position: EntryPosition = .start, count: Int = 0
    ) -> UInt64 {
        let header = RecordHeader(
            kind: kind, payloadCount: payload.count, group: group, index: position.index,
            term: position.term, count: count)
        return log.append(header) { target in
            payload.withUnsafeBytes { bytes in
                if let source = bytes.baseAddress {
                    target.copyMemory(from: source, byteCount: bytes.count)
                }
            }
        }.batch
    }

    /// In one atomic log batch: removes the old group, records the new id (`RecoveredID`), and
    /// gives the draft the group's name.
    private mutating func replace(
        _ old: RecoveredGroup, by checkpoint: Checkpoint, _ id: GroupID,
        _ directory: inout some LogDirectory
    ) throws(KraftError) {
        try flush(&directory)
        // The record keeps the group's origin, so that a parent that applies its split again
        // doesn't bring the old group back.
        var removed = QuorumRecovery.record(of: old)
        removed.origin = old.origin
        let end = removed.encoded
        let beginning = QuorumRecovery.encoded(checkpoint)
        var succession = QuorumRecovery.record(of: old)
        succession.name = RecoveredID(old: old.id, new: id).tombstone
        let link = succession.encoded
        log.gather(
            [end, link, beginning].reduce(0) { $0 + LogFormat.recordSize(payload: $1.count) })
        let batch = write(.groupRemoved, end, group: old.id)
        write(.groupRemoved, link, group: old.id)
        let same = write(.checkpoint, beginning, group: id, checkpoint.base)
        precondition(batch == same, "the old group wasn't found")
        try flush(&directory)
    }

    // MARK: Entries

    private mutating func copy(
        _ entries: inout RecoveredEntries, of group: RecoveredGroup, after base: LogIndex,
        to id: GroupID, _ directory: inout some LogDirectory
    ) throws(KraftError) {
        var waiting = 0
        for run in group.index.runs where run.last > base {
            let payload = try payload(of: run, group, &directory)
            let first = max(run.first, base.next)
            let count = run.last - first + 1
            let bytes = payload.withUnsafeBytes { payload in
                let start = EntryRun.size(payload, count: first - run.first)
                return entries.rewrite(
                    .init(rebasing: payload[start...]), first: first, count: count)
            }
            guard let term = group.terms.term(at: run.last) else {
                preconditionFailure("the log doesn't hold the entries")
            }
            write(
                .entries, bytes, group: id, EntryPosition(index: first, term: term), count: count)
            waiting += bytes.count
            // Write regularly, because a long log shouldn't be kept in memory.
            if waiting >= 8 << 20 {
                try flush(&directory)
                waiting = 0
            }
        }
    }

    private mutating func payload(
        of run: EntryIndex.Run, _ group: RecoveredGroup, _ directory: inout some LogDirectory
    ) throws(KraftError) -> [UInt8] {
        let (segment, offset) = (run.position.segment, run.position.offset)
        let block: Block
        if let known = segments.first(where: { $0.number == segment }) {
            block = known.block
        } else {
            block = try directory.load(segment: segment)
            segments.append((segment, block))
            if segments.count > 2 { segments.removeFirst() }
        }
        let index = Int(segment - recovered.firstSegment)
        guard recovered.nonces.indices.contains(index),
            let record = RecordHeader.decode(
                block.bytes, at: offset, nonce: recovered.nonces[index], offset: offset),
            record.header.payloadCount == Int(run.payloadCount)
        else {
            throw KraftError(
                .storage,
                "entry \(run.first) of \(group.name), at segment \(segment), offset \(offset), "
                    + "can't be read", group: group.name)
        }
        return Array(record.payload)
    }

    /// Writes everything appended so far and returns when it is durable.
    private mutating func flush(_ directory: inout some LogDirectory) throws(KraftError) {
        while true {
            if let preparation = log.takePreparation() {
                try directory.prepare(preparation)
                log.segmentPrepared(preparation.number)
                continue
            }
            guard let write = log.takeWrite() else { break }
            var offset = write.offset
            for piece in write.pieces {
                try directory.rewrite(
                    segment: write.segment, offset: offset, piece.block.bytes(piece.range))
                offset += piece.range.count
            }
            try directory.sync()
            _ = log.written(write.id)
        }
        log.trim()
    }
}
