import RaftCore

/// The state that a group replicates. Only committed commands change it.
///
/// Every replica of a group has its own instance of the machine. Raft gives all replicas the same
/// commands in the same order, so they all reach the same state. A write is a `Command`: it goes
/// through the log, every replica applies it, and the proposer gets the `Reply`. A read is a
/// `Query`: one replica computes the `Answer` from its current state, and nothing is logged.
/// Snapshots let Kraft shorten the log, and bring a replica up to date that is too far behind.
///
/// Your implementation must keep these promises:
///
/// - `apply` is deterministic. It uses no clock but the group's, no random numbers and no unordered
///   iteration, and gives the same replies on every replica.
/// - `apply` never blocks, unless `appliesOffLoop` is true. Other groups share its thread.
///
/// In return, Kraft promises:
///
/// - Only one thread at a time uses a group's machine. Other threads may read copies of it.
/// - Commands arrive in log order, each exactly once in the lifetime of the machine.
/// - After a restart, the machine is rebuilt from its latest snapshot and the log, unless it is a
///   `DiskStateMachine`.
///
/// A machine that is `BinaryCodable` gets its snapshots and its digest by default, so it needs only
/// `apply` and `answer`. For keys that several groups share, start with `RecordStateMachine`.
///
/// ```swift
/// struct Counter: StateMachine, Codable, BinaryCodable {
///     var count = 0
///
///     mutating func apply(_ step: Int, at context: ApplyContext) -> Int {
///         count += step
///         return count
///     }
///
///     func answer(_ query: Void) -> Int { count }
/// }
/// ```
public protocol StateMachine: RequestTypes {
    // Repeated, so that the compiler infers them from the methods below.
    /// A request that changes the state. It is stored in the log.
    associatedtype Command
    /// The result of a command.
    associatedtype Reply
    /// A request that only reads the state.
    associatedtype Query
    /// The result of a query.
    associatedtype Answer
    /// The captured state that `snapshot()` returns, and that is then written piece by piece.
    associatedtype Snapshot: StateSnapshot

    /// Replicas whose machines have different names don't belong together: their nodes refuse
    /// requests with `conflict`. By default the name of the type. Keep the old name if you rename
    /// the type. Only the first 120 bytes count.
    static var typeName: String { get }

    /// The steps by which the machine's rules and records have changed, the oldest first. None by
    /// default.
    static var migrations: [Migration] { get }

    /// Executes one committed command.
    ///
    /// - Parameter command: The command, decoded from the log.
    /// - Parameter context: The command's index and time.
    /// - Returns: The reply for the proposer.
    mutating func apply(_ command: Command, at context: ApplyContext) -> Reply

    /// Whether commands may take longer than a fraction of a millisecond, or block. False by
    /// default.
    ///
    /// If true, all methods but the static ones run on a worker thread, one at a time, while other
    /// groups continue. A query waits behind the commands before it. While 4,096 entries wait to be
    /// applied, further commands fail with `overloaded`. Such a machine can't have a cache (see
    /// `CachingStateMachine`).
    static var appliesOffLoop: Bool { get }

    /// Whether `apply` can decode a command. The leader asks before it appends a command to the
    /// log, and refuses the command if the answer is false. The default tries to decode it.
    static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool

    /// Whether a command may make the state larger. True by default.
    ///
    /// Such commands are refused with `full` while a node that holds the group is at its memory
    /// limit. Return false for deletions, and for all that must go on so that the state can shrink.
    static func addsData(_ command: Command) -> Bool

    /// Like `addsData(_:)`, for the bytes of a command that `canDecode` accepts. The default
    /// decodes them.
    static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool

