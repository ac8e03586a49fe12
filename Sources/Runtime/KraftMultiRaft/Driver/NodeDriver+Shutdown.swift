import KraftLoop

/// Graceful shutdown. The node transfers its leaderships first, so that its groups needn't wait for
/// an election timeout.
///
/// `beginShutdown` runs once. After that, the driver calls `advanceShutdown` at the end of each
/// turn of the event loop, until `finish` has closed everything.
extension NodeDriver {
    /// The steps of a shutdown. Each has a deadline, after which the next one begins.
    enum Shutdown: Equatable {
        case none
        /// Leadership of this node's groups is being transferred, and the last requests end.
        /// `requests` is the deadline for those requests; nil once they are no longer awaited.
        case transferring(until: Instant, requests: Instant?)
        /// The engine takes snapshots and writes baselines, and limits the time for that itself.
        case saving
        /// The last log writes and the snapshot work in flight are finishing.
        case flushing(until: Instant)
        case done

        var deadline: Instant? {
            switch self {
            case .none, .saving, .done: nil
            case .transferring(let until, let requests): requests ?? until
            case .flushing(let until): until
            }
        }

        static let transferTimeLimit = Nanoseconds.seconds(3)
        /// Requests get only this much of the time for transfers, because there may be no quorum to
        /// complete them.
        static let requestTimeLimit = Nanoseconds.seconds(1)
        static let flushTimeout = Nanoseconds.seconds(2)
    }

    /// Refuses new requests, transfers leadership, flushes, closes everything and ends the loop.
    func beginShutdown(then: @escaping @Sendable () -> Void) {
        guard shutdown == .none else { return loop.stop(then: then) }
        whenDown = then
        logger.info("shutting down", metadata: ["groups_led": "\(engine.groupsLed)"])
        queue.close()
        shutdown = .transferring(
            until: now + Shutdown.transferTimeLimit, requests: now + Shutdown.requestTimeLimit)
        files.giveUp()
        noteInput()
        for (slot, group) in groups.enumerated() where group?.box.hasFeedReaders == true {
            engine.keepLogAtStop(of: GroupSlot(rawValue: slot))
        }
        engine.handOver(now: now)
        if !engine.isSavingStates { snapshots.abandon() }
    }

    func advanceShutdown() {
        if case .transferring(let until, let requests) = shutdown {
            let awaitsRequests = engine.hasRequests && requests.map { now < $0 } == true
            if !awaitsRequests { shutdown = .transferring(until: until, requests: nil) }
            guard isFenced || !(engine.isHandingOver || awaitsRequests) || now >= until else {
                return
            }
            // A long query would keep its worker from saving the state.
            for case let group? in groups { group.box.worker?.endQueries() }
            shutdown = .saving
        }
        if shutdown == .saving {
            guard !engine.isSavingStates else { return }
            snapshots.abandon()
            shutdown = .flushing(until: now + Shutdown.flushTimeout)
        }
        if case .flushing(let until) = shutdown {
            guard files.pendingCount + snapshots.pendingCount == 0 || now >= until else { return }
            finish()
        }
    }

    private func finish() {
        shutdown = .done
        transport.stop()
        failWaitingSubmissions()
        if heldReadCount > 0 { delays.fireAll() }
        for call in calls.removeAll() { call.abandon() }
        for call in workerReads { call.abandon() }
        for server in servers { server.abandoned() }
        registry.removeAll()
        for case let group? in groups { group.box.worker?.end(group.box) }
        sink = nil
        logger.info("shut down")
        endServers { [self] in
            loop.stop(then: whenDown)
            whenDown = {}
        }
    }
}
