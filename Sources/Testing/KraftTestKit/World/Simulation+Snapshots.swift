import KraftEngine
import RaftCore

/// The steps in which a disk handles a snapshot.
enum SnapshotStep {
    /// A complete snapshot that this node took is in its file and synced.
    case capture(SnapshotName)
    /// A part of another node's snapshot is in its file. The last part is synced.
    case write(SnapshotWrite.ID)
    /// The file gets its name.
    case name(SnapshotName, SnapshotWrite.ID?)
    case syncFolder(SnapshotName, SnapshotWrite.ID?)
    case read(SnapshotRead)
    /// Restores into the state machine of this replica, even if another replica has its slot by
    /// then.
    case restore(SnapshotRestore, replica: AnyObject)
}

/// Executes an engine's snapshot effects on a simulated node: taking (capturing) a snapshot,
/// writing one that is received, reading one to send it, and restoring a state machine.
///
/// Each operation is a sequence of scheduled `SnapshotStep`s, so that a crash can hit it at any
/// point. The same path gives a group that was split off its first state, which is called a *part*.
/// I5 and I6 are invariants in `Violation.Invariant`.
extension Simulation {
    func performSnapshots(_ effects: borrowing Effects, of node: SimulatedNode<Machine>) {
        for name in effects.snapshotRemovals {
            trace(node, 70, name.nonce)
            node.disk.removeSnapshot(name)
        }
        for capture in effects.snapshotCaptures { self.capture(node, capture) }
        for write in effects.snapshotWrites {
            trace(node, 71, write.id)
            node.snapshotWrites.append(write)
            schedule(
                .write(write.id), on: node, after: diskRandom.number(in: options.disk.writeDelay))
        }
        for read in effects.snapshotReads {
            trace(node, 72, read.id)
            schedule(
                .read(read), on: node, after: diskRandom.number(in: options.disk.readDelay))
        }
        for restore in effects.snapshotRestores {
            trace(node, 73, restore.name.nonce)
            if restore.isOfPart {
                // A driver tells groups apart by their slots, and learns of removals only later.
                if let replica = node.replica(at: restore.slot),
                    oracles.ids[replica.track] != restore.name.group
                {
                    report(
                        (
                            .interface,
                            "node \(node.id) gives a new group the slot of one that it has just removed"
                        ))
                    return
                }
                // The new group is opened at the end of this turn.
                schedule(
                    .node(.partTaken(restore), node: node.position, bootEpoch: node.bootEpoch),
                    after: 1_000)
                continue
            }
            guard let replica = node.replica(at: restore.slot) else {
                report((.interface, "node \(node.id) restores a group that it doesn't hold"))
                return
            }
            schedule(
                .restore(restore, replica: replica), on: node,
                after: diskRandom.number(in: options.disk.snapshotDelay))
        }
    }

    private func schedule(
        _ step: SnapshotStep, on node: SimulatedNode<Machine>, after span: UInt64
    ) {
        schedule(
            .disk(.snapshot(step), node: node.position, bootEpoch: node.bootEpoch), after: span)
    }

    /// The state is captured now; the file is written later.
    private func capture(_ node: SimulatedNode<Machine>, _ capture: SnapshotCapture) {
        trace(node, 74, capture.name.position.index.rawValue)
        guard let box = node.box, let replica = node.replica(at: capture.slot) else {
            report((.interface, "node \(node.id) captures a group that it doesn't hold"))
            return
        }
        // If a worker runs the machine, the engine may already have applied later entries that hold
        // no command.
        let (applied, index) = (
            box.engine.appliedIndex(of: capture.slot), capture.name.position.index
        )
        guard
            applied == index
                || kind(of: replica.machine) != .onLoop && replica.appliedIndex <= index
        else {
            report((.interface, "node \(node.id) captures another state than it says"))
            return
        }
        guard persist(capture.checkpoint, replica, node) else {
            let failure = NodeEvent.snapshotCaptureFailed(capture.name)
            return schedule(
                .node(failure, node: node.position, bootEpoch: node.bootEpoch), after: 1_000)
        }
        // A stub is a snapshot file without state: the state stays in the machine's own folder.
        if capture.checkpoint != nil, !capture.name.isStub { workerCounts.copies += 1 }
        let inspection = SnapshotInspection(after: nil, isCompact: capture.isCompact)
        // A whole state that can't be decoded is stored, so that its restore fails the test.
        let bytes: [UInt8] = SnapshotFile.bytes(of: replica.machine, capture, inspection)
        guard inspection.entries.isEmpty else {
            let failure = NodeEvent.snapshotCaptureFailed(capture.name, inspection)
            return schedule(
                .node(failure, node: node.position, bootEpoch: node.bootEpoch), after: 1_000_000)
        }
        node.captures.append((capture.name, bytes))
        schedule(
            .capture(capture.name), on: node,
            after: diskRandom.number(in: options.disk.snapshotDelay))
    }

