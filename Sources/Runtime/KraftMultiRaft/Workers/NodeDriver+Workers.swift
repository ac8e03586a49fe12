import KraftLoop

/// Runs the engine's jobs for state machines that apply off the loop (see `MachineJob`). Each job
/// goes to the machine's `MachineWorker`, and its result returns to the engine on the loop.
///
/// Such machines are slow or keep their state on disk, and would block the loop. A `box` is a state
/// machine with its type erased, and a slot is a group's index in the engine. A slot may be reused
/// while a job runs, so a result can't assume that its replica is still there.
extension NodeDriver {
    /// Arranges the engine's jobs for a machine that is being opened: its fingerprints, and its worker
    /// unless the machine runs on the loop.
    func giveWorker(to box: MachineBox, of name: GroupName, in slot: GroupSlot) {
        engine.checkReplays(of: slot, by: box.fingerprinting, expiryMark: box.traits.expiryMark)
        if let number = box.traits.program.relational?.libraryVersionNumber {
            engine.compareRows(of: slot, writtenBy: SQLiteVersion(number: number))
        }
        guard box.traits.kind != .onLoop else { return }
        // The driver may not have been told yet that the previous replica of this name is gone.
        if let last = registry.find(name)?.box, last !== box { last.worker?.end(last) }
        box.worker = MachineWorker(
            states.lane(of: name), isOnDisk: box.traits.kind == .onDisk,
            traps: traps.recordForWorker()
        ) { [weak self] worker, failure in
            guard let self else { return }
            onLoop { [self] in
                if groups[slot.rawValue]?.box.worker === worker { machineFailed(slot, failure) }
            }
        }
        // The folder may be that of a removed replica, which a crash would still bring back.
        if box.traits.kind == .onDisk, !engine.areRemovalsDurable, states.hasFolder(of: name) {
            box.worker?.suspend()
            states.suspended.append(box)
        }
    }

    /// Lets machines use their folders once all removals are durable. On a fenced node they never
    /// will be, so the work that waits fails.
    func resumeWorkers() {
        guard engine.areRemovalsDurable || isFenced else { return }
        for box in states.suspended {
            if isFenced { box.worker?.end(box) } else { box.worker?.resume() }
        }
        states.suspended = []
    }

    /// Closes and releases a group's state machine on this node.
    func dropMachine(of slot: GroupSlot) {
        guard groups.indices.contains(slot.rawValue), let box = groups[slot.rawValue].take()?.box
        else { return }
        box.closeView()
        box.worker?.end(box)
    }

    /// Deletes the state folders of groups that are no longer here, once their removal is durable.
    func removeLeftoverFolders() {
        guard engine.areRemovalsDurable else { return }
        for name in states.leftovers where engine.slot(of: name) == nil { states.remove(name) }
        states.leftovers = []
    }

    func performMachineJobs() {
        for job in effects.machineJobs {
            switch job {
            case .apply(let work): apply(work)
            case .begin(let slot):
                guard let (box, worker) = boxAndWorker(slot) else { continue }
                worker.change(box, as: .restore, { try worker.begin(box) }, then: { _ in })
            case .open(let slot, let name): open(slot, name)
            case .prepare(let offer): prepare(offer)
            case .fingerprint(let request): fingerprint(request)
            case .digest(let slot, let index): digestIdle(slot, at: index)
            case .reportUnproven(let group, let isReplay): logUnproven(group, isReplay: isReplay)
            }
        }
    }

    func boxAndWorker(_ slot: GroupSlot) -> (box: MachineBox, worker: MachineWorker)? {
        guard groups.indices.contains(slot.rawValue), let box = groups[slot.rawValue]?.box,
            let worker = box.worker
        else { return nil }
        return (box, worker)
    }

    /// Hands a worker's result to the engine.
    func onLoop(_ body: @escaping @Sendable () -> Void) {
        loop.execute { [self] in
            guard shutdown != .done else { return }
            noteInput()
            body()
        }
    }

