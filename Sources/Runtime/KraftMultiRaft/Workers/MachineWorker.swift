import Dispatch
import KraftLoop
import Synchronization

/// Runs all work on one state machine that applies its commands off the event loop, because it is
/// slow or keeps its state on disk. The `NodeDriver` submits the work. `box` is always that
/// machine, with its type erased.
///
/// The work goes through a serial queue, in the order in which the loop submits it. So the machine
/// needs no lock, and a read sees every change that was submitted before it. The first error is
/// final: the worker reports it through `whenFailed` and fails all later work.
///
/// `@unchecked Sendable`: each variable belongs to the loop or to the queue.
final class MachineWorker: @unchecked Sendable {
    private static let queryLimit = 4_096
    private static let ended = KraftError(.unavailable, "the group no longer runs here")

    /// The serial queue and the folder for this group's name.
    private let lane: StateFolders.Lane
    let isOnDisk: Bool
    /// Records which entry is being applied, in case the machine crashes the process.
    let traps: CrashRecord
    /// Called on the queue.
    private let whenFailed: @Sendable (MachineWorker, KraftError) -> Void
    private let isEnded = Atomic(false)
    private let areQueriesEnded = Atomic(false)
    private let queryCount = Atomic(0)
    /// Results that the queue publishes for the loop. `digest` is current only while the
    /// `changeCount` beside it equals the loop's.
    private let known = Mutex<(size: StateSize?, digest: UInt64?, changeCount: Int)>((nil, nil, 0))

    /// How many changes the loop has submitted. Belongs to the loop.
    private var changeCount = 0
    /// Belongs to the loop.
    private var isSuspended: Bool = false

    // These variables belong to the queue.
    private var failure: KraftError?
    private var hasFolder = false
    /// The machine has stopped partway through a batch. Reads fail until a restore replaces the
    /// state.
    var isHalted = false

    init(
        _ lane: StateFolders.Lane, isOnDisk: Bool, traps: CrashRecord,
        whenFailed: @escaping @Sendable (MachineWorker, KraftError) -> Void
    ) {
        (self.lane, self.isOnDisk, self.traps, self.whenFailed) = (
            lane, isOnDisk, traps, whenFailed
        )
    }

    // MARK: On the loop

    /// Runs `body`, which may change the state, and then `then`, both on the queue. If the
    /// machine's disk fails, `then` gets the error instead of the result.
    func change<Value>(
        _ box: MachineBox, as job: StuckWorker.Job, _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Result<Value, KraftError>) -> Void
    ) {
        changeCount += 1
        lane.run(job) { [self] in
            then(
                use(box) {
                    let value = try body()
                    var size = box.measure()
                    if isOnDisk { size?.knownMemoryBytes = 0 }
                    known.withLock { $0.size = size }
                    return value
                })
        }
    }

    /// Like `change`, for work that leaves the state as it is. Fails with `overloaded` if
    /// `queryLimit` reads are waiting. Only the engine's own requests may bypass that limit, with
    /// `isBounded` false.
    func read<Value>(
        _ box: MachineBox, as job: StuckWorker.Job = .inspection, isBounded: Bool = true,
        _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Result<Value, KraftError>) -> Void
    ) {
        guard !isBounded || queryCount.load(ordering: .relaxed) < MachineWorker.queryLimit else {
            let reason = "the limit of \(MachineWorker.queryLimit) queries waits for the machine"
            return then(.failure(KraftError(.overloaded, reason)))
        }
        queryCount.add(1, ordering: .relaxed)
        lane.run(job) { [self] in
            queryCount.subtract(1, ordering: .relaxed)
            let halt = KraftError(.unavailable, "the group's commands can't be applied here")
            then(isHalted ? .failure(halt) : use(box, body))
        }
    }

    /// Like `read`, for a caller's query. The query fails at its deadline, when it is cancelled, and
    /// after `endQueries`. A `RelationalStateMachine` is interrupted then; other machines run on.
    ///
    /// - Parameter isCancelled: Called on the queue. Once true, it must stay true.
    func query<Value>(
        _ box: MachineBox, deadline: Instant, isCancelled: @escaping @Sendable () -> Bool,
        _ body: @escaping @Sendable () -> Value,
        then: @escaping @Sendable (Result<Value, KraftError>) -> Void
    ) {
        @Sendable func reasonToEnd() -> KraftError? {
            if areQueriesEnded.load(ordering: .relaxed) { return MachineWorker.ended }
            if Instant.loopClock >= deadline { return .lateQuery(nil) }
            return isCancelled() ? .cancelled() : nil
        }
        read(box, as: .query) { () -> Result<Value, KraftError> in
            if let error = reasonToEnd() { return .failure(error) }
            guard let tables = box.tables else { return .success(body()) }
            tables.interruptQueries { reasonToEnd() != nil }
            defer { tables.interruptQueries(when: nil) }
            let answer: Value = body()
            // An interrupted machine answers with a refusal, which must not reach the caller.
            return reasonToEnd().map { .failure($0) } ?? .success(answer)
        } then: { result in
            then(result.flatMap { $0 })
        }
    }

    /// Ends the running query and all later ones. Other work goes on.
    func endQueries() { areQueriesEnded.store(true, ordering: .relaxed) }

    /// The size of the state after the last completed change.
    var size: StateSize? { known.withLock { $0.size } }

    /// The digest of the current state. Nil unless a call of `digest` has completed since the last
    /// change was submitted.
    var knownDigest: UInt64? { known.withLock { $0.changeCount == changeCount ? $0.digest : nil } }

    func digest(_ box: MachineBox) -> Later<UInt64> {
        box.later { [self, changeCount] box in
            let earlier = known.withLock { $0.changeCount == changeCount ? $0.digest : nil }
            let digest = earlier ?? box.digest()
            if box.diskFailure == nil {
                known.withLock { ($0.digest, $0.changeCount) = (digest, changeCount) }
            }
            return digest
        }
    }

    /// Keeps all work waiting until `resume` or `end`.
    func suspend() {
        if !isSuspended { lane.suspend() }
        isSuspended = true
    }

    func resume() {
        if isSuspended { lane.resume() }
        isSuspended = false
    }

    /// Closes the machine. Work that hasn't started yet fails.
    func end(_ box: MachineBox) {
        isEnded.store(true, ordering: .relaxed)
        endQueries()
        lane.run(.closing) { [self] in close(box) }
        resume()
    }

    // MARK: On the queue

    private func use<Value>(
        _ box: MachineBox, _ body: () throws -> Value
    ) -> Result<Value, KraftError> {
        if let failure { return .failure(failure) }
        guard !isEnded.load(ordering: .relaxed) else { return .failure(MachineWorker.ended) }
        do {
            let value = try body()
            if isOnDisk, let error = box.diskFailure { throw error }
            return .success(value)
        } catch {
            let failure = KraftError(.unavailable, "the state machine has failed: \(error)")
            self.failure = failure
            whenFailed(self, failure)
            return .failure(failure)
        }
    }

    /// Opens a machine on disk in its folder. Returns the checkpoint that the machine finds there.
    func open(_ box: MachineBox) throws -> DiskCheckpoint? {
        try lane.makeFolder()
        hasFolder = true
        return try box.open(in: lane.folder.path)
    }

    /// Gives a machine on disk an empty folder, unless it has one.
    func begin(_ box: MachineBox) throws {
        guard isOnDisk, !hasFolder else { return }
        try lane.removeFolder()
        _ = try open(box)
    }

    func persist(_ checkpoint: DiskCheckpoint, _ box: MachineBox) throws {
        try box.persist(checkpoint)
        lane.notePersisted(checkpoint)
    }

    func close(_ box: MachineBox) {
        if hasFolder { box.close() }
        hasFolder = false
    }
}