    // MARK: Steps

    func perform(_ step: SnapshotStep, _ node: SimulatedNode<Machine>) {
        switch step {
        case .capture(let name): endCapture(name, node)
        case .write(let id): endWrite(id, node)
        case .name(let name, let id):
            node.disk.nameSnapshot(name)
            schedule(
                .syncFolder(name, id), on: node,
                after: diskRandom.number(in: options.disk.syncDelay))
        case .syncFolder(let name, let id):
            node.disk.syncSnapshotEntries()
            guard !losesPowerNow(node) else { return }
            if let id {
                deliver(.snapshotWritten(id), to: node, bootEpoch: node.bootEpoch)
            } else {
                let count = node.disk.snapshot(name)?.bytes.count ?? 0
                deliver(
                    .snapshotCaptured(name, byteCount: count), to: node, bootEpoch: node.bootEpoch)
            }
        case .read(let read):
            if node.nextSnapshotReadFails {
                node.nextSnapshotReadFails = false
                pastCoverage.count(.snapshotReadFailures)
                deliver(.snapshotReadFailed(read), to: node, bootEpoch: node.bootEpoch)
            } else {
                deliver(.snapshotRead(read), to: node, bootEpoch: node.bootEpoch)
            }
        case .restore(let restore, let replica):
            let isUnreadable = node.nextRestoreFails || drawsFailure
            node.nextRestoreFails = false
            if isUnreadable { pastCoverage.count(.restoreFailures) }
            deliver(
                .restored(restore, replica: replica, isUnreadable: isUnreadable), to: node,
                bootEpoch: node.bootEpoch)
        }
    }

    private func endCapture(_ name: SnapshotName, _ node: SimulatedNode<Machine>) {
        guard let index = node.captures.firstIndex(where: { $0.name == name }) else { return }
        let bytes = node.captures.remove(at: index).bytes
        if node.nextCaptureFails || node.disk.freeBytes < bytes.count || drawsFailure {
            node.nextCaptureFails = false
            pastCoverage.count(.captureFailures)
            deliver(.snapshotCaptureFailed(name), to: node, bootEpoch: node.bootEpoch)
            return
        }
        _ = node.disk.write(bytes, of: name, at: 0)
        schedule(.name(name, nil), on: node, after: diskRandom.number(in: options.disk.syncDelay))
    }

    private func endWrite(_ id: SnapshotWrite.ID, _ node: SimulatedNode<Machine>) {
        guard let index = node.snapshotWrites.firstIndex(where: { $0.id == id }) else { return }
        let write = node.snapshotWrites.remove(at: index)
        if node.snapshotWrites.contains(where: { $0.name == write.name }) {
            report((.interface, "node \(node.id) writes twice at once to a snapshot"))
        }
        if node.nextSnapshotWriteFails || node.disk.freeBytes < write.bytes.count || drawsFailure {
            node.nextSnapshotWriteFails = false
            pastCoverage.count(.snapshotWriteFailures)
            deliver(.snapshotWriteFailed(id), to: node, bootEpoch: node.bootEpoch)
            return
        }
        guard node.disk.write(write.bytes, of: write.name, at: write.offset) else {
            report((.interface, "node \(node.id) leaves a gap in a snapshot"))
            return
        }
        guard write.isLast else {
            deliver(.snapshotWritten(id), to: node, bootEpoch: node.bootEpoch)
            return
        }
        schedule(
            .name(write.name, id), on: node, after: diskRandom.number(in: options.disk.syncDelay))
    }

