import KraftLoop
import Logging

/// Executes the engine's snapshot effects: capturing, sending, receiving, restoring and removing.
///
/// The engine decides when each of these happens. The driver passes the work to `FileSnapshots`,
/// and returns each result to the engine as an event. A capture is a snapshot of a state machine on
/// this node; a `box` is a state machine with its type erased. The second half of the file turns
/// the engine's notices about snapshots and damaged replicas into log lines and events.
extension NodeDriver {
    /// Captures the states that the engine asked for, before anything more is applied to them.
    func captureStates() {
        guard !engine.effects.snapshotCaptures.isEmpty else { return }
        for capture in engine.effects.snapshotCaptures {
            guard let box = groups[capture.slot.rawValue]?.box else {
                preconditionFailure("the engine captures only groups that were opened")
            }
            if let worker = box.worker {
                self.capture(capture, box, worker)
                continue
            }
            precondition(
                engine.appliedIndex(of: capture.slot) == capture.name.position.index,
                "the snapshot's index isn't the applied one")
            write(capture, box.snapshot(), of: box)
        }
        engine.effects.snapshotCaptures.removeAll()
    }

    func write(_ capture: SnapshotCapture, _ state: (any StateSnapshot)?, of box: MachineBox) {
        let crashRecord: CrashRecord? = traps.recordForInspection(of: capture.name.group)
        let inspection = SnapshotInspection(
            after: box.lastInspection.take(), decodes: crashRecord != nil,
            isCompact: capture.isCompact)
        snapshots.capture(capture, state?.inspected(by: inspection), crashRecord: crashRecord) {
            [self] result in
            box.lastInspection = inspection
            if isServing { engine.setAside(inspection, of: capture.name.group, now: now) }
            captured(capture.name, result)
        }
    }

    func captured(
        _ name: SnapshotName, _ result: Result<UInt64, FileSnapshots.Failure>
    ) {
        defer { measureDisk() }
        switch result {
        case .success(let byteCount):
            step(.snapshotCaptured(name, byteCount: byteCount))
        case .failure(let failure):
            warn("a snapshot could not be written", name, failure.description)
            step(.snapshotCaptureFailed(name, reason: failure.description))
        }
    }

    func performSnapshotEffects() {
        // Removals come first: a new snapshot may reuse the name of a removed one.
        for name in effects.snapshotRemovals {
            snapshots.refusals[name] = nil
            snapshots.remove(name) { [self] error in
                if let error { warn("a snapshot could not be removed", name, error.description) }
            }
        }
        for write in effects.snapshotWrites {
            snapshots.write(write) { [self] error in
                if let error {
                    warn("a snapshot could not be received", write.name, error.description)
                    step(.snapshotWriteFailed(write.id, reason: error.description))
                } else {
                    step(.snapshotWritten(write.id))
                }
            }
        }
        for read in effects.snapshotReads {
            snapshots.read(read) { [self] result in
                switch result {
                case .success(let block): step(.snapshotRead(read.id, block.bytes))
                case .failure(let error):
                    step(.snapshotReadFailed(read.id, reason: error.description))
                }
            }
        }
        for restore in effects.snapshotRestores {
            // The child of a split gets its first state from its parent's machine, not from a file.
            if restore.isOfPart { takePart(restore) } else { begin(restore) }
        }
    }

    private func begin(_ restore: SnapshotRestore) {
        guard let box = groups[restore.slot.rawValue]?.box else {
            preconditionFailure("the engine restores only groups that were opened")
        }
        precondition(box.readiness != .restoring, "the machine is already being restored")
        snapshots.refusals[restore.name] = nil
        guard !traps.hasTrappedInRestore(of: restore.name.group) else {
            let failure = FileSnapshots.Failure(
                description: "\(SnapshotRefusal.trapped)", kind: .refused)
            return ended(restore, box, .failure(failure), deadline: nil)
        }
        if let worker = box.worker { return self.restore(restore, box, worker) }
        box.readiness = .restoring
        snapshots.restore(restore.name, into: box, crashRecord: traps.recordForWorker()) {
            [self] result in
            ended(restore, box, result, deadline: box.nextDeadline)
        }
    }

