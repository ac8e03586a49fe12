import KraftRouting
import RaftCore

/// A connection of the node. Drivers give inbound connections odd numbers, the engine gives
/// outbound ones even numbers. A number is never reused while the node runs.
@_documentation(visibility: internal)
public struct ConnectionID: RawRepresentable, Hashable, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The caller's handle for one request, returned with its completion. Never 0.
public typealias RequestToken = UInt64

/// An input to `Engine.step`. The engine does no IO, so its driver (the real runtime or the
/// simulator) reports time, network traffic and the results of `Effects` as events. Buffers are
/// valid only during the call.
package enum Event {
    /// The time of `nextWakeUp` has come.
    case tick
    /// The current reading of the node's wall clock. Report it before any other event, and then
    /// about once a second, in turns that happen anyway. It may jump at any time.
    case wallClock(GroupTime)
    /// The peer port accepted a connection.
    case accepted(ConnectionID)
    /// A connection requested by `Effects.connects` is established.
    case connected(ConnectionID)
    /// The next bytes of a connection's stream, split in any way.
    case received(ConnectionID, UnsafeRawBufferPointer)
    /// A block of `Effects.sends` has left the driver's queue. Reported in order, once for each
    /// block.
    case sent(ConnectionID, byteCount: Int)
    /// The connection is closed or could not be established. Not reported for `Effects.closes`.
    case closed(ConnectionID)
    /// The write **and its sync** succeeded: its bytes survive a power failure.
    case logWritten(LogWrite.ID)
    /// The write or its sync failed. The node fences itself: it sends nothing more until it is
    /// restarted.
    ///
    /// `isOutOfSpace`: the write itself failed for lack of space, before anything was synced. The
    /// engine will repeat the whole write later. Never set this for a failed sync.
    case logWriteFailed(LogWrite.ID, reason: String, isOutOfSpace: Bool = false)
    /// The segment (one file of the log) exists and is zeroed. Its header and directory entry are
    /// durable.
    case segmentPrepared(number: UInt64)
    /// The segment could not be created, and nothing of it is left. Lack of space doesn't fence the
    /// node: the engine tries again later.
    case segmentFailed(number: UInt64, reason: String, isOutOfSpace: Bool = false)
    /// The requested bytes, or fewer at the end of the file.
    case logRead(LogRead.ID, UnsafeRawBufferPointer)
    case logReadFailed(LogRead.ID, reason: String)
    /// The snapshot is durable under its name.
    case snapshotCaptured(SnapshotName, byteCount: UInt64)
    /// The snapshot doesn't exist, and nothing of it is left. The engine tries again later.
    case snapshotCaptureFailed(SnapshotName, reason: String)
    case snapshotRead(SnapshotRead.ID, UnsafeRawBufferPointer)
    case snapshotReadFailed(SnapshotRead.ID, reason: String)
    /// The bytes are in the file. After the last ones, the snapshot is durable under its name.
    case snapshotWritten(SnapshotWrite.ID)
    case snapshotWriteFailed(SnapshotWrite.ID, reason: String)
    /// The digest of a group's state machine after it had applied exactly this entry. See
    /// `ApplyWork.isCompared`.
    case digested(GroupID, LogIndex, UInt64)
    /// The state machine now has the snapshot's state. The bytes are `SnapshotCapture.engineState`;
    /// `deadline` is the machine's next deadline.
    case restored(GroupSlot, SnapshotName, UnsafeRawBufferPointer, deadline: GroupTime? = nil)
    /// The snapshot could not be restored. The machine's state is undefined.
    case restoreFailed(GroupSlot, SnapshotName, RestoreFailure, reason: String)
}

/// Write these pieces one after the other at `offset` of the segment, then sync its data. Only one
/// write is in flight at a time.
package struct LogWrite: Sendable {
    package typealias ID = UInt64
    package var id: ID
    package var segment: UInt64
    package var offset: Int
    package var pieces: [Piece]

    package struct Piece: Sendable {
        package var block: Block
        package var range: Range<Int>
    }

    package var byteCount: Int { pieces.reduce(0) { $0 + $1.range.count } }
}

/// Create a segment file of this size, all zero except the header, and make it and its directory
/// entry durable. It must appear under its name completely or not at all. When a log is converted,
/// the header is the whole content, and the file takes the place of one with the same name.
package struct SegmentPreparation: Sendable {
    package var number: UInt64
    package var sizeBytes: Int
    package var header: [UInt8]
    /// The file of this freed segment may be reused for the new one. Remove its old name first,
    /// then zero it. If the file is missing, create a new one.
    package var recycles: UInt64?
    /// How much disk space must stay free afterwards, unless a file is recycled. If that isn't
    /// possible, report a lack of space.
    package var spareBytes = 0
    /// Writes are already waiting for it. Otherwise there is time until the current segment is
    /// full.
    package var isUrgent = false
}

/// Read back part of a segment. Never goes beyond what was reported as written.
package struct LogRead: Sendable {
    package typealias ID = UInt64
    package var id: ID
    package var segment: UInt64
    package var offset: Int
    package var count: Int
}

/// The log folder as the engine finds it at startup. Used only inside `Engine.init`.
package protocol LogDirectory {
    /// Numbers of the segment files, ascending.
    mutating func segmentNumbers() throws(KraftError) -> [UInt64]
    /// The whole content of a segment file.
    mutating func load(segment number: UInt64) throws(KraftError) -> Block
    /// The complete snapshots.
    mutating func snapshotNames() throws(KraftError) -> [SnapshotName]
    /// Creates a segment as `SegmentPreparation` describes, and returns when it is durable.
    mutating func prepare(_ segment: SegmentPreparation) throws(KraftError)
    /// Rewrites bytes that the file already shows, so that the next `sync` makes them truly durable
    /// even if an earlier sync of them failed.
    mutating func rewrite(
        segment number: UInt64, offset: Int, _ bytes: UnsafeRawBufferPointer
    ) throws(KraftError)
    /// Makes all files and the folder durable. An earlier process may have written data without
    /// syncing it, so nothing may be trusted before this.
    mutating func sync() throws(KraftError)
    /// The ids that say which log the data folder and its snapshots belong to. Nil, the default, if
    /// the folder keeps no such marks.
    mutating func marks() throws(KraftError) -> FolderMarks?
    /// Writes the log's id into the snapshots' part of the folder and then into the folder itself,
    /// unless they have it already. Called only if no part is missing, or the folder is unused.
    mutating func mark(store: UInt64) throws(KraftError)
}

extension LogDirectory {
    package mutating func marks() throws(KraftError) -> FolderMarks? { nil }
    package mutating func mark(store: UInt64) throws(KraftError) {}
}
