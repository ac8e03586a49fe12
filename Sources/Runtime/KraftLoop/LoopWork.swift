import CKraftUV
import Synchronization

/// Runs blocking calls, such as file IO, on the `WorkPool`, so that the loop never waits.
extension EventLoop {
    /// Runs `body` on the thread pool, then passes its result to `then` on the loop. `stop` waits
    /// for work in flight. Loop-confined; costs one allocation.
    package func work<Result: Sendable>(
        _ body: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void
    ) {
        preconditionOnLoop()
        workInFlight.add(TypedWork(self, body, then))
    }
}

/// The jobs that one loop has given to the pool. It wakes the loop when they have run, and keeps
/// the loop alive until then. The loop's inbox can't do that, because `stop` closes it at once.
///
/// `@unchecked Sendable`: the pool uses only `finish`; the rest is loop-confined.
final class WorkInFlight: @unchecked Sendable {
    private let async: UnsafeMutablePointer<uv_async_t>
    /// The jobs that have run, and the other half of their double buffer.
    private let finished: Mutex<[PoolWork]> = Mutex([])
    private var spare: [PoolWork] = []
    /// How many threads are about to use the async handle. It rises only under the mutex.
    private let wakerCount: Atomic<Int> = Atomic(0)
    /// The jobs whose results aren't delivered yet. The handle is referenced while there are any.
    private var count: Int = 0
    private var isClosed: Bool = false

    init(_ uv: UnsafeMutablePointer<uv_loop_t>) {
        var status: Int32 = 0
        // A loop's async handles share one file descriptor, which is open already.
        guard let async = kraft_uv_async_new(uv, workFinished, uv, &status) else {
            fatalError("out of memory")
        }
        self.async = async
        async.pointee.data = Unmanaged.passUnretained(self).toOpaque()
        uv_unref(kraft_uv_handle(async))
    }

    fileprivate func add(_ work: PoolWork) {
        precondition(!isClosed, "work for an event loop that has ended")
        if count == 0 { uv_ref(kraft_uv_handle(async)) }
        count += 1
        WorkPool.shared.add(work)
    }

    /// Called on the pool.
    fileprivate func finish(_ work: PoolWork) {
        let mustWake = finished.withLock { finished in
            finished.append(work)
            guard finished.count == 1 else { return false }
            wakerCount.add(1, ordering: .relaxed)
            return true
        }
        guard mustWake else { return }
        uv_async_send(async)
        wakerCount.subtract(1, ordering: .releasing)
    }

    fileprivate func deliver() {
        finished.withLock { swap(&$0, &spare) }
        for work in spare { work.done() }
        count -= spare.count
        spare.removeAll(keepingCapacity: true)
        if count == 0 { uv_unref(kraft_uv_handle(async)) }
    }

    /// Closes the handle. The loop must run once more to free it.
    func close() {
        precondition(count == 0, "an event loop ended with work in flight")
        isClosed = true
        while wakerCount.load(ordering: .acquiring) > 0 { uv_sleep(1) }
        uv_close(kraft_uv_handle(async), freeHandle)
    }
}

/// One job for the pool. It hides the result's type.
///
/// `@unchecked Sendable`: one thread at a time has it, and mutexes order the handovers.
class PoolWork: @unchecked Sendable {
    /// Called on the pool.
    func run() { preconditionFailure("abstract") }
    /// Called on the loop, after `run`.
    func done() { preconditionFailure("abstract") }
}

private final class TypedWork<Result: Sendable>: PoolWork, @unchecked Sendable {
    private let loop: EventLoop
    // `done` releases these, because the pool may be the last to release the job, and what they
    // hold may be loop-confined.
    private var body: (@Sendable () -> Result)?
    private var then: ((Result) -> Void)?
    private var result: Result?

    init(
        _ loop: EventLoop, _ body: @escaping @Sendable () -> Result,
        _ then: @escaping (Result) -> Void
    ) {
        (self.loop, self.body, self.then) = (loop, body, then)
    }

    override func run() {
        result = body?()
        loop.workInFlight.finish(self)
    }

    override func done() {
        loop.openTurn()
        guard let result = result.take() else { preconditionFailure("work ended before it ran") }
        then?(result)
        (body, then) = (nil, nil)
    }
}

private func workFinished(_ handle: UnsafeMutablePointer<uv_async_t>?) {
    guard let context = handle?.pointee.data else {
        preconditionFailure("a callback without its context")
    }
    Unmanaged<WorkInFlight>.fromOpaque(context).takeUnretainedValue().deliver()
}