    private func machineFailed(_ slot: GroupSlot, _ failure: KraftError) {
        groups[slot.rawValue]?.box.readiness = .broken
        engine.machineFailed(slot, reason: failure.message, now: now)
    }

    /// Fails a read at its deadline if the worker hasn't answered by then, even if the machine
    /// hangs.
    func watchDeadline(of call: Call) {
        workerReads.append(call)
        guard workerReadTimer == nil else { return }
        workerReadTimer = LoopTimer(loop, everyMilliseconds: 20) { [unowned self] in
            for call in workerReads where call.deadline <= now { call.fail(.lateQuery(call.group)) }
            workerReads.removeAll { $0.hasEnded }
            if workerReads.isEmpty { workerReadTimer.take()?.stop() }
        }
    }

    // MARK: Applying

    private struct Applied: @unchecked Sendable {
        var replies = ReplyBuffer()
        var deadline: GroupTime?
        /// The state that a split has taken out for the child group.
        var part: MachineBox?
        /// Nil unless the machine has a feed.
        var changes: ChangeLog?
        var findings: ConfinementFindings?
        var digester: (@Sendable () -> MachineBox.Hashes)?
    }

    private func apply(_ detached: DetachedWork) {
        let slot = detached.work.slot
        guard let (box, worker) = boxAndWorker(slot), let id = groups[slot.rawValue]?.id else {
            return engine.dropped(detached)
        }
        worker.change(box, as: detached.work.division == nil ? .commands : .division) {
            let tables: (any RelationalStateMachine)? = box.tables
            tables?.confine(to: detached.ownership)
            var done = try NodeDriver.apply(detached.work, to: box, of: id, worker)
            done.findings = tables?.takeFindings()
            return done
        } then: { [self] result in
            onLoop { [self] in
                guard case .success(let done) = result else { return engine.dropped(detached) }
                isUnswept[slot.rawValue] = true
                if let changes = done.changes, let group = groups[slot.rawValue], group.id == id {
                    journals.add(
                        changes, of: detached.work, to: ChangeSource(group.name, id), box,
                        isWhole: !done.replies.isStopped)
                }
                if engine.applied(
                    detached, replies: done.replies, deadline: done.deadline, now: now),
                    case .split(let parting) = detached.work.division, let name = parting.name
                {
                    parts[name] = done.part
                }
                if let outliner = done.digester, detached.work.isOutlined {
                    outline(by: outliner, id, at: detached.work.lastIndex)
                } else if let digester = done.digester {
                    digest(by: digester, id, at: detached.work.lastIndex)
                } else if detached.work.isCompared, engine.slot(of: id) == slot {
                    digestFolder(of: slot, at: detached.work.lastIndex)
                }
                if let findings = done.findings { handle(findings, of: id) }
            }
        }
    }

    private func handle(_ findings: ConfinementFindings, of id: GroupID) {
        guard let slot = engine.slot(of: id) else { return }
        let name = engine.name(of: slot)
        for text in findings.discarded {
            logger.warning(
                "a row was in the wrong group, and is discarded",
                metadata: ["group": "\(name)", "row": "\(text)"])
        }
        for reason in findings.failedCommits {
            logger.error(
                "a committed command has failed, because it depends on rows of other keys",
                metadata: ["group": "\(name)", "reason": "\(reason)"])
        }
        if findings.wantsCheckpoint { engine.requestCheckpoint(of: slot) }
    }

