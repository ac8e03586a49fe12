import KraftLoop

/// Schedules one event loop's checks of the node's memory. Used only if the node has a memory
/// limit.
///
/// A check adds up the sizes of this loop's state machines, and passes the sum to the node's
/// `MemoryWatch`. The resulting level goes to the engine, which refuses commands that add data
/// while the memory is full. A check also frees the log's cache when the log is quiet.
struct MemoryChecks {
    fileprivate var next = Instant.zero
    /// The time of the next check if nothing else wakes the loop.
    fileprivate(set) var wakeUp = Instant.never
    /// The last count of the data, which takes a while with thousands of groups.
    fileprivate var count = (bytes: 0, at: Instant.zero, took: Nanoseconds.zero)
    /// The log's entry count, and since when it has stayed near that count.
    fileprivate var quiet = (entryCount: UInt64(0), since: Instant.zero)
    fileprivate var wasFull = false
}

extension NodeDriver {
    /// After this time with hardly any new entries, followers no longer need the log's cache.
    private static let quietTime = Nanoseconds.seconds(3)

    @inline(__always)
    func watchMemory() {
        if let memory, now >= memoryChecks.next { checkMemory(memory) }
    }

    private func checkMemory(_ memory: MemoryWatch) {
        let (now, last) = (now, memory.status)
        let isNear = last.residentBytes > last.limitBytes / 4
        // Counting may use 1 % of the loop's time if the process is above a quarter of its limit,
        // and 0.05 % otherwise.
        let pause = memoryChecks.count.took.rawValue * (isNear ? 100 : 2_000)
        if now >= memoryChecks.count.at + Nanoseconds(pause) {
            let start = EventLoop.clock
            var bytes = 0
            for case let group? in groups where group.box.readiness == .ready {
                bytes += group.box.size?.memoryBytes ?? 0
            }
            // Assume at most 500 ns for each group, because the thread may have been preempted.
            let took = min(EventLoop.clock - start, 500 * UInt64(groups.count))
            memoryChecks.count = (bytes, now, Nanoseconds(took))
        }
        let status = memory.measure(dataBytes: memoryChecks.count.bytes, at: adapterIndex, now: now)
        engine.setMemory(status.level, now: now)
        memoryChecks.next = now + .milliseconds(isNear ? 10 : 25)
        memoryChecks.wakeUp = now + .milliseconds(status.level.isShort ? 20 : 1_000)

        let entryCount = engine.nodeMetrics.entriesAppended
        // Up to 100 entries still count as quiet: placement and expiring keys always write a
        // little.
        if entryCount > memoryChecks.quiet.entryCount + 100 {
            memoryChecks.quiet = (entryCount, now)
        } else if now >= memoryChecks.quiet.since + NodeDriver.quietTime {
            memoryChecks.quiet = (entryCount, now)
            if engine.releaseLogCache() { memory.noteFreed() }
        }

        // Only the first loop logs changes. A node that evicts keys logs none, because it is full
        // for a moment whenever clients write faster than it evicts.
        guard adapterIndex == 0, !status.evicts, status.isFull != memoryChecks.wasFull else {
            return
        }
        memoryChecks.wasFull = status.isFull
        remember(
            .node, status.isFull ? "its memory is full" : "it has memory again",
            isProblem: status.isFull)
        logger.log(
            level: status.isFull ? .warning : .notice,
            status.isFull
                ? "the memory is full; writes that add data are refused" : "there is memory again",
            metadata: [
                "data_bytes": "\(status.dataBytes)", "resident_bytes": "\(status.residentBytes)",
                "limit_bytes": "\(status.limitBytes)",
            ])
    }

    /// How many bytes a port may buffer for requests. The same limit applies separately to answers.
    package func bufferLimit(upTo byteCount: Int) -> Int {
        min(byteCount, (memory?.status.limitBytes ?? .max) / 8)
    }

    package var memoryStatus: MemoryStatus? { memory?.status }
}

extension KraftMultiRaft {
    /// A leader evicts only if the nodes of all its replicas do.
    package func announceEviction(from keyspace: String) async {
        _ = await onDriver { $0.memory?.startEvicting() }
        guard configuration.maxMemoryBytes == nil else { return }
        configuration.logger.warning(
            "a cache evicts nothing, because this node has no maxMemoryBytes",
            metadata: ["cache": "\(keyspace)"])
    }
}

extension KraftConfiguration {
    /// With less, the log and the ports would leave no room for data.
    package static let memoryMinimumBytes = 64 << 20

    /// This configuration, with buffers that fit into the memory limit.
    var fittedToMemory: KraftConfiguration {
        guard let limit = maxMemoryBytes else { return self }
        // A sixteenth of the limit, divided among the event loops and rounded down to 4 KiB.
        let share = limit / 16 / (adapters.count + 1) / 4_096 * 4_096
        let large = max(share, 8 << 20, (4 * limits.commandSizeBytes + 4_095) / 4_096 * 4_096)
        var fitted = self
        fitted.log.cacheSizeBytes = min(log.cacheSizeBytes, max(share / 2, 2 << 20))
        // Recovery loads each segment into memory as a whole.
        fitted.log.segmentSizeBytes = min(log.segmentSizeBytes, large)
        fitted.limits.logQueueBytes = min(limits.logQueueBytes, 2 * large)
        return fitted
    }
}
