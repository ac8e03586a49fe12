import KraftLoop

/// Does the file I/O of snapshots for the `NodeDriver`, on the loop's thread pool. Loop-confined.
///
/// It writes captures (snapshots of this node's own state machines), reads and writes the chunks of
/// snapshots that travel between nodes, and restores state machines from files.
///
/// The pool has four threads for each loop. Two queues (`PoolLane`) limit this class to one thread
/// for files and two for restores. So one thread is always free for log writes.
final class FileSnapshots {
    typealias Failure = SnapshotFileReader.Failure

    /// The number of files kept open, of each kind.
    private static let openLimit = 8

    private let loop: EventLoop
    let folder: SnapshotFolder
    /// The rate limit for captures; nil means as fast as the disk allows.
    private let bytesPerSecond: Int?
    private let fileLane: PoolLane
    private let restoreLane: PoolLane

    private typealias Captured = (Result<UInt64, Failure>) -> Void
    private var captures: [SnapshotName: (work: CaptureWork, then: Captured)] = [:]
    /// Captures that are paused by the rate limit.
    private var resting: [(until: UInt64, work: CaptureWork)] = []
    /// When the rate limit allows the next write, given what captures have written so far.
    private var paidUntil: UInt64 = 0
    /// Open files that are being sent, and files that are being received, the latest at the end.
    private var outgoing: [(name: SnapshotName, file: File)] = []
    private var incoming: [(name: SnapshotName, file: File)] = []
    private let stop = SnapshotFileReader.Stop()
    /// Why this program has refused snapshots, until they are removed or tried again.
    var refusals: [SnapshotName: SnapshotRefusal] = [:]

    init(_ loop: EventLoop, _ folder: SnapshotFolder, bytesPerSecond: Int? = nil) {
        (self.loop, self.folder, self.bytesPerSecond) = (loop, folder, bytesPerSecond)
        fileLane = PoolLane(loop, limit: 1)
        restoreLane = PoolLane(loop, limit: 2)
    }

    /// The number of operations in flight.
    var pendingCount: Int {
        captures.count + resting.count + fileLane.pendingCount + restoreLane.pendingCount
    }

    /// The node is shutting down. Makes work in flight end soon; long operations fail.
    func abandon() {
        stop.set()
        for capture in captures.values { capture.work.cancel() }
        wake(at: .max)
    }

    /// Whether `abandon` was called. After that, a failure doesn't mean that a file is damaged.
    var isAbandoned: Bool { stop.isSet }

    // MARK: Captures

    /// Writes a state that was just captured. `then` gets the size of the file.
    ///
    /// - Parameter state: Nil for a stub: the snapshot of a machine that keeps its state in its own
    ///   folder.
    func capture(
        _ capture: SnapshotCapture, _ state: (any StateSnapshot)?, crashRecord: CrashRecord? = nil,
        then: @escaping (Result<UInt64, Failure>) -> Void
    ) {
        let work = CaptureWork(capture, state, folder: folder, crashRecord: crashRecord)
        if isAbandoned { work.cancel() }
        captures[capture.name] = (work, then)
        continueCapture(work)
    }

    private func continueCapture(_ work: CaptureWork) {
        fileLane.run {
            work.runSlice()
        } then: { [self] outcome in
            switch outcome {
            case .more(let byteCount): rest(work, after: byteCount)
            case .done(let byteCount): end(work, .success(byteCount))
            case .failed(let reason): end(work, .failure(Failure(description: reason)))
            }
        }
    }

    private func end(_ work: CaptureWork, _ result: Result<UInt64, Failure>) {
        captures.removeValue(forKey: work.name)?.then(result)
    }

    private func rest(_ work: CaptureWork, after byteCount: Int) {
        guard let bytesPerSecond, !isAbandoned else { return continueCapture(work) }
        let cost = UInt64(byteCount) * 1_000_000_000 / UInt64(max(1, bytesPerSecond))
        paidUntil = max(paidUntil, loop.now) + cost
        resting.append((paidUntil, work))
    }

    /// Makes captures with a rate limit pause after their present slices. A split's writes wait for its
    /// division and an election, which shouldn't have to share the processor and the disk.
    func yieldToSplit() { paidUntil = max(paidUntil, loop.now + 200_000_000) }

    /// When to call `wake`; nil if there is no need.
    var nextWakeUp: UInt64? { resting.lazy.map(\.until).min() }

    /// Resumes the captures that are due. Called once a turn.
    func wake() {
        if !resting.isEmpty { wake(at: loop.now) }
    }

    private func wake(at time: UInt64) {
        let due = resting.filter { $0.until <= time }
        resting.removeAll { $0.until <= time }
        for rest in due { continueCapture(rest.work) }
    }

