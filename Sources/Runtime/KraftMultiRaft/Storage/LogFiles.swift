import KraftLoop

/// Does the file I/O of the write-ahead log for the `NodeDriver`: writes and reads segments,
/// prepares the next segment and removes old ones. Loop-confined.
///
/// Writes go directly to the kernel where possible; all other work runs on the loop's thread pool.
/// A new segment is filled with zeros in paced slices (`PreparationPace`), so that log writes
/// aren't held up.
///
/// An operation that finds no free file descriptor waits for a descriptor instead of failing. The
/// engine sees a stalled disk, so other nodes lead meanwhile.
final class LogFiles {
    /// The number of segment files kept open.
    private static let openLimit = 8
    /// The pause before a file is opened again for which there was no descriptor.
    private static let retryMilliseconds: UInt64 = 50

    private let loop: EventLoop
    let directory: FileLogDirectory
    private let io: KraftConfiguration.DiskIO
    /// Made at the first write, because a loop that never starts can't close it.
    private lazy var kernel: KernelWriter? = io == .automatic ? KernelWriter(loop) : nil
    /// The most recently used segments, the latest at the end.
    private var open: [(number: UInt64, file: DurableFile)] = []
    /// The number of operations in flight.
    private(set) var pendingCount = 0
    private var preparing: Preparing?
    private var loggedBytes = 0
    private var isGivingUp = false
    /// The number of operations that have found no descriptor, and haven't ended yet.
    private var postponedCount = 0
    /// Called with the error when operations begin to wait for descriptors, and with nil at the
    /// end.
    var whenOutOfFiles: (LoopError?) -> Void = { _ in }

    /// A segment that is being prepared.
    private struct Preparing {
        let file: FilePreparation
        let sizeBytes: Int
        let isUrgent: Bool
        let then: (LoopError?) -> Void
        var pace: PreparationPace
        /// Whether the preparation is pausing between two slices.
        var isResting = false
    }

    init(
        _ loop: EventLoop, _ directory: FileLogDirectory, io: KraftConfiguration.DiskIO = .automatic
    ) {
        (self.loop, self.directory, self.io) = (loop, directory, io)
    }

    /// The newest segment that is open.
    var lastWritten: (number: UInt64, file: DurableFile)? { open.max { $0.number < $1.number } }

    /// Writes the pieces and syncs them.
    func write(_ write: LogWrite, then: @escaping (LoopError?) -> Void) {
        // Captured now, because the engine keeps filling the blocks after these ranges.
        let memory = SharedMemory(
            pieces: write.pieces.map { $0.block.bytes($0.range) },
            owners: write.pieces)
        loggedBytes += write.byteCount
        let then = { [self, start = loop.now] (error: LoopError?) in
            if error == nil { kernel?.noteDurable(begunAt: start) }
            then(error)
        }
        guard let file = open.last(where: { $0.number == write.segment })?.file, let kernel else {
            return writeOnPool(memory, write, then: then)
        }
        let hasBegun = kernel.write(memory.pieces, to: file, at: write.offset) { [self] outcome in
            pendingCount -= 1
            switch outcome {
            case .durable: then(nil)
            case .failed(let error): then(error)
            case .unfinished: writeOnPool(memory, write, then: then)
            }
        }
        if hasBegun { pendingCount += 1 } else { writeOnPool(memory, write, then: then) }
    }

    private func writeOnPool(
        _ memory: SharedMemory, _ write: LogWrite, then: @escaping (LoopError?) -> Void
    ) {
        run(on: write.segment) { (file) throws(LoopError) in
            try file.write(memory.pieces, at: write.offset)
        } then: { result in
            switch result {
            case .success: then(nil)
            case .failure(let error): then(error)
            }
        }
    }

    /// Reads a part of a segment.
    func read(_ read: LogRead, then: @escaping (Result<Block, LoopError>) -> Void) {
        run(on: read.segment) { (file) throws(LoopError) in
            let block = Block(capacity: read.count)
            try block.load { (buffer) throws(LoopError) in
                try file.file.read(into: buffer, at: read.offset)
            }
            return block
        } then: {
            then($0)
        }
    }

    /// Prepares a segment. Only one may be in preparation at a time.
    func prepare(_ segment: SegmentPreparation, then: @escaping (LoopError?) -> Void) {
        precondition(preparing == nil, "only one segment may be prepared at a time")
        pendingCount += 1
        open.removeAll { $0.number == segment.recycles }
        preparing = Preparing(
            file: directory.preparation(of: segment), sizeBytes: segment.sizeBytes,
            isUrgent: segment.isUrgent, then: then,
            pace: PreparationPace(begunAt: loop.now, loggedBefore: loggedBytes))
        continuePreparing(
            segment.isUrgent ? segment.sizeBytes : PreparationPace.leastSliceBytes)
    }

