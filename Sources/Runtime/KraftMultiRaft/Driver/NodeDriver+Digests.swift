import Dispatch
import KraftLoop

/// The driver's calculations of digests. A digest is a hash of a state machine's state at a log
/// index. Replicas compare digests to detect divergence, like etcd's corruption check.
struct Digests {
    /// Digests that were calculated on the loop during a step of the engine. `reportDigests` passes
    /// them to the engine afterwards.
    var ready: [(group: GroupID, index: LogIndex, hashes: MachineBox.Hashes)] = []
    /// The earliest time at which the next calculation may start on the pool.
    var next = Instant.zero
    /// Outlines are made one after the other, on no thread for which log writes or a shutdown wait.
    let outlineQueue = DispatchQueue(label: "kraft.outlines")
    var outlineCount: Int = 0
    static let outlineLimit: Int = 32

    /// After a calculation on the pool, the next waits this many times as long as that calculation
    /// took. So digests use about 2 % of a thread at most.
    static let timeShare: UInt64 = 50
    /// The same after a digest of a folder, which many leaders may ask for.
    static let folderTimeShare: UInt64 = 4
}

extension NodeDriver {
    /// Calculates the digest of a state machine's current state. A cheap digest is calculated on
    /// the loop. An expensive digest goes to the thread pool, unless the previous calculation was
    /// too recent. In that case this replica is left out of the comparison.
    func digest(_ box: MachineBox, _ group: GroupID, at index: LogIndex, isOutlined: Bool) {
        guard isServing else { return }
        guard !isOutlined else { return outline(by: box.outliner(at: index), group, at: index) }
        guard let digester = box.digester else {
            digests.ready.append((group, index, box.hashes()))
            return
        }
        digest(by: digester, group, at: index)
    }

    /// - Parameter paces: Whether this node's further comparisons wait for the expense, too.
    func digest(
        by digester: @escaping @Sendable () -> MachineBox.Hashes?, _ group: GroupID,
        at index: LogIndex,
        timeShare: UInt64 = Digests.timeShare, paces: Bool = false
    ) {
        guard mayDigest else { return }
        let begun = Instant(nanoseconds: EventLoop.clock)
        engine.isDigesting = true
        loop.work(digester) { [self] digest in
            let now = Instant(nanoseconds: EventLoop.clock)
            let took: UInt64 = (now - begun).rawValue
            engine.isDigesting = false
            digests.next = now + Nanoseconds(took * timeShare)
            guard isServing, let digest else { return }
            if paces {
                engine.postponeComparisons(until: now + Nanoseconds(took * Digests.timeShare))
            }
            report(digest, of: group, at: index)
        }
    }

    /// All replicas must take part, so none rests by itself. The leaders set the pace.
    func outline(
        by outliner: @escaping @Sendable () -> MachineBox.Hashes, _ group: GroupID,
        at index: LogIndex
    ) {
        guard isServing, digests.outlineCount < Digests.outlineLimit else { return }
        digests.outlineCount += 1
        digests.outlineQueue.async { [self] in
            let begun: Instant = .loopClock
            let hashes: MachineBox.Hashes = outliner()
            let rest = Nanoseconds((Instant.loopClock - begun).rawValue * Digests.timeShare)
            onLoop { [self] in
                digests.outlineCount -= 1
                guard isServing else { return }
                engine.postponeOutlines(of: group, until: now + rest)
                report(hashes, of: group, at: index)
            }
        }
    }

    private var mayDigest: Bool {
        isServing && !engine.isDigesting && Instant(nanoseconds: EventLoop.clock) >= digests.next
    }

    /// Has a SQL machine persist, and hashes that state on the pool while its commands go on.
    ///
    /// Such digests take long. If each replica rested as long as usual, the replicas would soon take
    /// part in different comparisons. So the leader sets the pace.
    func digestFolder(of slot: GroupSlot, at index: LogIndex) {
        guard mayDigest, let (box, worker) = boxAndWorker(slot), box.traits.isRelational,
            let checkpoint = engine.diskCheckpoint(of: slot, at: index)
        else { return }
        let snapshot: Later<any StateSnapshot> = box.later(isBounded: false) { box in
            try worker.persist(checkpoint, box)
            return box.snapshot()
        }
        digest(
            by: {
                let digest: UInt64? = (try? snapshot.wait().get() as? any DigestibleSnapshot)?
                    .digest()
                return digest.map { ($0, nil, nil) }
            },
            engine.id(of: slot), at: index, timeShare: Digests.folderTimeShare,
            paces: engine.summary(at: slot).role == .leader)
    }

    /// Calculates the digest of a machine that has applied exactly this entry, and has no work.
    func digestIdle(_ slot: GroupSlot, at index: LogIndex) {
        guard let group = groups[slot.rawValue] else { return }
        let (box, id) = (group.box, group.id)
        let isOutlined: Bool = engine.isOutlined(slot)
        guard let worker = box.worker else {
            digest(box, id, at: index, isOutlined: isOutlined)
            return reportDigests()
        }
        guard !worker.isOnDisk else { return digestFolder(of: slot, at: index) }
        worker.read(box) { () -> @Sendable () -> MachineBox.Hashes in
            isOutlined
                ? box.outliner(at: index) : box.digester ?? { [hashes = box.hashes()] in hashes }
        } then: { [self] result in
            guard case .success(let digester) = result else { return }
            onLoop { [self] in
                guard isOutlined else { return digest(by: digester, id, at: index) }
                outline(by: digester, id, at: index)
            }
        }
    }

    func reportDigests() {
        guard !digests.ready.isEmpty else { return }
        let ready = digests.ready
        digests.ready.removeAll(keepingCapacity: true)
        for item in ready { report(item.hashes, of: item.group, at: item.index) }
    }

    private func report(_ hashes: MachineBox.Hashes, of group: GroupID, at index: LogIndex) {
        noteInput()
        engine.digested(
            group, index, hashes.digest, contentHash: hashes.content, outline: hashes.outline)
    }
}
