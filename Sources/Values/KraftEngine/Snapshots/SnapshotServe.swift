import DequeModule
import KraftRouting
import RaftCore

/// One transfer of a snapshot from this node to another, which requests it part by part.
///
/// The transfer queues the requests, and has at most one part being read from the file.
/// `Engine+Serve` passes the reads to the driver and sends the parts.
struct SnapshotServe {
    struct Part {
        var offset: UInt64
        var count: Int
    }

    /// How many unanswered requests for parts of one snapshot a node may have.
    private static let requestLimit = 4
    /// A transfer ends if the node requests nothing for this long.
    private static let timeout = Nanoseconds.seconds(10)

    let node: NodeID
    let reference: SnapshotReference
    /// The transfer only moves a replica of a healthy group, so a separate rate limit applies.
    var isMigration: Bool
    /// Up to where the snapshot was read for the node.
    private var sentBytes: UInt64 = 0
    private var requests = Deque<Part>()
    /// The part that is being read.
    private(set) var reading: (id: SnapshotRead.ID, part: Part)?
    /// The id of this transfer's latest read. Ids rise across all transfers, so they show which
    /// transfer has waited longest.
    private(set) var lastRead: SnapshotRead.ID = 0
    private var lastRequest: Instant

    init(node: NodeID, _ reference: SnapshotReference, isMigration: Bool, now: Instant) {
        self.node = node
        self.reference = reference
        self.isMigration = isMigration
        lastRequest = now
    }

    /// Records a request. Returns false if there are too many.
    mutating func request(_ part: Part, now: Instant) -> Bool {
        guard requests.count < SnapshotServe.requestLimit else { return false }
        lastRequest = now
        requests.append(part)
        return true
    }

    var hasRequests: Bool { !requests.isEmpty }
    var wantsRead: Bool { reading == nil && hasRequests }

    mutating func beginRead(_ id: SnapshotRead.ID) -> SnapshotRead {
        guard reading == nil, let part = requests.popFirst() else {
            preconditionFailure("reads a part that wasn't requested")
        }
        reading = (id, part)
        lastRead = id
        return SnapshotRead(
            id: id, name: reference.name, offset: Int(part.offset), count: part.count)
    }

    /// Returns whether that was the last part and no further one was requested.
    mutating func readEnded() -> Bool {
        guard let part = reading?.part else { preconditionFailure("no read is in progress") }
        reading = nil
        sentBytes = part.offset + UInt64(part.count)
        return part.offset + UInt64(part.count) == reference.byteCount && !hasRequests
    }

    /// The parts will be requested again on the next connection.
    mutating func disconnected() { requests.removeAll() }

    var progress: MovedBytes { MovedBytes(sentBytes, of: reference.byteCount) }

    var timeoutAt: Instant { reading == nil ? lastRequest + SnapshotServe.timeout : .never }
}

/// The snapshots that this node is sending, at a limited rate.
struct SnapshotServes {
    private static let completedLimit = 64

    private var running: [SnapshotServe] = []
    /// The last transfers that were completed. Their nodes may still be restoring the state.
    private var completed: [SnapshotServe] = []
    /// The earliest time for the next read. This spreads the allowed bytes over each second.
    private var nextRead: Instant = .zero
    /// The same for migrations alone.
    private var nextMigration: Instant = .zero
    private var migrationBytesPerSecond = EngineConfiguration.Snapshots().migrationBytesPerSecond

    var indices: Range<Int> { running.indices }
    subscript(number: Int) -> SnapshotServe {
        _read { yield running[number] }
        _modify { yield &running[number] }
    }

    /// The numbers (indexes) of the transfers, starting with the one that has waited longest for a
    /// read. With a fixed order, the first transfer could use up the whole rate.
    var inTurn: [Int] {
        guard running.count > 1 else { return running.isEmpty ? [] : [0] }
        return running.indices.sorted { (running[$0].lastRead, $0) < (running[$1].lastRead, $1) }
    }

