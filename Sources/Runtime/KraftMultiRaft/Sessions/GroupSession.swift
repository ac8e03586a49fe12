import KraftLoop
import Synchronization

/// A session of one group. Commands that are proposed in it take effect once, even if they are
/// retried because a leader was lost. Created by `Group.openSession`.
///
/// While this object lives, the node touches the session before it has been idle for a third of its
/// time to live, however busy the program's tasks are. It therefore expires only if the group can't
/// be reached for the rest of that time, or if the node stops. `close` ends it at once. If the
/// object is merely released, the session expires by itself.
///
/// <!-- snippet: let visits: Group<Tally> -->
/// ```swift
/// let session = try await visits.openSession(ttl: .seconds(60))
/// _ = try await visits.propose(1, session: session)
/// try await session.close()
/// ```
public final class GroupSession: Sendable {
    public let id: SessionID
    public let group: GroupName
    public let timeToLive: Duration

    let window: SessionWindow
    private let life: SessionLife
    private let keeper: KeepAliveTimer

    init(
        id: SessionID, group: GroupName, timeToLive: Duration, loop: EventLoop,
        change: @escaping @Sendable (SessionChange, Duration?) async throws(KraftError) -> [UInt8]
    ) {
        self.id = id
        self.group = group
        self.timeToLive = timeToLive
        window = SessionWindow(group: group)
        life = SessionLife(
            id: id, group: group, timeToLive: timeToLive, window: window, change: change)
        keeper = KeepAliveTimer(life, on: loop)
    }

    deinit { keeper.stop() }

    /// Marks the session as used now. Only needed if you can't wait for the node to do this.
    /// Throws `sessionExpired` if the session has expired.
    public func touch(timeout: Duration? = nil) async throws(KraftError) {
        try await life.touch(timeout: timeout)
    }

    /// Ends the session. Later proposals in it fail with `sessionExpired`. If this throws, the
    /// session will expire by itself.
    public func close(timeout: Duration? = nil) async throws(KraftError) {
        keeper.stop()
        window.close(.sessionExpired(group, "the session was closed"))
        try await life.close(timeout: timeout)
    }

    /// A command in the session was answered.
    func wasUsed() { life.wasUsed() }
}

/// Keeps a session alive from the node's loop. A task on the global executor wouldn't do: it neither
/// wakes up nor runs while the program's own tasks occupy all threads.
///
/// `@unchecked Sendable`: `timer` is loop-confined.
private final class KeepAliveTimer: @unchecked Sendable {
    private let loop: EventLoop
    private var timer: LoopTimer?

    init(_ life: SessionLife, on loop: EventLoop) {
        self.loop = loop
        let executor = LoopExecutor(loop)
        let interval = UInt64(life.checkInterval / .milliseconds(1))
        loop.execute { [self] in
            timer = LoopTimer(loop, everyMilliseconds: interval) {
                Task(executorPreference: executor) { await life.touchIfIdle() }
            }
        }
    }

    func stop() { loop.execute { [self] in timer?.stop() } }
}

/// The state shared by the handle and the timer that keeps the session alive. The timer must not
/// keep the handle alive.
private final class SessionLife: Sendable {
    private let id: SessionID
    private let group: GroupName
    private let timeToLive: Duration
    private let window: SessionWindow
    private let change: @Sendable (SessionChange, Duration?) async throws(KraftError) -> [UInt8]
    private let lastUse = Mutex(ContinuousClock.now)
    private let isTouching = Atomic(false)

    init(
        id: SessionID, group: GroupName, timeToLive: Duration, window: SessionWindow,
        change: @escaping @Sendable (SessionChange, Duration?) async throws(KraftError) -> [UInt8]
    ) {
        (self.id, self.group, self.timeToLive) = (id, group, timeToLive)
        (self.window, self.change) = (window, change)
    }

    func wasUsed() { lastUse.withLock { $0 = .now } }

    /// How often to call `touchIfIdle`.
    var checkInterval: Duration { timeToLive / 12 }

    /// Touches the session if it would be idle for a third of its time to live by the next check. If
    /// that fails, the next check tries again.
    func touchIfIdle() async {
        let idle = ContinuousClock.now - lastUse.withLock { $0 }
        guard idle + checkInterval >= timeToLive / 3, !window.isClosed,
            !isTouching.exchange(true, ordering: .relaxed)
        else { return }
        defer { isTouching.store(false, ordering: .relaxed) }
        try? await touch(timeout: timeToLive / 4)
    }

    func touch(timeout: Duration?) async throws(KraftError) {
        let began = ContinuousClock.now
        guard try await change(.touch([id]), timeout).isEmpty else {
            let error = KraftError.sessionExpired(group, "the session has expired")
            window.close(error)
            throw error
        }
        lastUse.withLock { $0 = max($0, began) }
    }

    func close(timeout: Duration?) async throws(KraftError) {
        _ = try await change(.close(id), timeout)
    }
}

extension KraftError {
    static func sessionExpired(_ group: GroupName, _ message: String) -> KraftError {
        KraftError(.sessionExpired, message, group: group)
    }
}
