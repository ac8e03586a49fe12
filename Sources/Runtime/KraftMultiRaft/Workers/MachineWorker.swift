import Dispatch
import KraftLoop
import Synchronization

/// Does everything with one state machine that is off the loop, in the order in which the loop asks.
///
/// `@unchecked Sendable`: each variable belongs to the loop or to the queue.
final class MachineWorker: @unchecked Sendable {
    private static let queryLimit = 4_096

    private let lane: StateFolders.Lane
    let isOnDisk: Bool
    let traps: TrapNote
    /// Called on the queue.
    private let whenFailed: @Sendable (MachineWorker, KraftError) -> Void
    private let isEnded = Atomic(false)
    private let queryCount = Atomic(0)
    private let known = Mutex<(size: StateSize?, digest: UInt64?, changeCount: Int)>((nil, nil, 0))

    /// The loop's: how often it has asked for a change.
    private var changeCount = 0

    // The queue's.
    private var failure: KraftError?
    private var hasFolder = false
    /// The machine is in the middle of some work, and only a restore gets it out.
    var isHalted = false

    init(
        _ lane: StateFolders.Lane, isOnDisk: Bool, traps: TrapNote,
        whenFailed: @escaping @Sendable (MachineWorker, KraftError) -> Void
    ) {
        (self.lane, self.isOnDisk, self.traps, self.whenFailed) = (
            lane, isOnDisk, traps, whenFailed
        )
    }

    // MARK: On the loop

    /// Runs `body`, and then `then`, on the queue. If the machine's disk fails, `then` gets only that.
    func change<Value>(
        _ box: MachineBox, _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Result<Value, KraftError>) -> Void
    ) {
        changeCount += 1
        lane.run { [self] in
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

    /// Like `change`, for what leaves the state as it is. Only the engine's requests may pass the limit.
    func read<Value>(
        _ box: MachineBox, isBounded: Bool = true, _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Result<Value, KraftError>) -> Void
    ) {
        guard !isBounded || queryCount.load(ordering: .relaxed) < MachineWorker.queryLimit else {
            let reason = "the limit of \(MachineWorker.queryLimit) queries waits for the machine"
            return then(.failure(KraftError(.overloaded, reason)))
        }
        queryCount.add(1, ordering: .relaxed)
        lane.run { [self] in
            queryCount.subtract(1, ordering: .relaxed)
            let halt = KraftError(.unavailable, "the group's commands can't be applied here")
            then(isHalted ? .failure(halt) : use(box, body))
        }
    }

    /// As of the last change that has ended.
    var size: StateSize? { known.withLock { $0.size } }

    /// Nil unless `digest` has been asked since the last change, and has answered.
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

    /// What hasn't begun yet fails.
    func end(_ box: MachineBox) {
        isEnded.store(true, ordering: .relaxed)
        lane.run { [self] in close(box) }
    }

    // MARK: On the queue

    private func use<Value>(
        _ box: MachineBox, _ body: () throws -> Value
    ) -> Result<Value, KraftError> {
        if let failure { return .failure(failure) }
        guard !isEnded.load(ordering: .relaxed) else {
            return .failure(KraftError(.unavailable, "the group no longer runs here"))
        }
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

/// What a worker will have found out.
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

    /// The time is long, because the worker may have to read a whole state.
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

    /// For the loop.
    var size: StateSize? { worker == nil ? measure() : worker?.size }

    /// Looks at the machine as it is when all that it was given is applied. At once, unless it has a worker.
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