    // MARK: Answers

    /// Passes the result of a snapshot operation to the engine.
    func handleSnapshot(
        _ event: NodeEvent, _ node: SimulatedNode<Machine>, _ box: EngineBox, _ now: Instant
    ) {
        switch event {
        case .snapshotCaptured(let name, let count):
            trace(node, 75, name.nonce)
            box.engine.step(.snapshotCaptured(name, byteCount: UInt64(count)), now: now)
        case .snapshotCaptureFailed(let name, let inspection):
            trace(node, 76, name.nonce)
            if let inspection { box.engine.setAside(inspection, of: name.group, now: now) }
            box.engine.step(
                .snapshotCaptureFailed(name, reason: "simulated failure"), now: now)
        case .snapshotRead(let read):
            trace(node, 77, read.id)
            let bytes = node.disk.snapshot(read.name)?.bytes ?? []
            let end = min(bytes.count, read.offset + read.count)
            let part = Array(bytes[min(read.offset, end)..<end])
            part.withUnsafeBytes { box.engine.step(.snapshotRead(read.id, $0), now: now) }
        case .snapshotReadFailed(let read):
            trace(node, 78, read.id)
            box.engine.step(.snapshotReadFailed(read.id, reason: "simulated failure"), now: now)
        case .snapshotWritten(let id):
            trace(node, 79, id)
            box.engine.step(.snapshotWritten(id), now: now)
        case .snapshotWriteFailed(let id):
            trace(node, 80, id)
            box.engine.step(.snapshotWriteFailed(id, reason: "simulated failure"), now: now)
        case .restored(let restore, let replica, let isUnreadable):
            endRestore(restore, replica, isUnreadable: isUnreadable, node, box, now)
        case .partTaken(let restore): restorePart(restore, node, box, now)
        default: break
        }
    }

    /// Restores the state machine, unless the replica is gone. Another replica in its slot, even of
    /// the same group, has its own state machine.
    private func endRestore(
        _ restore: SnapshotRestore, _ intended: AnyObject, isUnreadable: Bool,
        _ node: SimulatedNode<Machine>, _ box: EngineBox, _ now: Instant
    ) {
        trace(node, 81, restore.name.nonce)
        guard let replica = node.replica(at: restore.slot), replica === intended else { return }
        guard !replica.isFailing else { return machineFailed(replica, node, box, now) }
        var engineState: [UInt8] = []
        do throws(RestoreFailure) {
            if isUnreadable { throw .unreadable }
            let bytes = node.disk.snapshot(restore.name)?.bytes ?? []
            engineState = try SnapshotFile.restore(&replica.machine, bytes, restore.name)
            if node.refusesSnapshots { throw .refused }
        } catch {
            box.engine.step(
                .restoreFailed(restore.slot, restore.name, error, reason: "simulated: \(error)"),
                now: now)
            return
        }
        compare(replica, at: restore.name.position.index, node)
        engineState.withUnsafeBytes {
            box.engine.step(
                .restored(
                    restore.slot, restore.name, $0, deadline: replica.machine.nextDeadline),
                now: now)
        }
    }

    /// Gives a group that was split off the state that its parent has cut off for it.
    private func restorePart(
        _ restore: SnapshotRestore, _ node: SimulatedNode<Machine>, _ box: EngineBox, _ now: Instant
    ) {
        trace(node, 82, restore.name.nonce)
        guard let index = node.parts.firstIndex(where: { $0.name == restore.name }) else {
            report((.interface, "node \(node.id) restores a part that was never taken out"))
            return
        }
        let part = node.parts.remove(at: index).machine
        // As in a real node, a split that is replayed opens its group if the program hasn't yet.
        if node.replica(at: restore.slot) == nil,
            box.engine.slot(of: restore.name.group) == restore.slot
        {
            node.host?.openInvited(box.engine.name(of: restore.slot))
        }
        guard let replica = node.replica(at: restore.slot),
            oracles.ids[replica.track] == restore.name.group
        else {
            let reason = "simulated: the group isn't open"
            box.engine.step(
                .restoreFailed(restore.slot, restore.name, .refused, reason: reason), now: now)
            return
        }
        replica.machine = part
        emptyFolder(of: replica, on: node)
        compare(replica, at: restore.name.position.index, node)
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        box.engine.step(
            .restored(
                restore.slot, restore.name, nothing, deadline: part.nextDeadline), now: now)
    }