    // MARK: Files

    /// Reads a chunk of a snapshot that is being sent to another node.
    func read(_ read: SnapshotRead, then: @escaping (Result<Block, LoopError>) -> Void) {
        let known = outgoing.last { $0.name == read.name }?.file
        let path = folder.path(of: read.name)
        fileLane.run { () -> Result<(File, Block), LoopError> in
            do throws(LoopError) {
                let file = if let known { known } else { try File(path, .read) }
                let block = Block(capacity: read.count)
                try block.load { (buffer) throws(LoopError) in
                    try file.read(into: buffer, at: read.offset)
                }
                return .success((file, block))
            } catch {
                return .failure(error)
            }
        } then: { [self] result in
            if known == nil, case .success(let (file, _)) = result {
                FileSnapshots.keep(file, read.name, in: &outgoing)
            }
            then(result.map { $0.1 })
        }
    }

    /// Writes a chunk of a snapshot that is being received. The last chunk makes the file durable
    /// under its final name.
    func write(_ write: SnapshotWrite, then: @escaping (LoopError?) -> Void) {
        let known = incoming.last { $0.name == write.name }?.file
        fileLane.run { [folder] () -> Result<File, LoopError> in
            do throws(LoopError) {
                return .success(try FileSnapshots.write(write, known, folder))
            } catch {
                return .failure(error)
            }
        } then: { [self] result in
            switch result {
            case .success(let file):
                if write.isLast {
                    FileSnapshots.forget(write.name, in: &incoming)
                } else {
                    FileSnapshots.keep(file, write.name, in: &incoming)
                }
                then(nil)
            case .failure(let error):
                // The engine decides whether to remove the file: a complete one with this name may
                // be in use.
                FileSnapshots.forget(write.name, in: &incoming)
                then(error)
            }
        }
    }

    private static func write(
        _ write: SnapshotWrite, _ known: File?, _ folder: SnapshotFolder
    ) throws(LoopError) -> File {
        let file: File
        if write.offset > 0, let known {
            file = known
        } else {
            file = try File(
                folder.unfinishedPath(of: write.name), write.offset == 0 ? .create : .write)
        }
        try file.write(write.bytes, at: write.offset)
        let end = write.offset + write.bytes.count
        if write.isLast {
            try file.syncAll()
            try folder.finish(write.name)
        } else if end / CaptureWork.syncIntervalBytes
            > write.offset / CaptureWork.syncIntervalBytes
        {
            try file.syncData()
        }
        return file
    }

    /// Removes a file, finished or not, and stops a capture that writes to it. `then` gets an error
    /// if the file remains.
    func remove(_ name: SnapshotName, then: @escaping (LoopError?) -> Void) {
        captures[name]?.work.cancel()
        FileSnapshots.forget(name, in: &outgoing)
        FileSnapshots.forget(name, in: &incoming)
        fileLane.run { [folder] () -> LoopError? in
            do throws(LoopError) {
                try folder.remove(name)
                return nil
            } catch {
                return error
            }
        } then: { [self] error in
            // A read in flight may have opened it again.
            FileSnapshots.forget(name, in: &outgoing)
            FileSnapshots.forget(name, in: &incoming)
            then(error)
        }
    }

    private static func keep(
        _ file: File, _ name: SnapshotName, in list: inout [(name: SnapshotName, file: File)]
    ) {
        forget(name, in: &list)
        list.append((name, file))
        if list.count > openLimit { list.removeFirst() }
    }

    private static func forget(
        _ name: SnapshotName, in list: inout [(name: SnapshotName, file: File)]
    ) { list.removeAll { $0.name == name } }

    // MARK: Restoring

    /// Restores a state machine from a snapshot. Nobody may touch the machine until `then` is
    /// called. `then` gets the engine's part of the snapshot.
    func restore(
        _ name: SnapshotName, into box: MachineBox, crashRecord: CrashRecord? = nil,
        then: @escaping (Result<[UInt8], Failure>) -> Void
    ) {
        restoreLane.run(restorer(name, into: box, crashRecord: crashRecord), then: then)
    }

    /// The blocking work of `restore`, as a closure that a machine's own worker can run too.
    ///
    /// - Parameter crashRecord: Records a trap of the machine. Nil means the record of its worker.
    func restorer(
        _ name: SnapshotName, into box: MachineBox, crashRecord: CrashRecord? = nil
    ) -> @Sendable () -> Result<[UInt8], Failure> {
        { [stop, path = folder.path(of: name), crashRecord = crashRecord ?? box.worker?.traps] in
            TrappedGroups.restore(name.group, crashRecord) {
                SnapshotFileReader.restore(box, from: path, name: name, stop: stop)
            }
        }
    }
}
