import RaftCore

/// What a state machine may know about the entry that it is applying. It is the same on all
/// replicas, so `apply` can use it and stay deterministic.
public struct ApplyContext: Hashable, Sendable {
    /// The entry's index in the group's log. It increases from command to command, with gaps. Only
    /// the commands of one transaction share an index. An offset is added after the group has
    /// received keys from another group, and after a restore or a recovery. For an id, call ``makeID()``.
    public var index: LogIndex
    /// The reading of the group's clock. Never less than for an earlier entry.
    public var time: GroupTime
    @usableFromInline var stage: MigrationStage
    /// Whether named times follow the wall clocks. Set only for the
    /// commands of a `CommittedBatch`.
    @usableFromInline package var keepsNamedTimes: Bool
    /// How far `time` is ahead of the wall clocks. Set only for a `CommittedBatch` and its advance.
    @usableFromInline package var clockLeadMilliseconds: UInt64
    /// A hash of the group's name, so that no two groups make the same id.
    @usableFromInline package var origin: UInt64
    /// See `beginning(run:)`.
    @usableFromInline package var run: UInt64

    /// The time by the clients' clocks. Unlike `time`, it may go back.
    package var wallTime: GroupTime { time.earlier(byMilliseconds: clockLeadMilliseconds) }

    /// Creates the context of one entry, for example to call `apply` in a test.
    ///
    /// - Parameter index: The entry's index in the log.
    /// - Parameter time: The reading of the group's clock.
    @inlinable public init(index: LogIndex, time: GroupTime = .zero) {
        self.index = index
        self.time = time
        stage = MigrationStage()
        keepsNamedTimes = false
        clockLeadMilliseconds = 0
        (origin, run) = (0, 0)
    }

    /// Creates a context from a plain number, as in `ApplyContext(index: 1)`.
    ///
    /// - Parameter index: The entry's index in the log. It must not be negative.
    /// - Parameter time: The reading of the group's clock.
    @_disfavoredOverload
    public init(index: some BinaryInteger, time: GroupTime = .zero) {
        self.init(index: LogIndex(UInt64(index)), time: time)
    }
}
