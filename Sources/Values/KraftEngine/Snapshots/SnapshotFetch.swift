import DequeModule
import KraftRouting
import RaftCore

/// The progress of pulling one snapshot from another node: what was requested, received and
/// written.
///
/// `Engine+Fetch` sends the requests that `nextRequest` returns. It verifies each arriving part
/// with `check`, queues it with `take`, and has the driver write the parts to a file one at a time.
/// Only a few parts are in flight, so a slow disk slows the transfer and doesn't fill the memory.
struct SnapshotFetch {
    /// How many parts may be requested or waiting for the disk.
    private static let partsInFlight: UInt64 = 2
    /// A part that hasn't arrived after this long is requested again. After `timeout`, the fetch
    /// ends.
    static let partTimeout = Nanoseconds.seconds(2)
    private static let timeout = Nanoseconds.seconds(15)
    /// How long to wait for a new connection before looking again.
    private static let reconnectPause = Nanoseconds.milliseconds(50)

    /// The group's slot in the engine's table. Slots are reused, so `serial` identifies the group.
    let slot: GroupSlot
    let serial: UInt64
    let reference: SnapshotReference
    private let partSizeBytes: UInt64
    /// The node that the snapshot is fetched from.
    private(set) var source: NodeID
    /// The fetch ends as soon as the current write does.
    private(set) var isAbandoned = false
    /// The write that is in progress.
    private(set) var writing: SnapshotWrite.ID?
    private(set) var nextCheck: Instant

    private var stream: SnapshotStream
    /// How far the data has been requested, received and checked, and written to the file.
    private var requested: UInt64 = 0
    private var received: UInt64 = 0
    private var written: UInt64 = 0
    /// Parts received but not yet written. The first one may be in the process of being written.
    private var parts = Deque<[UInt8]>()
    private var state: EngineState?
    private var lastProgress: Instant
    /// The source was busy, so don't ask again before this time.
    private var nextTry: Instant = .zero

    init(slot: GroupSlot, serial: UInt64, _ offer: SnapshotOffer, partSizeBytes: Int, now: Instant)
    {
        self.slot = slot
        self.serial = serial
        reference = offer.reference
        source = offer.source
        self.partSizeBytes = UInt64(partSizeBytes)
        stream = SnapshotStream(reference.name, engineStateLimit: reference.byteCount)
        lastProgress = now
        nextCheck = now + SnapshotFetch.partTimeout
    }

    private func partSize(at offset: UInt64) -> UInt64 {
        min(partSizeBytes, reference.byteCount - offset)
    }

    // MARK: Requesting

    func mayRequest(now: Instant) -> Bool { !isAbandoned && now >= nextTry }

    /// The next part to request; nil if enough is in flight.
    mutating func nextRequest() -> (offset: UInt64, count: UInt64)? {
        guard requested < reference.byteCount,
            requested - written < SnapshotFetch.partsInFlight * partSizeBytes
        else { return nil }
        let offset = requested
        requested += partSize(at: offset)
        return (offset, requested - offset)
    }

    /// Continues with the same snapshot from another node.
    mutating func resume(from node: NodeID) {
        source = node
        requested = received
    }

    /// The connection is lost, so unanswered requests must be repeated. Returns whether there were
    /// any.
    mutating func disconnected(now: Instant) -> Bool {
        defer { requested = received }
        nextCheck = now + SnapshotFetch.reconnectPause
        return requested > received
    }

    /// Waits for `pause`, because the source is serving too many other nodes.
    mutating func postpone(_ pause: Nanoseconds, now: Instant) {
        requested = received
        nextTry = now + pause
        nextCheck = nextTry
        lastProgress = now
    }

    // MARK: Receiving

    /// Whether this is the next part. Other parts were requested twice, or by an earlier fetch.
    func expects(_ offset: UInt64, count: Int) -> Bool {
        offset == received && offset < requested && UInt64(count) == partSize(at: offset)
    }

    /// Checks the next part. Returns the engine's own state if the snapshot is complete with it.
    mutating func check(
        _ bytes: UnsafeRawBufferPointer
    ) throws(SnapshotDecoder.Damage) -> [UInt8]? {
        try stream.receive(bytes)
        let end = received + UInt64(bytes.count)
        guard end == reference.byteCount else { return nil }
        guard stream.isWhole else {
            throw SnapshotDecoder.Damage(offset: end, reason: "it ends too early")
        }
        return stream.engineState
    }

