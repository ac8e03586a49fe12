import RaftCore

/// A state machine that keeps its state in a folder. The state may be larger than memory, and
/// needn't be rebuilt at each start. `KraftSQLite` provides such a machine.
///
/// The Raft log makes commands durable, so the machine syncs nothing until Kraft calls `persist`.
/// After a crash, the machine must have exactly the state of the last `persist` that returned, or
/// of the `persist` that was under way, and no later command. Kraft then applies the commands that
/// follow from the log.
///
/// All methods run on a worker thread, one at a time, and may block. The machine must also work
/// before it has a folder, for example in memory or in a temporary file. Kraft uses machines
/// without a folder for keys that are moving between groups, and the simulator never gives a
/// machine a folder.
///
/// On a machine with a folder, `snapshot()` is called only right after `persist`. Its result is
/// read on another thread while commands go on.
public protocol DiskStateMachine: StateMachine {
    /// Opens the state in a folder.
    ///
    /// - Parameter folder: An existing folder that belongs to this replica alone. A machine that
    ///   `split(off:)` has returned gets an empty folder, and must move its state there.
    /// - Returns: The checkpoint that the last `persist` in this folder was given; nil if there was
    ///   none.
    mutating func open(in folder: String) throws -> DiskCheckpoint?

    /// Makes the whole state durable, together with the checkpoint and in one atomic step.
    mutating func persist(_ checkpoint: DiskCheckpoint) throws

    /// Releases the machine's files without persisting anything. No method is called afterwards,
    /// but snapshots may still be read.
    mutating func close()

    /// Set this when the disk fails, and never clear it. Kraft then discards the result of the
    /// current call and stops the replica. An error that every replica gets alike belongs in the
    /// reply instead.
    var failure: (any Error)? { get }
}

extension DiskStateMachine {
    public static var appliesOffLoop: Bool { true }
}

/// Lets Kraft treat all machines alike, without knowing whether a machine is on disk.
extension StateMachine {
    package static var isOnDisk: Bool { traits.kind == .onDisk }

    /// The machine's `failure`. Nil for machines in memory.
    package var diskFailure: (any Error)? { Self.traits.disk?.recast(self).failure }

    /// Runs `body` on this machine as a `DiskStateMachine`. Returns nil for machines in memory.
    package mutating func onDisk<Result>(
        _ body: (inout any DiskStateMachine) throws -> Result
    ) rethrows -> Result? {
        guard var machine = Self.traits.disk?.recast(self) else { return nil }
        defer { self = Self.recast(machine) }
        return try body(&machine)
    }
}

/// What a machine on disk stores with its state.
public struct DiskCheckpoint: Hashable, Sendable {
    /// The last entry that the state reflects.
    public var index: LogIndex
    /// Kraft's own state of the group at that entry, such as its sessions.
    public var bytes: [UInt8]

    /// Describes the state that is on disk up to `index`.
    public init(index: LogIndex, bytes: [UInt8]) { (self.index, self.bytes) = (index, bytes) }
}
