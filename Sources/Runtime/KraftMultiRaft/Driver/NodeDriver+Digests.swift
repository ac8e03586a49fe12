import KraftLoop

/// The state of the driver's digest calculations, for comparisons of replicas.
struct Digests {
    /// Calculated on the loop while the engine was working.
    var ready: [(group: GroupID, index: LogIndex, digest: UInt64)] = []
    /// Whether a digest is being calculated on the pool.
    var isBusy = false
    var next = Instant.zero

    /// Calculating digests takes at most this part of a thread's time.
    static let timeShare: UInt64 = 50
}

extension NodeDriver {
    /// Calculates the digest of a state machine's current state. If that is expensive, another
    /// thread does it, and only if enough time has passed since the last one. Otherwise this
    /// replica is left out of the comparison.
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
        for one in ready { step(.digested(one.group, one.index, one.digest)) }
    }
}
