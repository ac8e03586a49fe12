import KraftLoop

/// The driver's calculations of digests. A digest is a hash of a state machine's state at a log
/// index. Replicas compare digests to detect divergence, like etcd's corruption check.
struct Digests {
    /// Digests that were calculated on the loop during a step of the engine. `reportDigests` passes
    /// them to the engine afterwards.
    var ready: [(group: GroupID, index: LogIndex, digest: UInt64)] = []
    /// Whether a digest is being calculated on the pool.
    var isBusy = false
    /// The earliest time at which the next calculation may start on the pool.
    var next = Instant.zero

    /// After a calculation on the pool, the next waits this many times as long as that calculation
    /// took. So digests use about 2 % of a thread at most.
    static let timeShare: UInt64 = 50
}

extension NodeDriver {
    /// Calculates the digest of a state machine's current state. A cheap digest is calculated on
    /// the loop. An expensive digest goes to the thread pool, unless the previous calculation was
    /// too recent. In that case this replica is left out of the comparison.
    func digest(_ box: MachineBox, _ group: GroupID, at index: LogIndex) {
        guard isServing else { return }
        guard let digester = box.digester else {
            digests.ready.append((group, index, box.digest()))
            return
        }
        digest(by: digester, group, at: index)
    }

    func digest(by digester: @escaping @Sendable () -> UInt64, _ group: GroupID, at index: LogIndex)
    {
        let begun = Instant(nanoseconds: EventLoop.clock)
        guard isServing, !digests.isBusy, begun >= digests.next else { return }
        digests.isBusy = true
        loop.work(digester) { [self] digest in
            let now = Instant(nanoseconds: EventLoop.clock)
            digests.isBusy = false
            digests.next = now + Nanoseconds((now - begun).rawValue * Digests.timeShare)
            if isServing { step(.digested(group, index, digest)) }
        }
    }

    func reportDigests() {
        guard !digests.ready.isEmpty else { return }
        let ready = digests.ready
        digests.ready.removeAll(keepingCapacity: true)
        for item in ready { step(.digested(item.group, item.index, item.digest)) }
    }
}
