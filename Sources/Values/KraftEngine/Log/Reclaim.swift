import RaftCore

/// The state machine for freeing the oldest segment file (the *victim*) of the write-ahead log that
/// all groups share. It tracks the progress and limits how much is rewritten.
///
/// `Engine+Reclaim` drives it over several turns. The engine checks all groups (`looking`) and
/// copies the entries that they still need from the victim to the end of the log (`moving`). A
/// group that needs too much of the victim takes a snapshot instead (`waiting`). Finally a record
/// says that the log begins after the victim (`ending`).
struct Reclaim {
    enum Stage: Hashable {
        /// There is nothing to free.
        case idle
        /// Checking the groups, from this slot on.
        case looking(Int)
        /// Rewriting the entries in `runs`, then checking the groups from this slot on.
        case moving(then: Int)
        /// Groups that hold too much in the segment must take a snapshot first.
        case waiting
        /// Rewriting the tombstones from this number on. The node's lists begin in this segment.
        case listing(from: Int, segment: UInt64)
        /// The segment can be freed once this batch is durable.
        case ending(UInt64)
    }

    /// A record of consecutive entries to rewrite. `serial` tells whether the slot still holds the
    /// same group.
    struct Run {
        var position: LogPosition
        var slot: GroupSlot
        var serial: UInt64
        var first: LogIndex
    }

    /// The current state of the log.
    struct LogLoad {
        var usedSegments: Int
        /// Since the node started.
        var appendedBytes: UInt64
        /// The room in prepared segments.
        var roomBytes: Int
        /// There may be no space for more segments.
        var isTight: Bool
    }

    /// How many groups are checked per turn.
    static let groupsPerTurn = 4_096
    /// The approximate size of the records of a group without entries.
    static let checkpointBytes = 256
    /// How many tombstones are rewritten per turn.
    static let tombstonesPerTurn: Int = 1_024
    private static let bytesPerTurn = 256 << 10
    private static let runLimit = 4_096

    let budgetSegments: Int
    /// With more segments than this, everything is rewritten at any cost.
    private let urgentSegments: Int
    /// The most that is rewritten for one group and segment. A group with more takes a snapshot.
    let groupLimit: Int
    /// How much of one segment may be rewritten, for all groups together.
    private let segmentLimit: Int
    /// How much may be rewritten before rewrites are capped: see `isUrgent(in:)`.
    private let freeBytes: UInt64
    /// Log bytes written by reclaiming since the node started.
    private var movedBytes: UInt64 = 0

    private(set) var stage = Stage.idle
    /// The segment to be freed.
    private(set) var victim: UInt64
    /// In log order.
    private var runs: [Run] = []
    private var movedRuns = 0
    /// How many more bytes of this segment may be rewritten.
    private var allowance = 0
    /// Some group needs the segment until it takes a snapshot.
    private var isHeld = false
    /// Everything is rewritten, regardless of the group it belongs to.
    private var isUrgent = false
    /// A group has released something since the groups were last checked.
    private var isRescanWorthwhile = false
    /// All records about the node itself are in this segment or later ones.
    private var listsSegment: UInt64
    /// The segments that the log had at the last check for a segment to free early.
    var checkedSegments: (first: UInt64, count: Int) = (0, 0)
    /// Another turn is needed, and nothing else will trigger it.
    private(set) var wantsTurn = false

    init(firstSegment: UInt64, limits: EngineConfiguration.LogLimits) {
        budgetSegments = limits.budgetSegments
        urgentSegments = limits.budgetSegments + limits.budgetSegments / 2
        groupLimit = max(16 << 10, limits.segmentSizeBytes / 256)
        segmentLimit = limits.segmentSizeBytes / 4
        freeBytes = UInt64(limits.budgetSegments * limits.segmentSizeBytes)
        victim = firstSegment
        listsSegment = firstSegment
    }

    var isIdle: Bool { stage == .idle }

    // MARK: Turns

    mutating func beginTurn() { wantsTurn = false }
    mutating func requestTurn() { wantsTurn = true }
    /// How much may be rewritten in one turn.
    var turnBytes: Int { isUrgent ? 4 * Reclaim.bytesPerTurn : Reclaim.bytesPerTurn }
    mutating func wrote(_ byteCount: UInt64) { movedBytes += byteCount }

