import KraftLoop

extension NodeDriver {
    /// The steps of a shutdown. Each has a deadline, after which the next one begins.
    enum Shutdown: Equatable {
        case none
        /// Leadership of this node's groups is being handed over.
        case handingOver(until: Instant)
        /// The last log writes and the snapshot work in flight are finishing.
        case flushing(until: Instant)
        case done

        var deadline: Instant? {
            switch self {
            case .none, .done: nil
            case .handingOver(let until), .flushing(let until): until
            }
        }

        static let handOverPatience = Nanoseconds.seconds(3)
        static let flushPatience = Nanoseconds.seconds(2)
    }

    /// Refuses new requests, hands over leadership, flushes, closes everything and ends the loop.
    func beginShutdown(then: @escaping @Sendable () -> Void) {
        guard shutdown == .none else { return loop.stop(then: then) }
        whenDown = then
        logger.info("shutting down", metadata: ["groups_led": "\(engine.groupsLed)"])
        queue.close()
        shutdown = .handingOver(until: now + Shutdown.handOverPatience)
        snapshots.abandon()
        files.giveUp()
        noteNews()
        engine.handOver(now: now)
    }

    func advanceShutdown() {
        if case .handingOver(let until) = shutdown {
            guard isFenced || !engine.isHandingOver || now >= until else { return }
            shutdown = .flushing(until: now + Shutdown.flushPatience)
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
        for call in calls.removeAll() { call.abandon() }
        for server in servers { server.abandoned() }
        registry.removeAll()
        sink = nil
        logger.info("shut down")
        endServers { [self] in
            loop.stop(then: whenDown)
            whenDown = {}
        }
    }
}
