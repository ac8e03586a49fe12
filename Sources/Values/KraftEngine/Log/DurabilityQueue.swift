import DequeModule
import KraftRouting
import RaftCore

/// Everything that must wait until a batch of the node's write-ahead log is durable.
///
/// Raft may send a vote or an acknowledgement only after the facts behind it are on disk. Each item
/// here names the sequence number of the batch that holds those facts. A group is identified by its
/// slot in the engine's table and by a serial number, because slots are reused.
///
/// After each write, `Engine.logWritten` removes the items that may proceed, in the order of the
/// methods here. Messages come first: an acknowledgement must not overtake an earlier rejection, or
/// the rejection would seem to take it back.
struct DurabilityQueue {
    /// A message that states durable facts: see `Message.mustWaitForDurability`.
    struct DeferredMessage {
        var batch: UInt64
        var slot: GroupSlot
        var serial: UInt64
        var to: Replica
        var message: Message
    }

    /// A record in a batch. When the batch is durable, so are the group's entries up to `last`.
    struct EntriesMark {
        var batch: UInt64
        var slot: GroupSlot
        var serial: UInt64
        var last: LogIndex
    }

    /// The answer to a request for a snapshot. It waits for the checkpoint that names the snapshot.
    struct SnapshotAnswer {
        var batch: UInt64
        var waiter: SnapshotWaiter
        var reference: SnapshotReference
    }

    /// Queues that were longer than this release their memory, for example after thousands of
    /// elections.
    private static let usualCount = 1_024

    private var messages = Deque<DeferredMessage>()
    /// How many messages the current release still has to look at.
    private var messagesDue = 0
    private var longest = 0
    private var marks = Deque<EntriesMark>()
    private var tokens = Deque<(batch: UInt64, token: RequestToken)>()
    private var joins: [(batch: UInt64, handshake: Handshake)] = []
    private var snapshots: [SnapshotAnswer] = []

    // MARK: Waiting

    mutating func wait(_ message: DeferredMessage) { messages.append(message) }

    mutating func wait(_ mark: EntriesMark) { marks.append(mark) }

    /// Queues a local request, which completes when the batch is durable.
    mutating func wait(_ token: RequestToken, for batch: UInt64) { tokens.append((batch, token)) }

    mutating func wait(_ answer: SnapshotAnswer) { snapshots.append(answer) }

    /// A node that asked to join is answered when the batch is durable. If too many are waiting,
    /// removes and returns the oldest handshake.
    mutating func wait(
        _ handshake: Handshake, for batch: UInt64, limit: Int
    ) -> Handshake? {
        joins.append((batch, handshake))
        return joins.count > limit ? joins.removeFirst().handshake : nil
    }

    mutating func forgetJoin(on connection: ConnectionID) {
        joins.removeAll { $0.handshake.connection == connection }
    }

    // MARK: Releasing

    /// Call this when a write has ended. Messages that are queued later wait for the next write.
    mutating func beginRelease() {
        messagesDue = messages.count
        longest = messagesDue
    }

    /// The next message whose batch is durable. Skips the messages that must wait longer.
    mutating func nextMessage(upTo completed: UInt64) -> DeferredMessage? {
        while messagesDue > 0, let message = messages.popFirst() {
            messagesDue -= 1
            if message.batch <= completed { return message }
            messages.append(message)
        }
        if longest > DurabilityQueue.usualCount, messages.isEmpty { messages = Deque() }
        longest = 0
        return nil
    }

    mutating func nextMark(upTo completed: UInt64) -> EntriesMark? {
        guard let mark = marks.first, mark.batch <= completed else { return nil }
        return marks.removeFirst()
    }

    mutating func nextToken(upTo completed: UInt64) -> RequestToken? {
        guard let first = tokens.first, first.batch <= completed else { return nil }
        return tokens.removeFirst().token
    }

    mutating func nextJoin(upTo completed: UInt64) -> Handshake? {
        guard let first = joins.first, first.batch <= completed else { return nil }
        return joins.removeFirst().handshake
    }

    mutating func takeSnapshotAnswers(upTo completed: UInt64) -> [SnapshotAnswer] {
        guard !snapshots.isEmpty else { return [] }
        let ready = snapshots.filter { $0.batch <= completed }
        snapshots.removeAll { $0.batch <= completed }
        return ready
    }

    var waitingSnapshotAnswers: Int { snapshots.count }

    // MARK: Giving up

    /// Call this when the group's entries from `first` on were overwritten. Old entries that are
    /// still on their way to the disk must not count as durable when they arrive, even if later
    /// entries have the same index and term.
    mutating func forgetEntries(of slot: GroupSlot, _ serial: UInt64, from first: LogIndex) {
        for index in marks.indices
        where marks[index].slot == slot && marks[index].serial == serial
            && marks[index].last >= first
        {
            marks[index].last = first.previous
        }
    }

    /// The group's log starts over, so none of its entries counts.
    mutating func forgetEntries(of slot: GroupSlot, _ serial: UInt64) {
        marks.removeAll { $0.slot == slot && $0.serial == serial }
    }

    mutating func takeSnapshotAnswers(of group: GroupID) -> [SnapshotAnswer] {
        guard !snapshots.isEmpty else { return [] }
        let taken = snapshots.filter { $0.reference.name.group == group }
        snapshots.removeAll { $0.reference.name.group == group }
        return taken
    }

    /// Nothing will become durable any more. Returns the requests that were waiting.
    mutating func removeAll() -> [RequestToken] {
        defer { self = DurabilityQueue() }
        return tokens.map(\.token)
    }
}

/// Append messages that this follower dropped because its log's queue had no room, at most one per
/// group. Their leaders are told when there is room again.
struct DeclinedAppends {
    struct Item {
        var slot: GroupSlot
        var serial: UInt64
        var from: Replica
        var append: Message.Append
    }

    private var items: [Item] = []

    var isEmpty: Bool { items.isEmpty }

    /// Notes the first append that a group declines, and the first of each later term.
    mutating func add(_ item: Item) {
        if let known = items.firstIndex(where: { $0.serial == item.serial }) {
            guard items[known].append.term < item.append.term else { return }
            items.remove(at: known)
        }
        items.append(item)
    }

    mutating func takeAll() -> [Item] {
        let all = items
        items.removeAll(keepingCapacity: true)
        return all
    }
}