    /// A group needs less of the log than before.
    mutating func groupReleased() { isRescanWorthwhile = true }

    // MARK: Looking

    mutating func begin(_ segment: UInt64, _ load: LogLoad) {
        victim = segment
        allowance = segmentLimit
        restart(load)
    }

    /// Checks all groups again, from the first one on.
    mutating func restart(_ load: LogLoad) {
        stage = .looking(0)
        isHeld = false
        isRescanWorthwhile = false
        isUrgent = isUrgent(in: load)
        // The other half is for the records of groups that take a snapshot instead.
        if load.isTight { allowance = min(allowance, load.roomBytes / 2) }
    }

    /// Whether the log is so long that all entries are rewritten, ignoring the limits for a group
    /// and a segment. Rewriting frees little if most of the log is still needed, and would never
    /// end if all of it is. So rewrites are capped at four times the other appends, plus
    /// `freeBytes`. A disk that is short of space has no room for urgent rewrites.
    private func isUrgent(in load: LogLoad) -> Bool {
        guard !load.isTight else { return false }
        let fresh = load.appendedBytes - movedBytes
        return load.usedSegments >= urgentSegments && movedBytes < 4 * fresh + freeBytes
    }

    /// Whether to check the groups again while waiting: a group has released something, or freeing
    /// has become urgent.
    func isLookDue(_ load: LogLoad) -> Bool {
        isRescanWorthwhile || isUrgent(in: load) && !isUrgent
    }

    /// Continues with this slot in the next turn.
    mutating func pause(at start: Int) {
        stage = .looking(start)
        wantsTurn = true
    }

    /// Whether entries that are kept only for slow followers are too large to be rewritten.
    func isTailTooLarge(_ byteCount: Int) -> Bool {
        byteCount > groupLimit || byteCount > allowance && !isUrgent
    }

    /// Whether a group holds so much in the segment that it should take a snapshot.
    func wantsSnapshot(_ byteCount: Int) -> Bool {
        byteCount > groupLimit || byteCount > allowance
    }

    /// Whether a group's entries are rewritten. If not, the segment is held until the group has
    /// taken a snapshot. Urgent rewrites don't wait for that snapshot. The group must still take
    /// it, or the same entries would be rewritten forever.
    mutating func admit(_ byteCount: Int) -> Bool {
        guard !wantsSnapshot(byteCount) || isUrgent else {
            isHeld = true
            return false
        }
        allowance -= byteCount
        return true
    }

    // MARK: Moving

    mutating func add(_ run: Run) { runs.append(run) }
    var hasRuns: Bool { !runs.isEmpty }
    var isFull: Bool { runs.count >= Reclaim.runLimit }

    /// Rewrites the runs found so far, then continues checking from this slot on.
    mutating func move(then start: Int) {
        runs.sort { $0.position < $1.position }
        stage = .moving(then: start)
    }

    /// The disk has become tight, so there is no longer room for urgent rewrites.
    func mustStopMoving(_ load: LogLoad) -> Bool { load.isTight && isUrgent }

    mutating func stopMoving(_ load: LogLoad) {
        runs.removeAll()
        movedRuns = 0
        // Urgent rewrites may have used more than is allowed now.
        allowance = segmentLimit
        restart(load)
    }

    var nextRun: Run? { movedRuns < runs.count ? runs[movedRuns] : nil }
    mutating func runMoved() { movedRuns += 1 }

    mutating func resumeLooking(from start: Int) {
        runs.removeAll(keepingCapacity: true)
        movedRuns = 0
        stage = .looking(start)
    }

    // MARK: Ending

    /// All groups were checked. Returns whether none of them holds the segment.
    mutating func finishLooking() -> Bool {
        if isHeld { stage = .waiting }
        return !isHeld
    }

    /// Whether the segment holds the only records about the node itself.
    var holdsLists: Bool { listsSegment <= victim }

    /// Continues with this tombstone in the next turn.
    mutating func pauseListing(at number: Int, segment: UInt64) {
        stage = .listing(from: number, segment: segment)
        wantsTurn = true
    }

    mutating func listsMoved(to segment: UInt64) { listsSegment = segment }

    /// Waits for `batch`, which holds the record that the log begins after the victim.
    mutating func end(after batch: UInt64) { stage = .ending(batch) }
    mutating func released() { stage = .idle }
}