    /// The number of the transfer to this node; starts one if there is none. Nil if there are too
    /// many. Migrations may take long, so they don't count against the limit for other transfers.
    mutating func number(
        of reference: SnapshotReference, to node: NodeID, isMigration: Bool, limit: Int,
        now: Instant
    ) -> Int? {
        if let known = running.firstIndex(where: { $0.node == node && $0.reference == reference }) {
            // A group may have lost a replica since then.
            running[known].isMigration = isMigration
            return known
        }
        guard running.count(where: { isMigration || !$0.isMigration }) < limit else { return nil }
        running.append(
            SnapshotServe(node: node, reference, isMigration: isMigration, now: now))
        return running.count - 1
    }

    func number(reading id: SnapshotRead.ID) -> Int? {
        running.firstIndex { $0.reading?.id == id }
    }

    func isServing(_ name: SnapshotName) -> Bool { running.contains { $0.reference.name == name } }
    func isServing(_ node: NodeID) -> Bool { running.contains { $0.node == node } }

    /// The oldest of a group's snapshots that is being sent.
    func oldest(of group: GroupID) -> LogIndex? {
        running.lazy.map(\.reference.name).filter { $0.group == group }.map(\.position.index).min()
    }

    /// How much of a group's snapshot a node was sent; nil if that isn't known any more.
    func progress(of group: GroupID, to node: NodeID) -> MovedBytes? {
        func isMeant(_ serve: SnapshotServe) -> Bool {
            serve.node == node && serve.reference.name.group == group
        }
        return (running.last(where: isMeant) ?? completed.last(where: isMeant))?.progress
    }

    /// Whether a node is fetching a snapshot of the group, or has only just done so.
    func isServing(_ node: NodeID, in group: GroupID, now: Instant) -> Bool {
        (running + completed).contains {
            $0.node == node && $0.reference.name.group == group && now < $0.timeoutAt
        }
    }

    /// When the next part may be read for a transfer.
    func nextRead(for number: Int) -> Instant {
        running[number].isMigration ? max(nextRead, nextMigration) : nextRead
    }

    /// Charges a read of this many bytes to the rate limits.
    mutating func spend(_ byteCount: Int, for number: Int, perSecond: Int, now: Instant) {
        func span(_ perSecond: Int) -> Nanoseconds {
            Nanoseconds(UInt64(byteCount) * 1_000_000_000 / UInt64(perSecond))
        }
        nextRead = max(now, nextRead) + span(perSecond)
        guard running[number].isMigration else { return }
        nextMigration = max(now, nextMigration) + span(migrationBytesPerSecond)
    }

    mutating func limitMigrations(bytesPerSecond: Int) {
        migrationBytesPerSecond = bytesPerSecond
        nextMigration = .zero
    }

    /// The last part was sent.
    mutating func complete(_ number: Int) {
        if completed.count == SnapshotServes.completedLimit { completed.removeFirst() }
        completed.append(running.remove(at: number))
    }

    mutating func remove(_ number: Int) -> SnapshotServe { running.remove(at: number) }

    /// Ends the transfer of a snapshot to a node, or of all (nil). False if there is none.
    mutating func remove(_ name: SnapshotName?, to node: NodeID) -> Bool {
        let count = running.count
        running.removeAll { $0.node == node && (name == nil || $0.reference.name == name) }
        return running.count < count
    }

    /// Ends the transfers of a group's snapshots. Those with a read in progress end later.
    mutating func removeAll(of group: GroupID) {
        running.removeAll { $0.reference.name.group == group && $0.reading == nil }
    }

    /// Ends the transfers in which nothing was requested for too long. Returns whether there were
    /// any.
    mutating func expire(now: Instant) -> Bool {
        let count = running.count
        running.removeAll { now >= $0.timeoutAt }
        return running.count < count
    }
}