    private static func apply(
        _ work: ApplyWork, to box: MachineBox, of id: GroupID, _ worker: MachineWorker
    ) throws -> Applied {
        var done = Applied(changes: box.traits.hasFeed ? ChangeLog() : nil)
        let failure = TrappedGroups.apply(work, of: id, worker.traps) { work -> (any Error)? in
            switch work.division {
            case nil:
                if let changes = done.changes {
                    _ = box.apply(work, &done.replies, noting: changes)
                } else {
                    _ = box.apply(work, &done.replies)
                }
            case .split(let parting):
                done.part = box.split(off: parting.part)
                for half in [box, done.part] { half?.forgetLinks(partedBy: parting) }
            case .exchange(let exchange): return box.exchange(exchange, &done.replies)
            }
            return done.part?.diskFailure
        }
        if let failure { throw failure }
        // Rows that move in may have been migrated.
        if work.division != nil, let changes = done.changes {
            box.tables?.noteChanges(in: changes)
        }
        worker.isHalted = done.replies.isStopped
        done.deadline = box.nextDeadline
        // A digest of a state on disk would hold the group up for too long: see `digestFolder`.
        if work.isCompared, !worker.isHalted, !worker.isOnDisk {
            done.digester =
                work.isOutlined
                ? box.outliner(at: work.lastIndex)
                : box.digester ?? { [hashes = box.hashes()] in hashes }
        }
        return done
    }

    // MARK: Snapshots

    /// Takes a snapshot on the worker, and then has it written to a file. For a stub, the machine
    /// only persists its own folder, and the file holds none of its state.
    func capture(_ capture: SnapshotCapture, _ box: MachineBox, _ worker: MachineWorker) {
        worker.read(box, as: .snapshot, isBounded: false) { () -> (any StateSnapshot)? in
            if let checkpoint = capture.checkpoint { try worker.persist(checkpoint, box) }
            return capture.name.isStub ? nil : box.snapshot()
        } then: { [self] result in
            onLoop { [self] in
                switch result {
                case .success(let state):
                    write(capture, state, of: box)
                case .failure(let error):
                    captured(capture.name, .failure(.init(description: error.message)))
                }
            }
        }
    }

    private func open(_ slot: GroupSlot, _ name: SnapshotName) {
        guard let (box, worker) = boxAndWorker(slot) else { return }
        replaceState(of: slot, box, worker) {
            try worker.open(box)
        } then: { [self] found, deadline in
            engine.opened(slot, name, found, deadline: deadline, now: now)
            box.readiness = engine.isRestoring(slot) ? .broken : .ready
        }
    }

    func restore(_ restore: SnapshotRestore, _ box: MachineBox, _ worker: MachineWorker) {
        let read = snapshots.restorer(restore.name, into: box)
        replaceState(of: restore.slot, box, worker, read) { [self] result, deadline in
            ended(restore, box, result, deadline: deadline)
        }
    }

    /// Makes the state that a split has taken out (`part`) the state of the child group's machine.
    func adopt(
        _ part: MachineBox, _ restore: SnapshotRestore, _ box: MachineBox, _ worker: MachineWorker
    ) {
        replaceState(of: restore.slot, box, worker) {
            if box !== part {
                worker.close(box)
                _ = box.adopt(part)
            }
            try worker.begin(box)
        } then: { [self] _, deadline in
            partTaken(restore, box, deadline: deadline)
        } otherwise: { [self] reason in
            step(.restoreFailed(restore.slot, restore.name, .refused, reason: reason))
        }
    }

    /// Replaces a machine's state by running `body` on its worker. One of the callbacks follows on
    /// the loop.
    ///
    /// - `then`: gets the result of `body` and the machine's next deadline.
    /// - `otherwise`: gets the reason if the machine has failed or its replica was removed.
    private func replaceState<Value: Sendable>(
        of slot: GroupSlot, _ box: MachineBox, _ worker: MachineWorker,
        _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Value, GroupTime?) -> Void,
        otherwise: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        box.readiness = .restoring
        worker.change(box, as: .restore) {
            worker.isHalted = false
            return (try body(), box.nextDeadline)
        } then: { [self] result in
            onLoop { [self] in
                guard groups[slot.rawValue]?.box === box else {
                    return otherwise("the replica was removed")
                }
                switch result {
                case .success(let (value, deadline)): then(value, deadline)
                case .failure(let failure):
                    machineFailed(slot, failure)
                    otherwise(failure.message)
                }
            }
        }
    }
}