    /// I5: the restored state equals the one that applying the commands gives.
    func compare(_ replica: Replica<Machine>, at last: LogIndex, _ node: SimulatedNode<Machine>) {
        let index = oracles.applies.lastCommand(replica.track, upTo: last)
        // As if the replica had applied all commands up to there.
        replica.appliedIndex = index
        let (wasCompared, finding) = oracles.applies.digest(
            replica.track, node: node.id, index: index, digest: replica.machine.digest())
        if wasCompared { pastCoverage.count(.snapshotsCompared) }
        report(finding)
    }

    // MARK: Checking

    /// I6: the snapshot that a durable checkpoint refers to is durable, complete and intact.
    func check(_ reference: SnapshotReference?, of node: SimulatedNode<Machine>) {
        guard let reference, violations.isEmpty else { return }
        pastCoverage.count(.checkpointsChecked)
        if let file = node.disk.snapshot(reference.name), file.isEntryDurable,
            UInt64(file.bytes.count) == reference.byteCount,
            file.isRotten || SnapshotFile.isSound(file.bytes, reference.name)
        {
            return
        }
        let index = reference.name.position.index
        report(
            (
                .durability,
                "disk of node \(node.id): its log gave way to a snapshot up to \(index), "
                    + "which isn't durable"
            ))
    }
}

/// Encodes and decodes snapshot files in memory, in the production format.
enum SnapshotFile {
    static func bytes(
        of machine: some StateMachine, _ capture: SnapshotCapture,
        _ inspection: SnapshotInspection = .init(after: nil)
    ) -> [UInt8] {
        var snapshot: any StateSnapshot = machine.snapshot().inspected(by: inspection)
        var encoder = SnapshotEncoder(name: capture.name)
        var writer = ByteWriter()
        encoder.begin(engineState: capture.engineState, into: &writer)
        var piece = ByteWriter()
        while !capture.name.isStub, snapshot.writePiece(into: &piece) {
            piece.bytes.withUnsafeBytes { encoder.piece($0, into: &writer) }
            piece.removeAll()
        }
        encoder.end(into: &writer)
        return writer.bytes
    }

    /// Restores a state machine from the file. Returns the part that belongs to the engine.
    static func restore(
        _ machine: inout some StateMachine, _ bytes: [UInt8], _ name: SnapshotName
    ) throws(RestoreFailure) -> [UInt8] {
        guard isSound(bytes, name) else { throw .damaged }
        let reader = Reader(bytes, name)
        var pieces = SnapshotPieces { try reader.nextPiece() }
        do {
            try machine.restore(from: &pieces)
            while try pieces.next() != nil {}
        } catch { throw .refused }
        return reader.engineState
    }

    /// Whether the file is complete and intact.
    static func isSound(_ bytes: [UInt8], _ name: SnapshotName) -> Bool {
        let reader = Reader(bytes, name)
        do {
            while try reader.nextPiece() != nil {}
            try reader.checkEnd()
            return true
        } catch { return false }
    }

    private final class Reader {
        private let block: Block
        private var decoder: SnapshotDecoder
        private var offset = 0
        var engineState: [UInt8] = []

        init(_ bytes: [UInt8], _ name: SnapshotName) {
            block = Block(capacity: max(1, bytes.count))
            block.load { memory in
                memory.copyBytes(from: bytes)
                return bytes.count
            }
            decoder = SnapshotDecoder(name: name)
        }

        func nextPiece() throws -> UnsafeRawBufferPointer? {
            while decoder.wanted > 0 {
                let end = min(block.count, offset + decoder.wanted)
                let part = block.bytes(offset..<end)
                offset = end
                switch try decoder.take(part) {
                case .engineState: engineState.append(contentsOf: part)
                case .piece: return part
                case .none, .end: break
                }
            }
            return nil
        }

        func checkEnd() throws {
            // No bytes may follow the end.
            guard offset == block.count else { throw ByteReader.Malformed() }
        }
    }
}
