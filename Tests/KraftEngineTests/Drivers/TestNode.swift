import KraftRouting
import RaftCore

@testable import KraftEngine
@testable import KraftTestKit

/// A step of a node's disk, or of what waits for it; before each of them the power may fail.
enum LifeStep: Int, CaseIterable {
    case cacheWrite, syncWrite, tellWrite
    case nameSegment, recycleSegment, syncSegmentFolder, tellSegment, removeSegment
    case writeCapture, nameCapture, syncCaptureFolder, tellCapture
    case writeChunk, tellChunk, writeLastChunk, nameInstalled, syncInstalledFolder, tellInstalled
    case removeSnapshot, readSnapshot, restore, readLog
}

/// One process: an engine, its machines, and what its disk is still to do. It is the only place in
/// these tests that performs `Effects`. It does one thing at a time, and says before each what comes.
///
/// On a `LogMemory` it performs no effect of snapshots, so that a test can answer them by hand.
final class TestNode {
    enum Step {
        case cache(LogWrite)
        case sync(LogWrite)
        case written(LogWrite)
        case name(SegmentPreparation)
        case syncFolder(UInt64)
        case prepared(UInt64)
        case capture(SnapshotName, [UInt8])
        case chunk(SnapshotWrite)
        case nameSnapshot(SnapshotName, SnapshotWrite.ID?)
        case syncSnapshots(SnapshotName, SnapshotWrite.ID?)
        case captured(SnapshotName)
        case chunkWritten(SnapshotWrite.ID, isLast: Bool)
        case readSnapshot(SnapshotRead)
        case restore(SnapshotRestore)
        case readLog(LogRead)

        var kind: LifeStep {
            switch self {
            case .cache: .cacheWrite
            case .sync: .syncWrite
            case .written: .tellWrite
            case .name(let preparation):
                preparation.recycles == nil ? .nameSegment : .recycleSegment
            case .syncFolder: .syncSegmentFolder
            case .prepared: .tellSegment
            case .capture: .writeCapture
            case .chunk(let write): write.isLast ? .writeLastChunk : .writeChunk
            case .nameSnapshot(_, let id): id == nil ? .nameCapture : .nameInstalled
            case .syncSnapshots(_, let id): id == nil ? .syncCaptureFolder : .syncInstalledFolder
            case .captured: .tellCapture
            case .chunkWritten(_, let isLast): isLast ? .tellInstalled : .tellChunk
            case .readSnapshot: .readSnapshot
            case .restore: .restore
            case .readLog: .readLog
            }
        }
    }

    /// What the engine wants of the world beyond its disk.
    struct Outgoing {
        var connects: [(connection: ConnectionID, address: String)] = []
        var closes: [ConnectionID] = []
        var sends: [(connection: ConnectionID, bytes: [UInt8])] = []
        var completions: [Completion] = []
        var notices: [Notice] = []
    }

    let id: NodeID
    /// Tells apart processes that have the same id.
    var name: NodeID
    let address: String
    var engine: Engine
    var now: Instant
    private var disk: any TestDisk
    /// The same disk, if it can hold snapshots.
    private let snapshots: SimulatedDisk?
    private(set) var isRunning = true
    /// The groups that `open` has opened, in order.
    private(set) var slots: [GroupSlot] = []
    /// By slot. A group without a machine gives empty replies.
    private(set) var machines: [Int: AuditLog] = [:]
    /// In the order in which they were given; any may be done next.
    private(set) var steps: [Step] = []
    private(set) var writeInFlight: LogWrite?
    private var lastToken: RequestToken = 0
    var outgoing = Outgoing()

    var outcomes: [RequestToken: Completion.Outcome] = [:]
    private(set) var notices: [Notice] = []
    /// Why it closed connections.
    private(set) var refusals: [String] = []
    /// What its peers have found wrong with its folder.
    private(set) var ownRefusals: [NodeRefusal] = []
    /// Queries that could be answered.
    private(set) var reads: [RequestToken] = []
    /// Snapshots that were ordered.
    private(set) var captures: [SnapshotName] = []
    /// The most segment files at once, since it started.
    private(set) var mostSegments = 0

    /// Writes wait in `heldWrites` until the test releases them.
    var isDiskHeld = false
    var heldWrites: [LogWrite] = []
    /// New segments wait in `heldSegments` until the test releases them.
    var areSegmentsHeld = false
    private(set) var heldSegments: [SegmentPreparation] = []
    /// There is no space, neither for new segments nor for writes.
    var isOutOfSpace = false

    /// Called before each step of the disk.
    var onStep: ((LifeStep) throws -> Void)?
    /// A machine has applied something, or was restored.
    var onApplied: ((GroupID, [UInt64]) throws -> Void)?
    /// Applies commands in place of `machines`.
    var apply: ((ApplyWork, inout ReplyBuffer) -> Void)?

