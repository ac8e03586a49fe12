import CKraftUV
import Synchronization

/// Receives the events that belong to no connection. Called on the loop.
package protocol EventLoopDelegate: AnyObject {
    /// The deadline given to `armTimer` has passed.
    func loopTimerFired()
    /// Called once after all callbacks of a turn in which something happened.
    func loopTurnEnds()
}

/// One thread that owns one libuv loop. A node runs its network IO and its timers on it.
///
/// State that only this thread touches is called *loop-confined*, and needs no lock. Loop-confined
/// members may be used only on that thread (and before `start`). Other threads hand work over with
/// `execute`, which queues a job in the inbox and wakes the loop once for a whole batch. Code on
/// the loop must never block: `work` runs blocking calls on a thread pool, and delivers their
/// results on the loop.
///
/// The loop works in *turns*, so that its owner can batch:
///
/// 1. The first callback opens a turn and reads the clock. `now` keeps that time until the turn
///    ends.
/// 2. libuv delivers the events that are ready: received bytes, jobs, finished work, the timer.
/// 3. The Swift tasks that were queued through `LoopExecutor` run.
/// 4. The delegate gets `loopTurnEnds`, once for all of the above. It can act on everything that
///    the turn has collected, and call `requestTurn` if work is left.
///
/// The loop keeps each object with an open handle alive. `stop` closes them all, and the thread
/// ends when the work in flight is done. The loop knows nothing of Raft or of formats.
///
/// `@unchecked Sendable`: the state that other threads use is protected by `inbox`'s mutex; the
/// rest is loop-confined.
package final class EventLoop: @unchecked Sendable {
    package typealias Job = @Sendable () -> Void

    /// Work that other threads hand to the loop.
    private struct Inbox {
        var jobs: [Job] = []
        var tasks: [LoopTask] = []
        /// A wake-up is in flight, so no other is needed until the loop has emptied the inbox.
        var isWoken = false
        /// The async handle is being closed and must not be used any more.
        var isClosed = false
    }

    let uv: UnsafeMutablePointer<uv_loop_t>
    private let async: UnsafeMutablePointer<uv_async_t>
    private let timer: UnsafeMutablePointer<uv_timer_t>
    private let prepare: UnsafeMutablePointer<uv_prepare_t>
    private let check: UnsafeMutablePointer<uv_check_t>
    let workInFlight: WorkInFlight
    private let inbox = Mutex(Inbox())
    /// How many threads are about to use the async handle. It rises only under the inbox's mutex.
    private let wakerCount = Atomic<Int>(0)

    private var thread = kraft_thread()
    /// Holds the thread back until `thread` is set.
    private let startGate = UnsafeMutablePointer<uv_sem_t>.allocate(capacity: 1)
    private var isStarted = false
    private var isStopping = false
    /// The other half of the double buffer of jobs.
    private var spareJobs: [Job] = []
    /// Tasks to run in this turn, and the other half of their double buffer.
    private var tasks: [LoopTask] = []
    private var spareTasks: [LoopTask] = []
    /// The deadline for which the timer is armed; `.max` if it isn't.
    private var armedFor = UInt64.max
    /// Exclusivity is unchecked here and for `turnTime`: each request reads them.
    @exclusivity(unchecked) private var turnIsOpen = false
    private var wantsAnotherTurn = false
    @exclusivity(unchecked) private var turnTime: UInt64 = 0
    private var atExit: [Job] = []
    /// Keeps objects with an open handle alive, and lets `stop` close them.
    private var resources: [ObjectIdentifier: any LoopResource] = [:]

    /// Shared by all connections: each read is delivered before the next one is made.
    let readBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 256 << 10, alignment: 64)
    /// Likewise, for what a read has decrypted and what is encrypted for one write.
    let (plainBytes, sealedBytes) = (ScratchBytes(), ScratchBytes())

    /// Loop-confined.
    var names = NameService.shared

    /// Loop-confined. Not a weak reference, which would make each retain more expensive. Cleared
    /// when the loop stops.
    package var delegate: (any EventLoopDelegate)?

    package init() throws(LoopError) {
        var status: Int32 = 0
        guard let uv = kraft_uv_loop_new(&status) else {
            throw LoopError(status, "make an event loop")
        }
        // Of these handles only the async one can fail (no file descriptor left). The loop is
        // useless without it, and nothing else has to be closed yet.
        guard let async = kraft_uv_async_new(uv, loopWoken, uv, &status) else {
            _ = kraft_uv_loop_free(uv)
            throw LoopError(status, "make an event loop's wake-up")
        }
        guard
            let timer = kraft_uv_timer_new(uv, uv, &status),
            let prepare = kraft_uv_prepare_new(uv, uv, &status),
            let check = kraft_uv_check_new(uv, uv, &status)
        else { fatalError("out of memory") }
        (self.uv, self.async, self.timer) = (uv, async, timer)
        (self.prepare, self.check) = (prepare, check)
        workInFlight = WorkInFlight(uv)
        let context = Unmanaged.passUnretained(self).toOpaque()
        async.pointee.data = context
        timer.pointee.data = context
        prepare.pointee.data = context
        check.pointee.data = context
        uv_sem_init(startGate, 0)
        uv_prepare_start(prepare, loopPrepared)
        uv_check_start(check, loopChecked)
    }

    deinit {
        precondition(!isStarted || isStopping, "an event loop was released while it was running")
        if !isStarted {
            closeOwnHandles()
            workInFlight.close()
            uv_run(uv, UV_RUN_DEFAULT)
            _ = kraft_uv_loop_free(uv)
        }
        readBuffer.deallocate()
        uv_sem_destroy(startGate)
        startGate.deallocate()
    }

    // MARK: Start and stop

    /// Starts the thread. May be called once.
    package func start() throws(LoopError) {
        precondition(!isStarted, "an event loop is started once")
        isStarted = true
        let context = Unmanaged.passRetained(self)
        var started = kraft_thread()
        let status = uv_thread_create(&started.id, loopThread, context.toOpaque())
        guard status == 0 else {
            context.release()
            isStarted = false
            throw LoopError(status, "start a thread")
        }
        thread = started
        uv_sem_post(startGate)
    }

    /// Closes everything on the loop, and ends its thread when work in flight is done. `then` runs
    /// last on that thread. Calling it again while it is in progress is harmless.
    package func stop(then: @escaping Job = {}) {
        execute { [self] in
            atExit.append(then)
            guard !isStopping else { return }
            isStopping = true
            delegate = nil
            for resource in Array(resources.values) { resource.closeNow() }
            closeOwnHandles()
        }
    }

    /// Waits for the thread to end. Call it once, and not on the loop.
    package func join() {
        precondition(!isOnLoop, "an event loop can't wait for itself")
        var ending = thread
        uv_thread_join(&ending.id)
    }

    private func closeOwnHandles() {
        inbox.withLock { $0.isClosed = true }
        while wakerCount.load(ordering: .acquiring) > 0 { uv_sleep(1) }
        for handle in [
            kraft_uv_handle(async), kraft_uv_handle(timer), kraft_uv_handle(prepare),
            kraft_uv_handle(check),
        ] { uv_close(handle, freeHandle) }
    }

    fileprivate func runThread() {
        kraft_block_sigpipe()
        let trapStack = kraft_trap_stack_new()
        defer { kraft_trap_stack_free(trapStack) }
        uv_sem_wait(startGate)
        uv_run(uv, UV_RUN_DEFAULT)
        precondition(isStopping, "an event loop ran out of handles before it was stopped")
        workInFlight.close()
        uv_run(uv, UV_RUN_DEFAULT)
        let status = kraft_uv_loop_free(uv)
        precondition(status == 0, "an event loop was left with an open handle")
        // Jobs that arrived between the last turn and the closing of the inbox.
        runJobs()
        for task in tasks { task.runOnGlobalExecutor() }
        tasks = []
        for job in atExit { job() }
        atExit = []
    }

    package var isOnLoop: Bool { kraft_thread_is_current(thread) != 0 }

    package func preconditionOnLoop() {
        precondition(isOnLoop || !isStarted, "must be called on the loop")
    }

    // MARK: Jobs from other threads

    /// Runs `job` on the loop, soon and in order. Can be called from any thread. After `stop` it
    /// drops the job and returns false; an accepted job always runs.
    @discardableResult
    package func execute(_ job: @escaping Job) -> Bool { post { $0.jobs.append(job) } }

    /// Runs a task's next piece on the loop soon. Can be called from any thread. Does nothing and
    /// returns false if the loop is ending.
    func enqueue(_ task: LoopTask) -> Bool {
        if isOnLoop {
            guard !isStopping else { return false }
            tasks.append(task)
            requestTurn()
            return true
        }
        return post { $0.tasks.append(task) }
    }

    /// Makes the loop end a turn soon. Can be called from any thread.
    package func wake() {
        if isOnLoop { requestTurn() } else { post { _ in } }
    }

    /// Adds to the inbox and wakes the loop. Returns false if the inbox is closed.
    @discardableResult @inline(__always)
    private func post(_ add: (inout Inbox) -> Void) -> Bool {
        var mustWake: Bool = false
        let isOpen: Bool = inbox.withLock { inbox in
            guard !inbox.isClosed else { return false }
            add(&inbox)
            (mustWake, inbox.isWoken) = (!inbox.isWoken, true)
            if mustWake { wakerCount.add(1, ordering: .relaxed) }
            return true
        }
        guard mustWake else { return isOpen }
        // Outside the mutex: the loop often takes this thread's core, and would then wait for it.
        uv_async_send(async)
        wakerCount.subtract(1, ordering: .releasing)
        return true
    }

    fileprivate func runJobs() {
        openTurn()
        inbox.withLock { inbox in
            swap(&inbox.jobs, &spareJobs)
            if !inbox.tasks.isEmpty {
                tasks += inbox.tasks
                inbox.tasks.removeAll(keepingCapacity: true)
            }
            inbox.isWoken = false
        }
        for job in spareJobs { job() }
        spareJobs.removeAll(keepingCapacity: spareJobs.count < 4_096)
    }

    // MARK: Time and turns

    /// Nanoseconds on the monotonic clock. Can be read from any thread.
    ///
    /// Unlike libuv's clock, it runs while the machine is suspended. Otherwise a leader would wake
    /// up with a lease that has ended for all other nodes.
    @inline(__always) package static var clock: UInt64 {
        var time = timespec()
        #if os(Linux)
            clock_gettime(CLOCK_BOOTTIME, &time)
        #else
            // On macOS, this is `mach_continuous_time`.
            clock_gettime(CLOCK_MONOTONIC_RAW, &time)
        #endif
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    /// Milliseconds since 1970 on the wall clock, which may jump; 0 if the system can't tell. Can
    /// be read from any thread.
    package static var wallClockMilliseconds: UInt64 {
        var time = uv_timeval64_t()
        guard uv_gettimeofday(&time) == 0, time.tv_sec > 0 else { return 0 }
        return UInt64(time.tv_sec) * 1_000 + UInt64(max(0, time.tv_usec)) / 1_000
    }

    /// The time of the current turn's first callback. Loop-confined.
    package var now: UInt64 { turnIsOpen ? turnTime : EventLoop.clock }

    /// Calls `loopTimerFired` at `deadline` (on `clock`), at most about a millisecond late. Only
    /// the earliest deadline since the timer last fired counts; arming a later one costs nothing.
    package func armTimer(at deadline: UInt64) {
        // An overdue timer is armed again, because libuv doesn't count the time of a suspend.
        guard deadline < armedFor || armedFor < turnTime, !isStopping else { return }
        armedFor = min(armedFor, deadline)
        let span: UInt64 = min(armedFor - min(armedFor, EventLoop.clock), .max / 2)
        // libuv counts whole milliseconds of its own clock. Round up, so that the timer is never
        // early.
        let due: UInt64 = span == 0 ? 0 : (uv_hrtime() + span + 999_999) / 1_000_000
        let loopTime = uv_now(uv)
        uv_timer_start(timer, loopTimerCame, due > loopTime ? due - loopTime : 0, 0)
    }

    fileprivate func timerCame() {
        armedFor = .max
        openTurn()
        delegate?.loopTimerFired()
    }

    /// Opens a turn if none is open. Every callback calls this first.
    @inline(__always)
    func openTurn() {
        guard !turnIsOpen else { return }
        turnIsOpen = true
        turnTime = EventLoop.clock
    }

    /// Makes one more turn end before the loop waits again, for a driver that has work left.
    package func requestTurn() {
        wantsAnotherTurn = true
        openTurn()
    }

    @inline(__always)
    fileprivate func endTurn() {
        guard turnIsOpen, !isStopping else { return }
        wantsAnotherTurn = false
        if !tasks.isEmpty { runTasks() }
        delegate?.loopTurnEnds()
        turnIsOpen = false
    }

    /// Tasks that arrive meanwhile wait for the next turn, so that the loop's own events are
    /// handled.
    private func runTasks() {
        swap(&tasks, &spareTasks)
        for task in spareTasks { task.run() }
        spareTasks.removeAll(keepingCapacity: true)
    }

    /// Called before the loop waits: timers and closed handles may have opened a turn since the
    /// check.
    fileprivate func prepared() {
        endTurn()
        if wantsAnotherTurn { post { _ in } }
    }

    /// Called after the loop has polled for IO.
    fileprivate func checked() {
        endTurn()
        if wantsAnotherTurn { openTurn() }
    }

    // MARK: Resources

    func adopt(_ resource: some LoopResource) { resources[ObjectIdentifier(resource)] = resource }
    func release(_ resource: some LoopResource) {
        resources.removeValue(forKey: ObjectIdentifier(resource))
    }
    package var isStopped: Bool { isStopping }
}

