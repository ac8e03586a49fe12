/// The steps of a keyspace's backup and restore that must run on the event loop. `NodeBackupHost`
/// calls them.
///
/// A backup is a cut: the states of all groups at one moment. A restore sends the data to each
/// group in pieces, as orders that go through the group's log.
extension NodeDriver {
    /// A group's state machine; nil if it can't be used now.
    func readyBox(of slot: GroupSlot) -> MachineBox? {
        guard groups.indices.contains(slot.rawValue), let box = groups[slot.rawValue]?.box,
            box.readiness == .ready
        else { return nil }
        return box
    }

    /// Keeps a group's current state for the backup with the id `cut`. Throws `unavailable` if the
    /// group has changed since its leader reported `mark`.
    func freeze(_ mark: BackupMark, cut: UInt64) throws(KraftError) -> FrozenGroup {
        guard isServing, let slot = engine.slot(of: mark.name), let box = readyBox(of: slot),
            let frozen = engine.freeze(
                slot, since: mark, cut: cut,
                snapshot: { box.laterSnapshot(after: engine.diskCheckpoint(of: slot)) })
        else {
            throw KraftError(
                .unavailable, "\(mark.name) went on before all groups had paused", group: mark.name)
        }
        return frozen
    }

    package func persistIfLarge(_ slot: GroupSlot) -> Bool {
        // A scan of fewer bytes takes about as long as persisting them.
        guard let box = readyBox(of: slot), box.traits.isRelational, let worker = box.worker,
            worker.size?.byteCount ?? 0 >= 256 << 10
        else { return true }
        guard let checkpoint = engine.diskCheckpoint(of: slot, at: engine.appliedIndex(of: slot))
        else { return false }
        _ = box.later { try worker.persist(checkpoint, $0) }
        return true
    }

    /// Prepares a dry run of a piece. Returns an empty state machine, and the bytes that the
    /// group's machine would unpack once the piece is applied. Nil if there would be nothing to
    /// unpack yet.
    func trial(
        of piece: RestorePiece, _ name: GroupName
    ) throws(KraftError) -> (MachineBox, [UInt8])? {
        guard isServing, let slot = engine.slot(of: name) else { return nil }
        guard engine.awaits(piece, slot) else {
            throw KraftError(.staleRoute, "\(name) doesn't wait for this piece", group: name)
        }
        guard let content = engine.content(completedBy: piece, slot) else { return nil }
        return (try emptyMachine(name), content)
    }

    /// Proposes one step of a restore to a group.
    func order(_ order: RestoreOrder, _ slot: GroupSlot, deadline: Instant, call: RestoreCall) {
        guard readyBox(of: slot)?.traits.splittable != nil else {
            return call.fail(
                KraftError(
                    .conflict, "the group's state machine isn't a SplittableStateMachine",
                    group: call.group))
        }
        guard let token = calls.add(call) else {
            return call.fail(.tooManyCalls(engine.name(of: slot)))
        }
        noteInput()
        engine.order(order, slot, token: token, deadline: deadline)
    }
}

/// A step of a restore in one group.
final class RestoreCall: WaitingCall<Result<Void, KraftError>>, @unchecked Sendable {
    override func value(for error: KraftError) -> Result<Void, KraftError> { .failure(error) }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let error = error(for: outcome) else { return resume(.success(())) }
        let name = group?.string ?? "the group"
        switch outcome {
        case .refused(.staleRoute, _):
            fail(KraftError(.staleRoute, "\(name) has changed meanwhile"))
        case .refused(.conflict, _): fail(KraftError(.unavailable, "\(name) is moving keys"))
        case .refused(.badChange, _):
            fail(KraftError(.badRequest, "\(name) got bytes that aren't from a backup"))
        default: fail(KraftError(error.code, "\(name): \(error.message)"))
        }
    }
}
