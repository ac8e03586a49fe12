/// A state machine with a cache that is derived from its state, such as a search index.
///
/// Each replica has its own cache, which worker threads build in the background. Caches may differ
/// between replicas, so nothing that is replicated may depend on the cache.
///
/// The machine holds a reference to the cache, which is an object that several threads use. The
/// cache may be older or newer than the state that a slow query sees.
/// `Records.changes(since:from:limit:)` finds the difference.
public protocol CachingStateMachine: StateMachine, Sendable {
    /// Brings the cache a step closer to this state. Called on a worker, on a copy of the machine,
    /// one call at a time: when the replica opens, and soon after its state has changed.
    ///
    /// Other groups wait for the same workers, so a step should take well under a second.
    ///
    /// - Parameter file: Where the cache can be kept over a restart.
    /// - Returns: The delay until the next call if the state doesn't change: `.zero` while there is
    ///   more to do, and nil for never.
    func tendCache(file: CacheFile) -> Duration?
}

/// Where a replica can keep its cache over a restart. The file is deleted with the replica, and
/// isn't in backups.
public struct CacheFile: Sendable {
    /// Passes the bytes to `append` piece by piece, so that a large cache needn't be copied.
    public typealias Content = (_ append: (UnsafeRawBufferPointer) -> Void) -> Void

    /// Returns the bytes last written; nil if there are none, or they are damaged. They may belong
    /// to an earlier or a later state than the machine's.
    public let read: @Sendable () -> [UInt8]?
    /// Replaces the content. A failure is logged, and costs only the time to build the cache again.
    public let write: @Sendable (Content) -> Void

    /// Creates a cache file from the functions that read and write it.
    public init(
        read: @escaping @Sendable () -> [UInt8]?, write: @escaping @Sendable (Content) -> Void
    ) {
        (self.read, self.write) = (read, write)
    }
}
