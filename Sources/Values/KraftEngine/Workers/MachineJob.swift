import KraftRouting
import RaftCore

/// An order from the engine to the worker thread that runs a group's state machine.
///
/// A worker executes orders in the order of the engine's turns (rounds of events). Within a turn it
/// takes snapshots first, then runs these jobs, then restores, then queries.
package enum MachineJob: Sendable {
    /// Answered by `Engine.applied` or `Engine.dropped`, even if the replica is gone by then.
    case apply(DetachedWork)
    /// Open the machine in an empty folder, unless it has one. Only a failure is answered.
    case begin(GroupSlot)
    /// Open the machine in its folder as it is. Answered by `Engine.opened` or
    /// `Engine.machineFailed`.
    case open(GroupSlot, SnapshotName)
    /// For machines on the loop. Answered by `Engine.answer`, even if the replica is gone.
    case prepare(DivisionOffer)
    /// For any machine. Answered by `Engine.answer`, even if the replica is gone.
    case fingerprint(FingerprintRequest)
    /// For any machine that is idle at this index. Answered like `ApplyWork.isCompared`.
    case digest(GroupSlot, LogIndex)
    /// Only for the node's log: see `Engine.reportUnproven`.
    case reportUnproven(GroupName, isReplay: Bool)
}

/// A batch of committed commands for a worker. An `ApplyWork` points into the log's memory and is
/// valid for one turn, so this object holds its own copy of the commands.
///
/// `@unchecked Sendable`: it belongs to the worker until it is handed back.
package final class DetachedWork: @unchecked Sendable {
    package let work: ApplyWork
    /// The keys that the group owns. Pass them to the machine before the commands.
    package let ownership: KeyOwnership?
    let serial: UInt64
    let begun: Instant
    /// If this work splits the state: the name under which the child group awaits its part.
    let childState: SnapshotName?
    private let entries: UnsafeMutableBufferPointer<CommittedBatch.Entry>
    private let bytes: UnsafeMutableRawBufferPointer

    init(_ work: ApplyWork, ownership: KeyOwnership?, serial: UInt64, begun: Instant) {
        self.ownership = ownership
        let batch = work.batch
        entries = .allocate(capacity: batch.count)
        bytes = .allocate(byteCount: batch.byteCount(upTo: batch.count), alignment: 8)
        var end = 0
        for (index, entry) in batch.entries.enumerated() {
            let copy = UnsafeMutableRawBufferPointer(rebasing: bytes[end..<end + entry.bytes.count])
            copy.copyMemory(from: entry.bytes)
            entries.initializeElement(
                at: index, to: .init(context: entry.context, bytes: UnsafeRawBufferPointer(copy)))
            end += copy.count
        }
        self.work = work.with(CommittedBatch(UnsafeBufferPointer(entries)))
        (self.serial, self.begun) = (serial, begun)
        if case .split(let parting) = work.division {
            childState = parting.name
        } else {
            childState = nil
        }
    }

    deinit {
        entries.deallocate()
        bytes.deallocate()
    }
}

/// What the engine knows of a group's worker.
struct WorkerState: Equatable {
    /// The last entry of the batch in flight.
    var lastIndex = LogIndex.zero
    /// The machine may persist once this batch of the log is durable.
    var persistsAfter: UInt64 = 0
    /// The most entries in the next batch.
    private(set) var runLimit: Int32 = 8
    var isDividing = false
    var hasFolder = false
    /// Another replica needs a snapshot that has the machine's state.
    var isCopyWanted = false
    /// The keys that the group owns until its log records its key ranges; nil outside keyspaces.
    var firstPart: KeyPart?
    /// See `Engine.setFirstPart`.
    var isDeclaredInPlace: Bool = false
    /// When the leader of `confinementTerm` may order the group's restrictions again.
    var nextConfinement = Instant.zero
    var confinementTerm: Term = .zero

    /// Adapts `runLimit` so that a batch takes 20 to 40 ms. Replies and queries wait for a whole
    /// batch, but each batch costs two thread wake-ups.
    mutating func ran(_ count: Int, in span: Nanoseconds) {
        if span > .milliseconds(40) {
            runLimit = max(1, min(runLimit, Int32(count)) / 2)
        } else if span < .milliseconds(20), count >= runLimit {
            runLimit = min(1_024, runLimit * 2)
        }
    }
}

extension Group {
    /// The last entry that the state reflects when the machine has done what it was given.
    var givenIndex: LogIndex {
        isApplying && machine != .onLoop ? worker.lastIndex : appliedIndex
    }
}