    init(
        _ configuration: EngineConfiguration, disk: some TestDisk = LogMemory(), boot: UInt64 = 1,
        seed: UInt64 = 1, now: Instant = .zero + .seconds(1)
    ) throws(KraftError) {
        var disk = disk
        let engine = try Engine(configuration, directory: &disk, boot: boot, seed: seed, now: now)
        self.engine = engine
        self.disk = disk
        self.now = now
        snapshots = disk as? SimulatedDisk
        (id, name) = (configuration.node, configuration.node)
        address = configuration.address.isEmpty ? "\(configuration.node)" : configuration.address
    }

    /// The disk of a node that was started on a `LogMemory`.
    var memory: LogMemory {
        get {
            guard let memory = disk as? LogMemory else { preconditionFailure("not a LogMemory") }
            return memory
        }
        set { disk = newValue }
    }

    var nextWakeUp: Instant { isRunning ? engine.nextWakeUp : .never }

    /// Ends the process. Its disk does nothing more.
    func stop() { (isRunning, steps) = (false, []) }

    // MARK: Groups and requests

    func addMachine(_ slot: GroupSlot) { machines[slot.rawValue] = AuditLog() }
    func removeMachine(_ slot: GroupSlot) { machines[slot.rawValue] = nil }
    func ids(_ slot: GroupSlot) -> [UInt64] { machines[slot.rawValue]?.ids ?? [] }

    func token() -> RequestToken {
        lastToken += 1
        return lastToken
    }

    /// Opens a group without ending the turn.
    @discardableResult
    func open(_ name: String, voters: [NodeID]) throws -> GroupSlot {
        guard let group = GroupName(name) else { throw LifeFinding("\(name) is no group's name") }
        let slot = try engine.openGroup(group, voters: voters, token: token(), now: now)
        slots.append(slot)
        return slot
    }

    /// Proposes a command without ending the turn.
    func submit(_ command: [UInt8], to slot: GroupSlot, token: RequestToken, timeout: Nanoseconds) {
        command.withUnsafeBytes {
            engine.propose(slot, $0, token: token, deadline: now + timeout, now: now)
        }
    }

    func propose(
        _ command: AuditLog.Command, to slot: GroupSlot, token: RequestToken, timeout: Nanoseconds
    ) throws {
        var writer = ByteWriter()
        command.encode(into: &writer)
        submit(writer.bytes, to: slot, token: token, timeout: timeout)
        try endTurn()
    }

    // MARK: Turns

    func step(_ event: Event) throws {
        engine.step(event, now: now)
        try endTurn()
    }

    /// Ends a turn, and queues its effects in `steps` and `outgoing`.
    func endTurn() throws {
        var applied: [GroupSlot] = []
        engine.endTurn(now: now) { work, replies in
            applied.append(work.slot)
            execute(work, &replies)
            return machines[work.slot.rawValue]?.nextDeadline
        }
        for slot in applied { try onApplied?(engine.id(of: slot), ids(slot)) }
        var effects = Effects()
        swap(&effects, &engine.effects)
        outgoing.connects += effects.connects
        outgoing.closes += effects.closes
        for send in effects.sends {
            outgoing.sends.append((send.connection, Array(send.block.bytes)))
        }
        for completion in effects.completions {
            outcomes[completion.token] = completion.outcome
            outgoing.completions.append(completion)
        }
        for notice in effects.notices {
            notices.append(notice)
            outgoing.notices.append(notice)
            if case .connectionRefused(_, _, let reason) = notice { refusals.append(reason) }
        }
        ownRefusals += effects.ownRefusals.map(\.refusal)
        for read in effects.readsReady { reads.append(read.token) }
        try order(effects)
    }

    private func execute(_ work: ApplyWork, _ replies: inout ReplyBuffer) {
        if let apply { return apply(work, &replies) }
        let slot = work.slot.rawValue
        guard machines[slot] != nil else {
            for _ in work.batch { replies.appendEmpty() }
            if case .exchange(.pack) = work.division { replies.appendEmpty() }
            return
        }
        switch work.division {
        case .split(let parting): _ = machines[slot]?.cut(off: parting.part)
        case .exchange(let exchange): machines[slot]?.exchange(exchange, replies: &replies)
        case nil: machines[slot]?.apply(work, replies: &replies)
        }
    }

    private func order(_ effects: borrowing Effects) throws {
        for capture in effects.snapshotCaptures {
            captures.append(capture.name)
            guard snapshots != nil, let machine = machines[capture.slot.rawValue] else { continue }
            steps.append(.capture(capture.name, SnapshotFile.bytes(of: machine, capture)))
        }
        for name in effects.snapshotRemovals {
            try onStep?(.removeSnapshot)
            snapshots?.removeSnapshot(name)
        }
        for segment in effects.segmentPreparations where segment.recycles == nil {
            // The file may be created before any of this turn's removals.
            mostSegments = max(mostSegments, try disk.segmentNumbers().count + 1)
        }
        for number in effects.segmentRemovals {
            try onStep?(.removeSegment)
            disk.remove(number)
        }
        for write in effects.logWrites {
            writeInFlight = write
            if isDiskHeld { heldWrites.append(write) } else { steps.append(.cache(write)) }
        }
        for segment in effects.segmentPreparations {
            if areSegmentsHeld {
                heldSegments.append(segment)
            } else {
                steps.append(.name(segment))
            }
        }
        for read in effects.logReads { steps.append(.readLog(read)) }
        guard snapshots != nil else { return }
        for write in effects.snapshotWrites { steps.append(.chunk(write)) }
        for read in effects.snapshotReads { steps.append(.readSnapshot(read)) }
        for restore in effects.snapshotRestores { steps.append(.restore(restore)) }
    }

