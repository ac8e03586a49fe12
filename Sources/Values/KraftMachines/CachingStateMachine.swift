/// A state machine with a cache that follows from its state, such as a search index. Workers build it, each replica has
/// its own, and nothing that is replicated may depend on it.
///
/// The machine refers to the cache, which is an object that several threads use. A slow query may find it behind its own
/// state or ahead of it: `Records.changes(since:from:limit:)` tells the difference.
public protocol CachingStateMachine: StateMachine, Sendable {
    /// Brings the cache a step closer to this state. Called on a worker, on a copy of the machine, one call at a time:
    /// when the replica opens, and soon after its state has changed.
    ///
    /// Returns when to be called again if nothing changes: `.zero` while there is more to do, and nil for never. Other
    /// groups wait for the worker, so a step should take well under a second.
    func tendCache(file: CacheFile) -> Duration?
}

/// Where a replica can keep its cache over a restart. It is deleted with the replica, and isn't in backups.
public struct CacheFile: Sendable {
    /// Passes the bytes to `append` piece by piece, so that a large cache needn't be copied.
    public typealias Content = (_ append: (UnsafeRawBufferPointer) -> Void) -> Void

    /// What was last written; nil if there is nothing, or it is damaged. It may be of any earlier or later state.
    public let read: @Sendable () -> [UInt8]?
    /// Replaces the content. A failure is logged, and costs only the time to build the cache again.
    public let write: @Sendable (Content) -> Void

    public init(
        read: @escaping @Sendable () -> [UInt8]?, write: @escaping @Sendable (Content) -> Void
    ) {
        (self.read, self.write) = (read, write)
    }
}

extension TransactionalMachine: CachingStateMachine where Machine: CachingStateMachine {
    package func tendCache(file: CacheFile) -> Duration? { machine.tendCache(file: file) }
}
