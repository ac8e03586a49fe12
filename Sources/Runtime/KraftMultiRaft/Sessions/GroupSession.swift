import KraftLoop

/// A session of one group. Commands that are proposed in it take effect once, even if they are
/// retried because a leader was lost. Created by `Group.openSession`.
///
/// While this object lives, the node touches the session before the session has been idle for a
/// third of its time to live, however busy the program's tasks are. The session therefore expires
/// only if the group can't be reached for the rest of that time, or if the node stops. `close` ends
/// the session at once. If the object is merely released, the session expires by itself.
///
/// <!-- snippet: let visits: Group<Tally> -->
/// ```swift
/// let session = try await visits.openSession(ttl: .seconds(60))
/// _ = try await visits.propose(1, session: session)
/// try await session.close()
/// ```
public final class GroupSession: Sendable {
    /// The random id by which the group knows the session.
    public var id: SessionID { keepAlive.id }
    /// The group that the session belongs to.
    public var group: GroupName { keepAlive.group }
    /// How long the session may be idle before it expires.
    public var timeToLive: Duration { keepAlive.timeToLive }

    let window: SessionWindow
    let keepAlive: SessionKeepAlive

    init(
        id: SessionID, group: GroupName, timeToLive: Duration, loop: EventLoop,
        change: @escaping SessionKeepAlive.Change
    ) {
        window = SessionWindow(group: group)
        keepAlive = SessionKeepAlive(
            id: id, group: group, timeToLive: timeToLive, window: window, loop: loop, change: change
        )
    }

    deinit { keepAlive.stop() }

    /// Marks the session as used now. Only needed if you can't wait for the node to do this.
    ///
    /// - Throws: `sessionExpired` if the session has expired.
    public func touch(timeout: Duration? = nil) async throws(KraftError) {
        try await keepAlive.touch(timeout: timeout)
    }

    /// Ends the session, even in a cancelled task. Later proposals in it fail with `sessionExpired`.
    /// If this throws, the session will expire by itself.
    public func close(timeout: Duration? = nil) async throws(KraftError) {
        try await keepAlive.close(timeout: timeout)
    }
}