    // MARK: The disk

    /// Lets the first held write go on. Later writes still wait.
    func releaseWrite() {
        if !heldWrites.isEmpty { steps.append(.cache(heldWrites.removeFirst())) }
    }

    /// Lets everything go on that was held, and holds nothing from now on.
    func releaseDisk() {
        steps += heldWrites.map { .cache($0) }
        steps += heldSegments.map { .name($0) }
        (isDiskHeld, heldWrites, areSegmentsHeld, heldSegments) = (false, [], false, [])
    }

    /// Does one of the steps that wait.
    func perform(_ place: Int) throws {
        let step = steps.remove(at: place)
        try onStep?(step.kind)
        switch step {
        case .cache(let write) where isOutOfSpace:
            try self.step(.logWriteFailed(write.id, reason: "no space", isOutOfSpace: true))
        case .cache(let write):
            guard disk.cache(write) else {
                throw LifeFinding("a write outside of segment \(write.segment)")
            }
            steps.append(.sync(write))
        case .sync(let write):
            disk.sync(segment: write.segment)
            steps.append(.written(write))
        case .written(let write):
            writeInFlight = nil
            try self.step(.logWritten(write.id))
        case .name(let preparation) where isOutOfSpace || disk.isFull:
            try self.step(
                .segmentFailed(number: preparation.number, reason: "no space", isOutOfSpace: true))
        case .name(let preparation):
            guard disk.add(preparation) else {
                throw LifeFinding("segment \(preparation.number) exists")
            }
            steps.append(.syncFolder(preparation.number))
        case .syncFolder(let number):
            disk.syncEntry(segment: number)
            steps.append(.prepared(number))
        case .prepared(let number):
            try self.step(.segmentPrepared(number: number))
        case .readLog(let read):
            let bytes = disk.read(segment: read.segment, offset: read.offset, count: read.count)
            guard let bytes else { throw LifeFinding("reads segment \(read.segment)") }
            try bytes.withUnsafeBytes { try self.step(.logRead(read.id, $0)) }
        default: if let snapshots { try perform(step, on: snapshots) }
        }
    }

    private func perform(_ step: Step, on disk: SimulatedDisk) throws {
        switch step {
        case .capture(let name, let bytes):
            _ = disk.write(bytes, of: name, at: 0)
            steps.append(.nameSnapshot(name, nil))
        case .chunk(let write):
            guard disk.write(write.bytes, of: write.name, at: write.offset) else {
                throw LifeFinding("a gap in a snapshot")
            }
            steps.append(
                write.isLast
                    ? .nameSnapshot(write.name, write.id) : .chunkWritten(write.id, isLast: false))
        case .nameSnapshot(let name, let id):
            disk.nameSnapshot(name)
            steps.append(.syncSnapshots(name, id))
        case .syncSnapshots(let name, let id):
            disk.syncSnapshotEntries()
            steps.append(id.map { .chunkWritten($0, isLast: true) } ?? .captured(name))
        case .captured(let name):
            let count = disk.snapshot(name)?.bytes.count ?? 0
            try self.step(.snapshotCaptured(name, byteCount: UInt64(count)))
        case .chunkWritten(let id, _): try self.step(.snapshotWritten(id))
        case .readSnapshot(let read):
            let bytes = disk.snapshot(read.name)?.bytes ?? []
            let end = min(bytes.count, read.offset + read.count)
            let part = Array(bytes[min(read.offset, end)..<end])
            try part.withUnsafeBytes { try self.step(.snapshotRead(read.id, $0)) }
        case .restore(let restore): try perform(restore, on: disk)
        default: break
        }
    }

    private func perform(_ restore: SnapshotRestore, on disk: SimulatedDisk) throws {
        // The group may be gone meanwhile.
        guard machines[restore.slot.rawValue] != nil,
            engine.slot(of: restore.name.group) == restore.slot
        else { return }
        var machine = AuditLog()
        let state: [UInt8]
        do throws(RestoreFailure) {
            let bytes = disk.snapshot(restore.name)?.bytes ?? []
            state = try SnapshotFile.restore(&machine, bytes, restore.name)
        } catch {
            return try step(
                .restoreFailed(restore.slot, restore.name, error, reason: "\(error)"))
        }
        machines[restore.slot.rawValue] = machine
        try onApplied?(restore.name.group, machine.ids)
        try state.withUnsafeBytes {
            try step(.restored(restore.slot, restore.name, $0))
        }
    }
}

/// What a life shows that must not be.
struct LifeFinding: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}
