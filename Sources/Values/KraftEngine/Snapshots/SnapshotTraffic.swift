import KraftRouting
import RaftCore

/// The node-wide bookkeeping for snapshots: those being taken (captured), fetched from other nodes
/// and sent (served) to other nodes, and old files that wait for removal (retired).
///
/// All groups share the node's disk and network, so `EngineConfiguration.Snapshots` limits how many
/// of each kind run at once. A group that must wait is queued, at most once per queue.
/// `Engine+Capture`, `Engine+Fetch` and `Engine+Serve` do the work.
struct SnapshotTraffic: ~Copyable {
    var captures = SnapshotCaptures()
    var fetches = SnapshotFetches()
    var serves = SnapshotServes()
    var retired = RetiredSnapshots()
    private var lastID: UInt64 = 0

    init() {}

    /// A group was removed from this node.
    mutating func remove(_ slot: GroupSlot) {
        captures.remove(slot)
        fetches.remove(slot: slot)
    }

    /// Numbers the reads and writes of snapshot files.
    mutating func nextID() -> UInt64 {
        lastID += 1
        return lastID
    }
}

/// Groups whose state is being captured on this node, and those waiting for it.
struct SnapshotCaptures: ~Copyable {
    private var waiting = GroupQueue()
    private var running: [SnapshotName] = []

    init() {}

    func isWaiting(_ slot: GroupSlot) -> Bool { waiting.contains(slot) }
    mutating func add(_ slot: GroupSlot) { waiting.add(slot) }
    mutating func remove(_ slot: GroupSlot) { waiting.remove(slot) }

    /// The next group, unless too many captures are running.
    mutating func next(limit: Int) -> GroupSlot? {
        running.count < limit ? waiting.next() : nil
    }

    mutating func begun(_ name: SnapshotName) { running.append(name) }
    mutating func ended(_ name: SnapshotName) { running.removeAll { $0 == name } }
}

/// Snapshots that are no longer the newest of their group. Their files are removed once the log
/// names another one and nobody is fetching them.
struct RetiredSnapshots {
    private struct Item {
        var reference: SnapshotReference
        /// Until this batch of the write-ahead log is durable, a restart would still need the file.
        var batch: UInt64
        /// After this time the file is removed, even if a node is still fetching it.
        var until: Instant
    }

    private var items: [Item] = []

    var isEmpty: Bool { items.isEmpty }
    var byteCount: Int { items.reduce(0) { $0 + Int(clamping: $1.reference.byteCount) } }

    mutating func add(_ reference: SnapshotReference, after batch: UInt64, until: Instant) {
        items.append(Item(reference: reference, batch: batch, until: until))
    }

    func find(_ name: SnapshotName) -> SnapshotReference? {
        items.first { $0.reference.name == name }?.reference
    }

    /// Removes and returns the snapshots that nothing refers to any more.
    mutating func takeFree(
        upTo completed: UInt64, now: Instant, isServed: (SnapshotName) -> Bool
    ) -> [SnapshotName] {
        var kept: [Item] = []
        var free: [SnapshotName] = []
        for old in items {
            let isFree = !isServed(old.reference.name) || now >= old.until
            if old.batch <= completed, isFree {
                free.append(old.reference.name)
            } else {
                kept.append(old)
            }
        }
        items = kept
        return free
    }

    /// When the next file is due for removal although a node is still fetching it.
    func deadline(upTo completed: UInt64) -> Instant {
        items.reduce(.never) { $1.batch <= completed ? min($0, $1.until) : $0 }
    }
}

/// A request for a snapshot of a group.
struct SnapshotWaiter {
    var token: RequestToken
    var deadline: Instant
    /// The snapshot that was started for the request.
    var name: SnapshotName?
}

/// A leader's offer of a snapshot that can be fetched from it.
struct SnapshotOffer {
    var reference: SnapshotReference
    var source: NodeID
}