/// A future: the result of work that a worker may not have finished yet.
///
/// `@unchecked Sendable`: the result is written once, before `done` lets anybody read it.
final class Later<Value: Sendable>: @unchecked Sendable {
    private let done = DispatchGroup()
    private var result: Result<Value, KraftError>?

    init(_ result: Result<Value, KraftError>? = nil) {
        self.result = result
        if result == nil { done.enter() }
    }

    func end(_ result: Result<Value, KraftError>) {
        self.result = result
        done.leave()
    }

    func wait() -> Result<Value, KraftError> {
        done.wait()
        guard let result else { preconditionFailure("done without a result") }
        return result
    }

    private var isDone: Bool { done.wait(timeout: .now()) == .success }

    /// Waits for the result without blocking a thread. The default timeout is long, because the
    /// worker may have to read a whole state.
    func value(within time: Duration = .seconds(600)) async throws(KraftError) -> Value {
        if !isDone { await done.awaitEmpty(within: time) }
        guard isDone else { throw .lateQuery(nil) }
        return try wait().get()
    }
}

extension DispatchGroup {
    /// Returns when the group is empty, the time is over or the task is cancelled.
    fileprivate func awaitEmpty(within time: Duration) async {
        let (stream, waiting) = AsyncStream.makeStream(of: Void.self)
        notify(queue: .global()) { waiting.finish() }
        let timer = Task {
            try await Task.sleep(for: time)
            waiting.finish()
        }
        for await _ in stream {}
        timer.cancel()
    }
}

extension MachineBox {
    var worker: MachineWorker? {
        get { anyWorker.map { unsafeDowncast($0, to: MachineWorker.self) } }
        set { anyWorker = newValue }
    }

    /// The size of the state. Call this on the loop.
    var size: StateSize? { worker == nil ? measure() : worker?.size }

    /// Runs `body` on the machine once all submitted work is applied. If the machine has no worker,
    /// `body` runs at once.
    func later<Value>(
        isBounded: Bool = true, _ body: @escaping @Sendable (MachineBox) throws -> Value
    ) -> Later<Value> {
        guard let worker else {
            return Later(Result { try body(self) }.mapError { KraftError(.storage, "\($0)") })
        }
        let later = Later<Value>()
        worker.read(self, isBounded: isBounded, { try body(self) }, then: later.end)
        return later
    }

    func laterDigest() -> Later<UInt64> { worker?.digest(self) ?? Later(.success(digest())) }

    /// Nil if the machine has a worker and has changed since `laterDigest`.
    var knownDigest: UInt64? { worker == nil ? digest() : worker?.knownDigest }

    /// Like `snapshot`, but the first piece may have to wait for the worker.
    func laterSnapshot(after checkpoint: DiskCheckpoint?) -> any StateSnapshot {
        guard let worker else { return snapshot() }
        return AwaitedSnapshot(
            later: later(isBounded: false) { box in
                if let checkpoint { try worker.persist(checkpoint, box) }
                return box.snapshot()
            })
    }
}

/// A snapshot that a worker has yet to take. Writing the first piece blocks until the worker is
/// done.
private struct AwaitedSnapshot: StateSnapshot {
    var later: Later<any StateSnapshot>?
    var snapshot: (any StateSnapshot)?
    var refusal: KraftError?

    var failure: (any Error)? { refusal ?? snapshot?.failure }

    mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        switch later.take()?.wait() {
        case .success(let taken): snapshot = taken
        case .failure(let error): refusal = error
        case nil: break
        }
        return snapshot?.writePiece(into: &writer) ?? false
    }
}
