import KraftLoop

/// Executes the effects that the engine returns, such as sends and log writes, and answers the
/// callers whose requests have completed.
///
/// The engine holds the Raft state of all groups and does no I/O. `performEffects` corresponds to
/// the handling of a `Ready` in etcd, and runs at the end of each turn of the event loop. Disk work
/// is asynchronous: its result returns to the engine as an event, through `step`.
extension NodeDriver {
    /// Takes the engine's effects and executes them. Events that result immediately go straight
    /// back into the engine, and are part of the next round.
    func performEffects() {
        swap(&engine.effects, &effects)
        performConnectionEffects()
        // Send to the peers before starting the local write. Both take about as long to start, and
        // the peers' acknowledgements take longer to arrive.
        if !effects.logWrites.isEmpty, !effects.sends.isEmpty { transport.flush() }
        performLogEffects()
        if !effects.machineJobs.isEmpty { performMachineJobs() }
        performSnapshotEffects()
        complete()
        for ready in effects.readsReady { answer(ready.token, ready.slot) }
        if !effects.serverMessages.isEmpty { passServerMessages() }
        for notice in effects.notices { report(notice) }
        for connection in effects.closes { dials.ended(connection) }
        effects.removeAll()
    }

    // MARK: The log

    private func performLogEffects() {
        for write in effects.logWrites {
            let start = now
            files.write(write) { [self] error in
                watching.syncs.record((now - start).rawValue)
                if let error {
                    step(
                        .logWriteFailed(
                            write.id, reason: error.description,
                            isOutOfSpace: error.isOutOfSpace && !error.isOfSync))
                } else {
                    step(.logWritten(write.id))
                }
            }
        }
        for preparation in effects.segmentPreparations {
            let number = preparation.number
            files.prepare(preparation) { [self] error in
                if let error {
                    step(
                        .segmentFailed(
                            number: number, reason: error.description,
                            isOutOfSpace: error.isOutOfSpace))
                } else {
                    step(.segmentPrepared(number: number))
                }
                measureDisk()
            }
        }
        for number in effects.segmentRemovals { files.remove(number) }
        for read in effects.logReads {
            files.read(read) { [self] result in
                switch result {
                case .success(let block): step(.logRead(read.id, block.bytes))
                case .failure(let error):
                    step(.logReadFailed(read.id, reason: error.description))
                }
            }
        }
    }

    // MARK: Connections

    private func performConnectionEffects() {
        for connect in effects.connects {
            dials.began(connect.connection, to: connect.address)
            transport.connect(connect.connection, to: connect.address)
        }
        for send in effects.sends { transport.send(send.block, on: send.connection) }
        for connection in effects.closes { transport.close(connection) }
    }

    // MARK: Answers

    private func complete() {
        guard !effects.completions.isEmpty else { return }
        blockingReason = nil
        effects.replyBytes.bytes.withUnsafeBytes { bytes in
            for completion in effects.completions {
                complete(completion, bytes)
            }
        }
    }

    @inline(__always)
    private func complete(_ completion: Completion, _ bytes: UnsafeRawBufferPointer) {
        var reply = UnsafeRawBufferPointer(start: nil, count: 0)
        if case .done(_, let start, let count) = completion.outcome {
            reply = UnsafeRawBufferPointer(rebasing: bytes[start..<start + count])
        } else {
            refusalReason = effects.refusalReasons[completion.token]
        }
        // A request from the loop itself belongs to a server or to `sink`. Any other request
        // belongs to a waiting caller in the call table.
        if completion.token & NodeDriver.localBit != 0 {
            if let (server, token) = server(of: completion.token) {
                server.completed(token, completion.outcome, reply: reply)
            } else {
                sink?.completed(completion.token & ~NodeDriver.localBit, completion.outcome)
            }
            return
        }
        guard let (call, position) = takeCall(completion.token) else { return }
        if completion.outcome.mayBeHindered { explain(completion.outcome, to: call) }
        call.completed(position, completion.outcome, reply: reply)
    }

    /// Finds out why a group can't serve. Many of its requests fail at once, so the reason is
    /// determined once for all of them.
    private func explain(_ outcome: Completion.Outcome, to call: Call) {
        guard let group = call.group else { return }
        call.blockingReason = cause(of: outcome, in: group)
        call.refusal = refusalReason
    }

    /// Why a request has failed, in words. The reason for the latest group and refusal is cached
    /// until the next batch of completions.
    package func cause(of outcome: Completion.Outcome, in group: GroupName) -> String? {
        if case .refused(.malformed, _) = outcome { return nil }
        var refusal: Completion.Refusal?
        if case .refused(let given, _) = outcome { refusal = given }
        if blockingReason?.group != group || blockingReason?.refusal != refusal {
            let now = now
            let reason = engine.slot(of: group).flatMap {
                engine.cause(of: outcome, in: $0, now: now)
            }
            blockingReason = (group, refusal, reason)
        }
        return blockingReason?.reason
    }

    /// The call that a token belongs to. Nil only on a fenced node (its disk has failed), which has
    /// already ended all calls.
    @inline(__always)
    private func takeCall(_ token: RequestToken) -> (call: Call, position: Int)? {
        let taken = calls.take(token)
        precondition(taken != nil || isFenced, "the engine completed a token twice")
        return taken
    }

    /// Runs a read for which the engine has confirmed that the state is fresh enough.
    private func answer(_ token: RequestToken, _ slot: GroupSlot) {
        if token & NodeDriver.localBit != 0 {
            if let (server, token) = server(of: token) {
                server.readReady(token, slot)
            } else {
                sink?.readReady(token & ~NodeDriver.localBit, slot)
            }
            return
        }
        guard let (call, _) = takeCall(token) else { return }
        answer(call, slot)
    }

    func answer(_ call: Call, _ slot: GroupSlot) {
        guard let box = groups[slot.rawValue]?.box else {
            return call.fail(KraftError(.notFound, "no such group here", group: call.group))
        }
        if box.readiness != .ready, let blockingError = box.blockingError(group: call.group) {
            return call.fail(blockingError)
        }
        box.meter.countReads(1)
        if box.worker != nil, call.deadline != .never { watchDeadline(of: call) }
        call.answer(
            from: box, at: engine.time(of: slot, now: now), index: engine.queriedIndex(of: slot))
    }
}

/// Turns the transport's callbacks into events of the engine.
extension NodeDriver: TransportDelegate {
    package func transportAccepted() -> ConnectionID? {
        guard isServing else { return nil }
        let connection = nextInboundConnection()
        step(.accepted(connection))
        return connection
    }

    package func transportConnected(_ connection: ConnectionID) { step(.connected(connection)) }

    package func transportReceived(_ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
        // Refresh the clock after the bytes were read: a heartbeat makes this node promise not to
        // vote against the sender's leaders for a while, and that time must not start before the
        // heartbeat arrived.
        refreshClock()
        step(.received(connection, bytes))
    }

    package func transportSent(_ connection: ConnectionID, byteCount: Int) {
        step(.sent(connection, byteCount: byteCount))
    }

    package func transportClosed(_ connection: ConnectionID) {
        dials.ended(connection)
        step(.closed(connection))
    }
}