    /// Keeps the decoded engine state until the file is complete.
    mutating func note(_ state: EngineState) { self.state = state }

    /// Queues a part for writing. The part must have passed `check`.
    mutating func take(_ bytes: UnsafeRawBufferPointer, now: Instant) {
        received += UInt64(bytes.count)
        parts.append(Array(bytes))
        lastProgress = now
    }

    // MARK: Writing

    /// Whether a part has arrived that can be written now.
    var hasWrite: Bool { writing == nil && !parts.isEmpty }

    mutating func beginWrite(_ id: SnapshotWrite.ID) -> SnapshotWrite {
        guard writing == nil, let bytes = parts.first else {
            preconditionFailure("there must be exactly one write per snapshot")
        }
        writing = id
        return SnapshotWrite(
            id: id, name: reference.name, offset: Int(written), bytes: bytes,
            isLast: written + UInt64(bytes.count) == reference.byteCount)
    }

    /// The write has ended, successfully or not.
    mutating func writeEnded() { writing = nil }

    /// The first part is in the file. Returns the engine's own state if that was the last part.
    mutating func wrote(now: Instant) -> EngineState? {
        let part = parts.popFirst()
        written += UInt64(part?.count ?? 0)
        lastProgress = now
        return written == reference.byteCount ? state : nil
    }

    // MARK: Ending

    mutating func abandon() {
        isAbandoned = true
        parts.removeAll()
    }

    func isTimedOut(now: Instant) -> Bool { now >= lastProgress + SnapshotFetch.timeout }

    /// Called at `nextCheck`. Requests again whatever is overdue.
    mutating func retryOverdue(now: Instant) {
        nextCheck = now + SnapshotFetch.partTimeout
        if now >= lastProgress + SnapshotFetch.partTimeout, writing == nil { requested = received }
    }
}

/// The snapshots that this node is fetching, and the groups that wait to fetch one.
struct SnapshotFetches: ~Copyable {
    /// How many fetches may exceed the limit for groups in which this node votes. Such a group may
    /// need the replica for its quorum, so it shouldn't wait behind replicas that are only moving
    /// here.
    private static let voterLimit = 2

    private var waiting = GroupQueue()
    private var waitingVoters = GroupQueue()
    private var running: [SnapshotFetch] = []

    init() {}

    var indices: Range<Int> { running.indices }
    subscript(number: Int) -> SnapshotFetch {
        _read { yield running[number] }
        _modify { yield &running[number] }
    }

    /// - `isVoter`: whether this node votes in the group.
    mutating func add(_ slot: GroupSlot, isVoter: Bool) {
        guard !waiting.contains(slot), !waitingVoters.contains(slot) else { return }
        if isVoter { waitingVoters.add(slot) } else { waiting.add(slot) }
    }

    mutating func remove(slot: GroupSlot) {
        waiting.remove(slot)
        waitingVoters.remove(slot)
    }

    /// The next group, unless too many fetches are running.
    mutating func next(limit: Int) -> GroupSlot? {
        if running.count < limit + SnapshotFetches.voterLimit, let slot = waitingVoters.next() {
            return slot
        }
        return running.count < limit ? waiting.next() : nil
    }

    /// Returns the fetch's number.
    mutating func begin(_ fetch: SnapshotFetch) -> Int {
        running.append(fetch)
        return running.count - 1
    }

    mutating func remove(_ number: Int) -> SnapshotFetch { running.remove(at: number) }

    func number(writing id: SnapshotWrite.ID) -> Int? {
        running.firstIndex { $0.writing == id }
    }

    func number(of slot: GroupSlot, _ serial: UInt64) -> Int? {
        running.firstIndex { $0.slot == slot && $0.serial == serial && !$0.isAbandoned }
    }

    func number(of name: SnapshotName, from node: NodeID) -> Int? {
        running.firstIndex {
            $0.reference.name == name && $0.source == node && !$0.isAbandoned
        }
    }

    /// Whether a file of this name is being written, or will be removed.
    func uses(_ name: SnapshotName) -> Bool { running.contains { $0.reference.name == name } }

    func isFetching(from node: NodeID) -> Bool { running.contains { $0.source == node } }

    var deadline: Instant {
        running.reduce(.never) { $1.isAbandoned ? $0 : min($0, $1.nextCheck) }
    }
}