    /// Tells the engine how a restore has ended, and updates whether the machine may be used.
    func ended(
        _ restore: SnapshotRestore, _ box: MachineBox,
        _ result: Result<[UInt8], FileSnapshots.Failure>, deadline: @autoclosure () -> GroupTime?
    ) {
        // The replica was removed meanwhile. Any successor has its own machine, even if it belongs
        // to the same group and starts from the same snapshot.
        guard groups[restore.slot.rawValue]?.box === box else { return }
        switch result {
        case .success(let engineState):
            let deadline = deadline()
            engineState.withUnsafeBytes {
                step(.restored(restore.slot, restore.name, $0, deadline: deadline))
            }
            // Still restoring if the engine refused its own part or wants a newer snapshot.
            box.readiness = engine.isRestoring(restore.slot) ? .broken : .ready
        case .failure(let failure):
            box.readiness = .broken
            // A restore that the shutdown has interrupted doesn't mean that the file is damaged.
            guard !snapshots.isAbandoned else { return }
            if failure.kind == .refused {
                snapshots.refusals[restore.name] =
                    traps.hasTrappedInRestore(of: restore.name.group)
                    ? .trapped : .undecodable(failure.description)
            }
            warn("a snapshot could not be restored", restore.name, failure.description)
            step(
                .restoreFailed(
                    restore.slot, restore.name, failure.kind, reason: failure.description))
        }
    }

    package func snapshotRefusal(of slot: GroupSlot) -> SnapshotRefusal? {
        engine.unrestoredSnapshot(of: slot).flatMap { snapshots.refusals[$0] }
    }

    // MARK: Requests and notices

    /// Takes a snapshot of a group's state on this node. `call` ends when it is durable.
    func snapshot(_ name: GroupName, deadline: Instant, call: SnapshotCall) {
        guard isServing else { return call.fail(.notRunning(name)) }
        guard let slot = engine.slot(of: name) else { return call.fail(.noSuchGroup(name)) }
        guard engine.holdsData(slot) else {
            return call.fail(KraftError(.conflict, "a witness holds no data", group: name))
        }
        guard let token = calls.add(call) else { return call.fail(.tooManyCalls(name)) }
        noteInput()
        engine.snapshot(slot, token: token, deadline: deadline, now: now)
    }

    func reportSnapshot(_ notice: Notice) {
        switch notice {
        case .snapshotTaken(let slot, let index, _) where isStub(slot):
            logger.debug(
                "state persisted",
                metadata: ["group": "\(engine.name(of: slot))", "index": "\(index)"])
        case .snapshotTaken(let slot, let index, let byteCount):
            logAndPublish(
                slot, .info, "snapshot taken", ["index": "\(index)", "bytes": "\(byteCount)"]
            ) {
                .snapshotTaken(group: $0, index: index, byteCount: byteCount)
            }
        case .snapshotInstalled(let slot, let index, let byteCount):
            logAndPublish(
                slot, .notice, "snapshot installed",
                ["index": "\(index)", "bytes": "\(byteCount)"]
            ) {
                .snapshotInstalled(group: $0, index: index, byteCount: byteCount)
            }
        case .snapshotFailed(let slot, let reason):
            logAndPublish(slot, .warning, "a snapshot failed", ["reason": "\(reason)"]) {
                .snapshotFailed(group: $0, reason: reason)
            }
        case .replicaDamaged(let slot, let reason):
            logAndPublish(slot, .error, "the group's state is lost here", ["reason": "\(reason)"]) {
                .replicaDamaged(group: $0, reason: reason)
            }
        case .restoreFailed(let slot, let reason):
            // The engine gives up a working machine if its rows differ from the majority's.
            if engine.progress(of: slot) != nil, engine.isRestoring(slot) {
                readyBox(of: slot)?.readiness = .broken
            }
            logAndPublish(
                slot, .error, "the group's state can't be restored here", ["reason": "\(reason)"]
            ) {
                .restoreFailed(group: $0, reason: reason)
            }
        default: preconditionFailure("not news of a snapshot")
        }
    }