    private func continuePreparing(_ count: Int) {
        guard let file = preparing?.file else { return }
        preparing?.isResting = false
        preparing?.pace.zeroedBytes += count
        work { () -> Result<Bool, LoopError> in
            Result { () throws(LoopError) in try file.advance(by: count) }
        } then: { [self] result in
            switch result {
            // `wake` resumes it at the end of a turn.
            case .success(false): preparing?.isResting = true
            case .success(true): endPreparing(nil)
            case .failure(let error): endPreparing(error)
            }
        }
    }

    private func endPreparing(_ error: LoopError?) {
        let then = preparing?.then
        preparing = nil
        pendingCount -= 1
        then?(error)
    }

    /// When to call `wake`; nil if there is no need.
    var nextWakeUp: UInt64? {
        guard let preparing, preparing.isResting else { return nil }
        return preparing.pace.due(logged: loggedBytes)
    }

    /// Resumes the preparation if it is due. Called once a turn, after the engine.
    ///
    /// - `isAwaited`: writes are waiting for the segment.
    func wake(isAwaited: Bool) {
        guard let preparing, preparing.isResting else { return }
        if isAwaited || preparing.isUrgent { return continuePreparing(preparing.sizeBytes) }
        if isGivingUp {
            // The unfinished file is removed at the next start.
            self.preparing = nil
            pendingCount -= 1
        } else if loop.now >= preparing.pace.due(logged: loggedBytes) {
            continuePreparing(preparing.pace.slice(logged: loggedBytes))
        }
    }

    /// The node is shutting down: stop preparing a segment that nobody waits for.
    func giveUp() { isGivingUp = true }

    /// Removes a segment's file. If that fails, it is removed after the next start.
    func remove(_ number: UInt64) {
        pendingCount += 1
        open.removeAll { $0.number == number }
        loop.work { [directory] in
            try? directory.removeFile(number)
        } then: { [self] _ in
            pendingCount -= 1
        }
    }

    /// Runs `body` on the pool with the segment's file, and opens it there if necessary.
    private func run<Value: Sendable>(
        on number: UInt64, _ body: @escaping @Sendable (DurableFile) throws(LoopError) -> Value,
        then: @escaping (Result<Value, LoopError>) -> Void
    ) {
        pendingCount += 1
        let known = open.last { $0.number == number }?.file
        let path = directory.path(of: number)
        work { () -> Result<(file: DurableFile, value: Value), LoopError> in
            do throws(LoopError) {
                let file = if let known { known } else { try DurableFile(path) }
                return .success((file, try body(file)))
            } catch {
                return .failure(error)
            }
        } then: { [self] outcome in
            pendingCount -= 1
            if known == nil, case .success(let (file, _)) = outcome { keep(file, number) }
            then(outcome.map { $0.value })
        }
    }

    /// Runs `body` on the pool, and retries it for as long as no file descriptor is free.
    private func work<Value: Sendable>(
        isRepeated: Bool = false, _ body: @escaping @Sendable () -> Result<Value, LoopError>,
        then: @escaping (Result<Value, LoopError>) -> Void
    ) {
        loop.work(body) { [self] result in
            guard case .failure(let error) = result, error.isOutOfFiles else {
                if isRepeated {
                    postponedCount -= 1
                    if postponedCount == 0 { whenOutOfFiles(nil) }
                }
                return then(result)
            }
            if !isRepeated {
                postponedCount += 1
                if postponedCount == 1 { whenOutOfFiles(error) }
            }
            var timer: LoopTimer?
            timer = LoopTimer(loop, everyMilliseconds: LogFiles.retryMilliseconds) { [self] in
                timer?.stop()
                timer = nil
                work(isRepeated: true, body, then: then)
            }
        }
    }

    private func keep(_ file: DurableFile, _ number: UInt64) {
        guard !open.contains(where: { $0.number == number }) else { return }
        open.append((number, file))
        if open.count > LogFiles.openLimit { open.removeFirst() }
    }
}

/// Bytes for another thread, and the objects that keep them alive.
///
/// `@unchecked Sendable`: bytes that the engine has passed to a write never change.
private struct SharedMemory: @unchecked Sendable {
    let pieces: [UnsafeRawBufferPointer]
    let owners: [LogWrite.Piece]
}
