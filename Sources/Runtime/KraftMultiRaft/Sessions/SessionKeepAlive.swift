import KraftLoop
import Synchronization

/// Keeps a `GroupSession` from expiring, until `stop`. A timer touches the session, with a request
/// through the group's log, whenever the session has been idle for too long.
///
/// The timer and the touches run on the node's event loop. A task on the global executor wouldn't
/// do: it neither wakes up nor runs while the program's own tasks occupy all threads.
///
/// `@unchecked Sendable`: `timer` is loop-confined.
final class SessionKeepAlive: @unchecked Sendable {
    /// Proposes a change to the group's sessions, with a timeout, and returns the group's reply.
    typealias Change = @Sendable (SessionChange, Duration?) async throws(KraftError) -> [UInt8]

    let id: SessionID
    let group: GroupName
    let timeToLive: Duration
    private let window: SessionWindow
    private let loop: EventLoop
    private let change: Change
    private let lastUse: Mutex<ContinuousClock.Instant> = Mutex(.now)
    private let isTouching: Atomic<Bool> = Atomic(false)
    private var timer: LoopTimer?

    init(
        id: SessionID, group: GroupName, timeToLive: Duration, window: SessionWindow,
        loop: EventLoop, change: @escaping Change
    ) {
        (self.id, self.group, self.timeToLive) = (id, group, timeToLive)
        (self.window, self.loop, self.change) = (window, loop, change)
        let executor: LoopExecutor = LoopExecutor(loop)
        loop.execute { [self] in
            timer = LoopTimer(loop, everyMilliseconds: checkInterval.wholeMilliseconds) {
                [weak self] in
                guard let self else { return }
                Task(executorPreference: executor) { await self.touchIfIdle() }
            }
        }
    }

    func stop() { loop.execute { [self] in timer?.stop() } }

    /// Records that a command in the session was answered, which counts as a touch.
    func wasUsed() { lastUse.withLock { $0 = .now } }

    private var checkInterval: Duration { timeToLive / 12 }

    /// Touches the session if it would be idle for a third of its time to live by the next check.
    /// If that fails, the next check tries again.
    private func touchIfIdle() async {
        let idle: Duration = ContinuousClock.now - lastUse.withLock { $0 }
        guard idle + checkInterval >= timeToLive / 3, !window.isClosed,
            !isTouching.exchange(true, ordering: .relaxed)
        else { return }
        defer { isTouching.store(false, ordering: .relaxed) }
        try? await touch(timeout: timeToLive / 4)
    }

    /// Marks the session as used. The group's reply lists the sessions that aren't open, so it is
    /// empty on success.
    func touch(timeout: Duration?) async throws(KraftError) {
        let began: ContinuousClock.Instant = .now
        guard try await change(.touch([id]), timeout).isEmpty else {
            let error: KraftError = KraftError(
                .sessionExpired, "the session has expired", group: group)
            window.close(error)
            throw error
        }
        lastUse.withLock { $0 = max($0, began) }
    }

    func close(timeout: Duration?) async throws(KraftError) {
        stop()
        window.close(KraftError(.sessionExpired, "the session was closed", group: group))
        try await evenIfCancelled { [self] () async throws(KraftError) in
            _ = try await change(.close(id), timeout)
        }
    }
}
