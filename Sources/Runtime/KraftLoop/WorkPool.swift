import CKraftUV
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The threads that run blocking calls for all loops of the process. Any thread may call it.
///
/// The threads never end, and nothing waits for them when the process exits. So a program may exit
/// at any time, from any thread. That is why this isn't libuv's pool, which libuv joins and
/// destroys at exit: a job that is stuck would hang the exit, and a later job would abort it.
package final class WorkPool: Sendable {
    package static let shared: WorkPool = WorkPool()

    private struct State {
        /// A queue of two stacks: the oldest job is the last of `leaving`. The callers bound it.
        var arriving: [PoolWork] = []
        var leaving: [PoolWork] = []
        /// `threadCount <= width`. The missing threads start with the next job.
        var threadCount: Int = 0
        var width: Int = 4
    }

    private let state: Mutex<State> = Mutex(State())
    /// Counts the queued jobs. Unsafe, but a semaphore is thread-safe, and it is never freed.
    nonisolated(unsafe) private let queued: UnsafeMutablePointer<uv_sem_t> = .allocate(capacity: 1)

    private init() {
        let status = uv_sem_init(queued, 0)
        precondition(status == 0, "\(LoopError(status, "make a semaphore"))")
        // Several nodes in one process may want more threads than one of them asks for.
        let wanted = getenv("UV_THREADPOOL_SIZE").flatMap { Int(String(cString: $0)) }
        widen(to: min(wanted ?? 0, 1_024))
    }

    /// The most jobs that run at once.
    package var width: Int { state.withLock { $0.width } }

    /// Lets at least `width` jobs run at once. The pool never shrinks.
    package func widen(to width: Int) { state.withLock { $0.width = max($0.width, width) } }

    /// Queues a job. Jobs start in the order in which they were queued.
    func add(_ work: PoolWork) {
        state.withLock { state in
            state.arriving.append(work)
            while state.threadCount < state.width {
                var thread = kraft_thread()
                // State machines are restored here. The default follows the process's limit.
                var options = uv_thread_options_t()
                options.flags = UInt32(UV_THREAD_HAS_STACK_SIZE.rawValue)
                options.stack_size = 8 << 20
                let status = uv_thread_create_ex(
                    &thread.id, &options, { _ in WorkPool.shared.serve() }, nil)
                guard status == 0 else {
                    // Fewer threads are only slower, and the next job tries again.
                    precondition(state.threadCount > 0, "\(LoopError(status, "start a thread"))")
                    return
                }
                state.threadCount += 1
            }
        }
        uv_sem_post(queued)
    }

    private func serve() {
        kraft_block_sigpipe()
        while true {
            uv_sem_wait(queued)
            let work = state.withLock { state in
                if state.leaving.isEmpty {
                    swap(&state.arriving, &state.leaving)
                    state.leaving.reverse()
                }
                return state.leaving.removeLast()
            }
            work.run()
        }
    }
}