    /// Executes a batch of committed commands. Must append one reply for each, in order. At a
    /// command that can't be decoded, it must call `replies.stop()` and return.
    ///
    /// The default decodes each command and calls `apply(_:at:)`, after `advance(at:)` if the
    /// command comes at `nextDeadline` or later. For speed, implement this method instead and read
    /// the bytes in place. Then it must check the deadline itself.
    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer)

    /// When the state must next change without a command, for example because something expires.
    /// Nil, the default, costs nothing. Must depend on the state alone.
    var nextDeadline: GroupTime? { get }

    /// Does what is due at `context.time`. Called on all replicas at the same index, soon after
    /// `nextDeadline`, even if nobody writes. Reads that begin after the deadline wait for it.
    ///
    /// If much is due at once, do part of it and leave `nextDeadline` in the past. `advance` is
    /// then called again, and other groups aren't held up.
    mutating func advance(at context: ApplyContext)

    /// Answers a query from the current state. Runs on the node that was asked.
    func answer(_ query: Query) -> Answer

    /// Like `answer(_:)`, for answers that depend on the time, such as a remaining time to live.
    /// The default calls `answer(_:)`. `now` is this node's estimate of the group's clock. Don't
    /// use it to decide what has expired, or two successive reads may disagree. Only `apply` and
    /// `advance` decide that.
    func answer(_ query: Query, at now: GroupTime) -> Answer

    /// Whether a query may take longer than a fraction of a millisecond. False by default.
    ///
    /// A worker answers a slow query from a copy of the machine, taken at the query's read index,
    /// while commands and heartbeats continue. So the machine must be a value that is cheap to
    /// copy, and cheap to change while a copy exists: see `Records`. This method is never called
    /// for a class. If 256 slow queries are waiting already, the next fails with `overloaded`.
    static func isSlow(_ query: Query) -> Bool

    /// Returns the whole current state. This must be cheap, for example a copy-on-write copy,
    /// because the event loop waits for it. Another thread reads the result piece by piece while
    /// commands continue to be applied.
    func snapshot() -> Snapshot

    /// Replaces the state with one that `snapshot` returned on some replica. Doesn't run on the
    /// event loop's thread. Nobody else uses the machine until it returns.
    ///
    /// - Throws: `ByteReader.Malformed` for pieces that this machine's snapshots can't contain.
    mutating func restore(from pieces: inout SnapshotPieces) throws

    /// A 64-bit hash of the whole state. Must be equal on all replicas that have applied the same
    /// index, whatever their history. Use `StableHash`, never `Hasher`, which differs in each
    /// process.
    ///
    /// Running replicas compare their digests now and then, to detect divergence.
    func digest() -> UInt64

    /// Whether `digest` takes the same short time however large the state is. Then it is called on
    /// the event loop; otherwise on another thread, with a copy of the machine. The default is
    /// false.
    static var isDigestCheap: Bool { get }
}

extension StateMachine {
    public static var typeName: String { "\(Self.self)" }
    public static var isDigestCheap: Bool { false }
    @inlinable public static var appliesOffLoop: Bool { false }

    // Called for every proposal, so it has to be specialized where `Command` is known.
    @inlinable
    public static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(command)
        do { _ = try Command(from: &reader) } catch { return false }
        return reader.remaining == 0
    }

    public static func addsData(_ command: Command) -> Bool { true }

    public static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(command)
        return (try? Command(from: &reader)).map { addsData($0) } ?? true
    }

    public var nextDeadline: GroupTime? { nil }
    @inlinable public static func isSlow(_ query: Query) -> Bool { false }
    public mutating func advance(at context: ApplyContext) {}
    @inlinable public func answer(_ query: Query, at now: GroupTime) -> Answer { answer(query) }

    @inlinable
    public mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        apply(batch, replies: &replies) { _ in 1 }
    }

    /// - Parameter writeCount: How many writes a command counts as in its group's load.
    @inlinable @inline(__always)
    package mutating func apply(
        _ batch: CommittedBatch, replies: inout ReplyBuffer, writeCount: (Command) -> Int
    ) {
        for (context, bytes) in batch {
            var reader = ByteReader(bytes)
            guard let command = try? Command(from: &reader), reader.remaining == 0 else {
                return replies.stop()
            }
            if let deadline = nextDeadline, deadline <= context.time { advance(at: context) }
            replies.append(apply(command, at: context))
            replies.extraWriteCount += writeCount(command) - 1
        }
    }
}