    /// Whether the group's snapshot is a stub, which only refers to the state in the machine's own
    /// folder.
    private func isStub(_ slot: GroupSlot) -> Bool {
        boxAndWorker(slot) != nil && engine.progress(of: slot) != nil
            && engine.status(of: slot).snapshot?.name.isStub == true
    }

    func reportRepair(_ notice: Notice) {
        switch notice {
        case .memberDamaged(let slot, let node):
            logAndPublish(slot, .warning, "a replica of the group is damaged", ["peer": "\(node)"])
            {
                .memberDamaged(group: $0, node: node)
            }
        case .replacementBegun(let slot, let node):
            logAndPublish(slot, .notice, "a damaged replica is replaced", ["peer": "\(node)"]) {
                .replicaReplaced(group: $0, node: node, isDone: false)
            }
        case .replacementDone(let slot, let node):
            logAndPublish(slot, .notice, "a damaged replica has been replaced", ["peer": "\(node)"])
            {
                .replicaReplaced(group: $0, node: node, isDone: true)
            }
        default: preconditionFailure("not news of a repair")
        }
    }

    func reportProblem(_ notice: Notice) {
        switch notice {
        case .groupDivided(let slot, let node, let reason):
            logAndPublish(
                slot, .error, "two groups have this name; neither serves until one is removed",
                ["peer": "\(node)", "reason": "\(reason)"]
            ) {
                .groupDivided(group: $0, node: node, reason: reason)
            }
        case .halted(let slot, let halt):
            logAndPublish(
                slot, .error, "the group's commands can't be applied here any more",
                ["index": "\(halt.index)", "command": "\(halt.command)", "reason": "\(halt)"]
            ) {
                .groupHalted(group: $0, halt)
            }
        case .diverged(let slot, let divergence):
            logAndPublish(
                slot, .error, "the states of the group's replicas differ",
                ["index": "\(divergence.index)", "nodes": "\(divergence.nodes)"]
            ) {
                .replicasDiffer(group: $0, divergence)
            }
        default: preconditionFailure("not news of trouble")
        }
    }

    /// Logs a line about a group and publishes its event. The group needn't be open here. Does
    /// nothing if the group is gone already.
    private func logAndPublish(
        _ slot: GroupSlot, _ level: Logger.Level, _ words: String,
        _ metadata: Logger.Metadata, _ event: (GroupName) -> KraftEvent
    ) {
        guard engine.progress(of: slot) != nil else { return }
        let name = engine.status(of: slot).name
        var metadata = metadata
        metadata["group"] = "\(name)"
        logger.log(level: level, "\(words)", metadata: metadata)
        hub.publish(event(name))
    }

    private func warn(_ what: String, _ name: SnapshotName, _ reason: String) {
        guard !snapshots.isAbandoned else { return }
        logger.warning(
            "\(what)",
            metadata: [
                "group": "\(groupName(of: name.group))", "snapshot": "\(name.fileName)",
                "reason": "\(reason)",
            ])
    }

    private func groupName(of id: GroupID) -> String {
        groups.lazy.compactMap { $0 }.first { $0.id == id }?.name.string ?? "\(id)"
    }
}

/// A request for a snapshot; ends with the last index in it and its size.
final class SnapshotCall:
    WaitingCall<Result<(index: LogIndex, byteCount: UInt64), KraftError>>, @unchecked Sendable
{
    typealias Taken = (index: LogIndex, byteCount: UInt64)

    override func value(for error: KraftError) -> Result<Taken, KraftError> { .failure(error) }

    /// An extra snapshot does no harm, so the outcome needn't be reported as unknown.
    override var mayTakeEffect: Bool { false }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard case .done(let index, _, _) = outcome else {
            let error = error(for: outcome)
            let isUnknown = error?.code == .outcomeUnknown
            return fail(
                KraftError(
                    isUnknown ? .unavailable : error?.code ?? .unavailable,
                    isUnknown ? "the snapshot wasn't finished in time" : error?.message ?? "",
                    group: group, leader: error?.leader))
        }
        var reader = ByteReader(reply)
        guard let byteCount = try? reader.read(UInt64.self) else {
            preconditionFailure("a snapshot completed without its size")
        }
        resume(.success((index, byteCount)))
    }
}
