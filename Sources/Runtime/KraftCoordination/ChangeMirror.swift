import ServiceLifecycle
import Synchronization

/// A local copy of some keys that a feed keeps up to date, for settings and flags. Reading it takes no
/// request, and works while the cluster is out of reach.
///
/// The mirror applies each batch at once. After a reset it shows the old keys until it has all present
/// ones.
public final class ChangeMirror<Value: Sendable>: Service {
    private struct State {
        var values: [ChangedKey: Value] = [:]
        /// The keys since a reset, until they are complete.
        var loading: [ChangedKey: Value]?
        var isReady: Bool = false
        var failure: KraftError?
        var hasEnded: Bool = false
    }

    private let feed: ChangeFeed<Value>
    private let keyLimit: Int
    private let state: Mutex<State> = Mutex(State())

    /// Creates an empty mirror. It is filled while `run` runs.
    ///
    /// - Parameter feed: The keys to copy. The mirror begins with their present state, whatever the
    ///   feed's cursor is.
    /// - Parameter keyLimit: `run` throws `tooLarge` if there are more keys than this.
    public init(_ feed: ChangeFeed<Value>, keyLimit: Int = 1_000_000) {
        (self.feed, self.keyLimit) = (feed, keyLimit)
    }

    /// A key's value; nil if it has none, or the mirror isn't ready.
    public subscript(key: String) -> Value? {
        state.withLock { $0.values[ChangedKey(stringLiteral: key)] }
    }

    /// All keys with their values.
    public var values: [ChangedKey: Value] { state.withLock { $0.values } }

    /// Why the copy may be out of date; nil while the feed works.
    public var failure: KraftError? { state.withLock { $0.failure } }

    /// Waits until the mirror has had all keys once.
    ///
    /// - Throws: The error with which `run` has ended, or `unavailable` after the timeout.
    public func waitUntilReady(timeout: Duration = .seconds(30)) async throws(KraftError) {
        await Backoff().poll(until: Environment.now + timeout) {
            state.withLock { $0.isReady || $0.hasEnded }
        }
        guard !state.withLock({ $0.isReady }) else { return }
        throw failure ?? KraftError(.unavailable, "the mirror hasn't got its keys; does it run?")
    }

    /// Follows the feed until graceful shutdown or cancellation. It keeps trying while the cluster is
    /// out of reach, and throws any other error.
    public func run() async throws {
        state.withLock { $0.hasEnded = false }
        defer { state.withLock { $0.hasEnded = true } }
        guard Environment.simulated == nil else { return try await follow() }
        try await cancelWhenGracefulShutdown { [self] in try await follow() }
    }

    package func follow() async throws(KraftError) {
        var feed: ChangeFeed<Value> = feed
        feed.start = nil
        while !Task.isCancelled {
            do throws(KraftError) {
                for try await batch in feed {
                    try apply(batch.events)
                    feed.start = batch.cursor
                }
            } catch {
                state.withLock { $0.failure = error }
                // The node may shut down before this service does, which is no failure.
                guard error.isSafeToRetry || error.reason == .closed else { throw error }
                try? await Environment.sleep(for: .milliseconds(250))
            }
        }
    }

    private func apply(_ events: [ChangeEvent<Value>]) throws(KraftError) {
        let count: Int = state.withLock { state in
            func set(_ key: ChangedKey, to value: Value?) {
                if state.loading == nil {
                    state.values[key] = value
                } else {
                    state.loading?[key] = value
                }
            }
            for event in events {
                switch event {
                case .reset: state.loading = [:]
                case .synced: (state.values, state.isReady) = (state.loading.take() ?? [:], true)
                case .put(let key, let value, _): set(key, to: value)
                case .delete(let key, _): set(key, to: nil)
                }
            }
            state.failure = nil
            return state.loading?.count ?? state.values.count
        }
        guard count <= keyLimit else {
            throw KraftError(.tooLarge, "the mirror has more than its limit of \(keyLimit) keys")
        }
    }
}