/// Committed commands of one group in log order. Borrows the log's memory: don't let it escape.
public struct CommittedBatch: Sequence {
    // The engine is another module, and uses most of this for each entry. So it is inlined.
    @usableFromInline package var entries: UnsafeBufferPointer<Entry>
    /// Where to record the index of the command that is being executed.
    @usableFromInline package var progress: UnsafeMutablePointer<UInt64>?
    @usableFromInline var stage: MigrationStage
    @usableFromInline package var keepsNamedTimes: Bool
    /// How far the group's clock is ahead of the wall clocks. When that changes, the state machine
    /// gets a batch even if there is no command.
    @usableFromInline package var clockLeadMilliseconds: UInt64

    @usableFromInline
    package struct Entry {
        @usableFromInline package var index: LogIndex
        @usableFromInline var time: GroupTime
        @usableFromInline var origin: UInt64
        @usableFromInline package var bytes: UnsafeRawBufferPointer

        @inlinable package init(context: ApplyContext, bytes: UnsafeRawBufferPointer) {
            (index, time, origin) = (context.index, context.time, context.origin)
            self.bytes = bytes
        }

        @inlinable package var context: ApplyContext {
            var context = ApplyContext(index: index, time: time)
            context.origin = origin
            return context
        }
    }

    @inlinable package init(
        _ entries: UnsafeBufferPointer<Entry>, clockLeadMilliseconds: UInt64 = 0,
        keepsNamedTimes: Bool = false
    ) {
        (self.entries, stage) = (entries, MigrationStage())
        self.clockLeadMilliseconds = clockLeadMilliseconds
        self.keepsNamedTimes = keepsNamedTimes
    }

    /// The number of entries in the batch.
    @inlinable public var count: Int { entries.count }
    package func index(at position: Int) -> LogIndex { entries[position].context.index }
    package func upTo(_ end: Int) -> CommittedBatch {
        CommittedBatch(
            UnsafeBufferPointer(rebasing: entries[..<end]),
            clockLeadMilliseconds: clockLeadMilliseconds, keepsNamedTimes: keepsNamedTimes)
    }
    package func from(_ start: Int) -> CommittedBatch { part(start..<count) }
    func only(_ index: Int) -> CommittedBatch { part(index..<(index + 1)) }
    func part(_ range: Range<Int>) -> CommittedBatch {
        var batch = CommittedBatch(UnsafeBufferPointer(rebasing: entries[range]))
        (batch.progress, batch.stage) = (progress, stage)
        batch.clockLeadMilliseconds = clockLeadMilliseconds
        batch.keepsNamedTimes = keepsNamedTimes
        return batch
    }
    func at(_ stage: MigrationStage) -> CommittedBatch {
        var batch: CommittedBatch = self
        batch.stage = stage
        return batch
    }
    @inlinable
    package func byteCount(upTo end: Int) -> Int {
        entries.prefix(end).reduce(0) { $0 + $1.bytes.count }
    }

    public struct Iterator: IteratorProtocol {
        @usableFromInline var entries: UnsafeBufferPointer<Entry>
        @usableFromInline var progress: UnsafeMutablePointer<UInt64>?
        @usableFromInline var stage: MigrationStage
        @usableFromInline var keepsNamedTimes: Bool
        @usableFromInline var position: Int
        @usableFromInline var clockLeadMilliseconds: UInt64

        @inlinable
        init(_ batch: CommittedBatch) {
            (entries, progress, stage, position) = (batch.entries, batch.progress, batch.stage, 0)
            clockLeadMilliseconds = batch.clockLeadMilliseconds
            keepsNamedTimes = batch.keepsNamedTimes
            Draws.restart()
        }