/// An object with an open handle.
protocol LoopResource: AnyObject {
    /// Closes the handle without waiting for anything.
    func closeNow()
}

// MARK: C callbacks: free functions, so that no isolation is checked on the way in

private func loop(_ context: UnsafeMutableRawPointer?) -> EventLoop {
    guard let context else { preconditionFailure("a callback without its context") }
    return Unmanaged<EventLoop>.fromOpaque(context).takeUnretainedValue()
}

private func loopThread(_ context: UnsafeMutableRawPointer?) {
    guard let context else { preconditionFailure("a thread without its context") }
    Unmanaged<EventLoop>.fromOpaque(context).takeRetainedValue().runThread()
}

private func loopWoken(_ handle: UnsafeMutablePointer<uv_async_t>?) {
    loop(handle?.pointee.data).runJobs()
}

private func loopTimerCame(_ handle: UnsafeMutablePointer<uv_timer_t>?) {
    loop(handle?.pointee.data).timerCame()
}

private func loopPrepared(_ handle: UnsafeMutablePointer<uv_prepare_t>?) {
    loop(handle?.pointee.data).prepared()
}

private func loopChecked(_ handle: UnsafeMutablePointer<uv_check_t>?) {
    loop(handle?.pointee.data).checked()
}

func freeHandle(_ handle: UnsafeMutablePointer<uv_handle_t>?) {
    guard let handle else { return }
    kraft_uv_handle_free(handle)
}
