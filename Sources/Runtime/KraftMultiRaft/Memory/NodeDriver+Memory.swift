import KraftLoop

/// Schedules one adapter's checks of the node's memory.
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
    /// After so long without entries, followers have what they need of the log.
    private static let quietTime = Nanoseconds.seconds(3)

    @inline(__always)
    func watchMemory() {
        if let memory, now >= memoryChecks.next { checkMemory(memory) }
    }

    private func checkMemory(_ memory: MemoryWatch) {
        let (now, last) = (now, memory.status)
        let isNear = last.residentBytes > last.limitBytes / 4
        let pause = memoryChecks.count.took.rawValue * (isNear ? 100 : 2_000)
        if now >= memoryChecks.count.at + Nanoseconds(pause) {
            let start = EventLoop.clock
            var bytes = 0
            for case let group? in groups where group.box.readiness == .ready {
                bytes += group.box.size?.memoryBytes ?? 0
            }
            // The thread may have lost its core meanwhile.
            let took = min(EventLoop.clock - start, 500 * UInt64(groups.count))
            memoryChecks.count = (bytes, now, Nanoseconds(took))
        }
        let status = memory.measure(dataBytes: memoryChecks.count.bytes, at: adapterIndex, now: now)
        engine.setMemory(status.level, now: now)
        memoryChecks.next = now + .milliseconds(isNear ? 10 : 25)
        memoryChecks.wakeUp = now + .milliseconds(status.level.isShort ? 20 : 1_000)

        let entryCount = engine.nodeMetrics.entriesAppended
        // The directory and expiring keys write a little all the time.
        if entryCount > memoryChecks.quiet.entryCount + 100 {
            memoryChecks.quiet = (entryCount, now)
        } else if now >= memoryChecks.quiet.since + NodeDriver.quietTime {
            memoryChecks.quiet = (entryCount, now)
            if engine.releaseLogCache() { memory.noteFreed() }
        }

        // A cache is full for moments whenever clients write faster than it evicts.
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