        @inlinable
        public mutating func next() -> (context: ApplyContext, command: UnsafeRawBufferPointer)? {
            guard position < entries.count else { return nil }
            defer { position += 1 }
            let entry: Entry = entries[position]
            progress?.pointee = entry.index.rawValue
            var context: ApplyContext = entry.context.at(stage)
            context.clockLeadMilliseconds = clockLeadMilliseconds
            context.keepsNamedTimes = keepsNamedTimes
            return (context, entry.bytes)
        }
    }

    @inlinable public func makeIterator() -> Iterator { Iterator(self) }
}

/// Collects a state machine's replies, one per command, in order. All replies share one allocation.
public struct ReplyBuffer {
    @usableFromInline package var writer: ByteWriter
    /// Where each reply ends in `writer`.
    @usableFromInline var ends: [Int]
    /// Set by `stop`.
    @usableFromInline package var isStopped: Bool
    /// Whether each reply is a refusal. The array ends at the last refusal: `refusals.count <=
    /// ends.count`.
    @usableFromInline var refusals: [Bool]
    /// How many more writes than commands were applied. A batch has several, and a commit none.
    @usableFromInline package var extraWriteCount: Int

    /// Creates a buffer without replies.
    @inlinable public init() {
        (writer, ends, isStopped, refusals) = (ByteWriter(), [], false, [])
        extraWriteCount = 0
    }

    /// The number of replies so far.
    @inlinable public var count: Int { ends.count }

    /// Adds the reply to the next command of the batch.
    @inlinable
    public mutating func append(_ reply: some BinaryCodable) {
        reply.encode(into: &writer)
        ends.append(writer.count)
    }

    /// Adds a reply that `body` writes. If it returns false, it must have written nothing, and
    /// there is no reply.
    @inlinable
    package mutating func append(_ body: (inout ByteWriter) -> Bool) -> Bool {
        guard body(&writer) else { return false }
        ends.append(writer.count)
        return true
    }

    mutating func append(raw reply: [UInt8]) {
        writer.write(raw: reply)
        ends.append(writer.count)
    }

    /// An empty reply.
    @inlinable public mutating func appendEmpty() { ends.append(writer.count) }

    /// Refuses the command instead of replying to it. The command has no effect, and its proposer
    /// gets `badRequest`.
    @usableFromInline
    package mutating func refuse() {
        refusals += repeatElement(false, count: count - refusals.count)
        refusals.append(true)
        appendEmpty()
    }

    /// Like `refuse()`, with a reason for the proposer's error, which is stored instead of a reply.
    package mutating func refuse(_ refusal: CommandRefusal) {
        writer.write(raw: (refusal.bytes.isEmpty ? .unexplained : refusal).bytes)
        refuse()
    }

    @usableFromInline
    mutating func refuse(thrown error: any Error) { refuse(CommandRefusal(thrown: error)) }

    /// Replies that the command had no effect because of a transaction's lock. The caller retries.
    package mutating func appendLocked() {
        TransactionMark.write(to: &writer)
        appendEmpty()
    }

    /// Takes the last reply back, because its command was undone.
    mutating func removeLast() {
        writer.removeLast(reply(count - 1).count)
        ends.removeLast()
        if refusals.count > count { refusals.removeLast() }
    }

    @inlinable
    package func isRefusal(_ position: Int) -> Bool {
        position < refusals.count && refusals[position]
    }

    /// Reports that the next command can't be decoded, because a newer version of the program has
    /// proposed it. Apply nothing after it. The replica waits until a newer version runs here.
    public mutating func stop() { isStopped = true }

    /// Empties the buffer but keeps its memory.
    @inlinable
    package mutating func removeAll() {
        writer.removeAll()
        ends.removeAll(keepingCapacity: true)
        isStopped = false
        if !refusals.isEmpty { refusals = [] }
        extraWriteCount = 0
    }

    /// The range in `writer` of the reply with this index.
    @inlinable
    package func reply(_ position: Int) -> Range<Int> {
        (position == 0 ? 0 : ends[position - 1])..<ends[position]
    }
}
