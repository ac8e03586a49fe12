import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Runs blocking calls, such as file IO, on libuv's thread pool, so that the loop never waits.
extension EventLoop {
    /// Sets the size of libuv's thread pool, which the whole process shares. Has no effect if the
    /// environment sets it or the pool is already in use.
    package static func wantPool(threadCount: Int) {
        setenv("UV_THREADPOOL_SIZE", "\(threadCount)", 0)
    }

    /// Runs `body` on libuv's thread pool, then passes its result to `then` on the loop. `stop`
    /// waits for work in flight. Loop-confined; costs one allocation.
    package func work<Result: Sendable>(
        _ body: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void
    ) {
        preconditionOnLoop()
        let work = TypedWork(self, body, then)
        guard let request = kraft_uv_work_new(Unmanaged.passRetained(work as PoolWork).toOpaque())
        else { preconditionFailure("out of memory") }
        let status = uv_queue_work(uv, request, workRuns, workDone)
        precondition(status == 0, "libuv refuses work only without a callback")
    }
}

/// One job for the pool. It hides the result's type, because C callbacks can't be generic.
private class PoolWork {
    func run() { preconditionFailure("abstract") }
    func done() { preconditionFailure("abstract") }
}

/// The pool writes `result` and the loop reads it; libuv's own queue synchronizes them.
private final class TypedWork<Result: Sendable>: PoolWork {
    private let loop: EventLoop
    private let body: @Sendable () -> Result
    private let then: (Result) -> Void
    private var result: Result?

    init(
        _ loop: EventLoop, _ body: @escaping @Sendable () -> Result,
        _ then: @escaping (Result) -> Void
    ) {
        (self.loop, self.body, self.then) = (loop, body, then)
    }

    override func run() { result = body() }

    override func done() {
        loop.openTurn()
        guard let result else { preconditionFailure("work ended before it ran") }
        then(result)
    }
}

private func workRuns(_ request: UnsafeMutablePointer<uv_work_t>?) {
    guard let context = request?.pointee.data else { return }
    Unmanaged<PoolWork>.fromOpaque(context).takeUnretainedValue().run()
}

private func workDone(_ request: UnsafeMutablePointer<uv_work_t>?, _ status: Int32) {
    guard let request, let context = request.pointee.data else { return }
    let work = Unmanaged<PoolWork>.fromOpaque(context).takeRetainedValue()
    kraft_uv_request_free(request)
    work.done()
}
