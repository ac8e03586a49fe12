import RaftCore

/// A state machine that keeps its state in a folder, so that it may be larger than memory and needn't be rebuilt at each
/// start. `KraftSQLite` has one.
///
/// It syncs nothing until `persist`. After a crash it must have exactly the state of the last `persist` that has
/// returned, or of the one that was under way: no command more. Kraft then applies what follows.
///
/// All methods run on a worker, one at a time, and may block. A machine that has no folder yet must work too, for
/// example in memory or in a temporary file: Kraft uses such ones for parts that move, and the simulator for all.
///
/// On a machine with a folder, `snapshot()` is called only right after `persist`. Its result is read on another thread
/// while commands go on.
public protocol DiskStateMachine: StateMachine {
    /// Returns what the last `persist` in this folder was given; nil if there was none.
    ///
    /// The folder exists, and belongs to this replica alone. A machine that `split(off:)` has returned gets an empty
    /// one, and takes its state there.
    mutating func open(in folder: String) throws -> DiskCheckpoint?

    /// Makes the whole state durable, together with the checkpoint and in one atomic step.
    mutating func persist(_ checkpoint: DiskCheckpoint) throws

    /// Releases its files, and persists nothing. Nothing is called afterwards. Snapshots may still be read.
    mutating func close()

    /// Set it, for good, when the disk fails. Whatever the method under way returns is then thrown away, and the replica
    /// stops. Errors that all replicas have alike belong into replies instead.
    var failure: (any Error)? { get }
}

extension DiskStateMachine {
    public static var appliesOffLoop: Bool { true }
}

extension StateMachine {
    package static var isOnDisk: Bool { self is any DiskStateMachine.Type }

    /// Nil for machines in memory.
    package var diskFailure: (any Error)? { (self as? any DiskStateMachine)?.failure }

    /// Does nothing for machines in memory.
    package mutating func onDisk<Result>(
        _ body: (inout any DiskStateMachine) throws -> Result
    ) rethrows -> Result? {
        guard var machine = self as? any DiskStateMachine else { return nil }
        defer { if let changed = machine as? Self { self = changed } }
        return try body(&machine)
    }
}

/// What a machine on disk stores with its state.
public struct DiskCheckpoint: Hashable, Sendable {
    /// The last entry that the state reflects.
    public var index: LogIndex
    /// Kraft's own state of the group at that entry, such as its sessions.
    public var bytes: [UInt8]

    public init(index: LogIndex, bytes: [UInt8]) { (self.index, self.bytes) = (index, bytes) }
}
