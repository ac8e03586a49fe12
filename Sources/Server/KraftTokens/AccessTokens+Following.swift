import KraftMultiRaft
import Logging
import Synchronization

/// Keeps this node's copy of the tokens (`known`) up to date, by polling the Raft group that stores
/// them. `freshness` records when a poll last succeeded. A node whose copy is stale may have missed
/// a revocation, so its gate, which authorizes requests, refuses writes.
extension AccessTokens {
    /// How often a node reads the tokens, and how long it waits for them. Together they are less
    /// than the second within which a revocation must arrive.
    private static let interval = Duration.milliseconds(200)
    private static let readTimeout = Duration.milliseconds(500)
    /// A node whose reads take longer waits up to this time, or it would never learn of a
    /// revocation.
    private static let readTimeoutLimit = Duration.seconds(8)

    /// Keeps this node's tokens up to date until the task is cancelled. A server calls it for its
    /// service.
    public func run(on kraft: KraftMultiRaft) async {
        attach(to: kraft)
        // Break the reference cycle: this object refers to the node, the node to its gate, and the
        // gate to this object.
        defer { state.withLock { $0 = State() } }
        var lastFailure: KraftError?
        var wasStale = false
        var timeout = AccessTokens.readTimeout
        var completion = SigningKeyCompletion()
        repeat {
            let start = ContinuousClock.now
            do throws(KraftError) {
                try await refresh(kraft, timeout: timeout)
                (lastFailure, timeout) = (nil, max(AccessTokens.readTimeout, (.now - start) * 2))
                await addSigningKeys(&completion, timeout: timeout)
            } catch {
                timeout = min(timeout * 2, AccessTokens.readTimeoutLimit)
                // Every error is retried. Elections and shutdowns cause these two, so they get no warning.
                let isExpected = [.unavailable, .cancelled].contains(error.code)
                if error != lastFailure {
                    logger.log(
                        level: isExpected ? .debug : .warning, "the tokens can't be read",
                        metadata: ["reason": "\(error)"])
                }
                lastFailure = error
            }
            let isStale = known.digest != nil && freshness.state(at: .loopClock) == .stale
            if isStale, !wasStale { logger.warning("\(KraftError.staleTokens.message)") }
            wasStale = isStale
        } while (try? await Task.sleep(for: AccessTokens.interval)) != nil
    }

    func attach(to kraft: KraftMultiRaft) {
        guard state.withLock({ $0.kraft == nil }) else { return }
        known.open(in: kraft.configuration.dataDirectory, logger)
        freshness.start(at: .loopClock)
        state.withLock { $0.kraft = kraft }
    }

    var kraft: KraftMultiRaft? { state.withLock { $0.kraft } }

    /// Only `run` calls this, so no older answer can replace a newer one.
    private func refresh(_ kraft: KraftMultiRaft, timeout: Duration) async throws(KraftError) {
        guard let keyspace = state.withLock({ $0.keyspace }) else {
            let opened = try await kraft.ownKeyspace { TokenList() }
            state.withLock { $0.keyspace = opened }
            return try await refresh(kraft, timeout: timeout)
        }
        // The read below reports a group that hasn't begun.
        if known.digest == nil { try? await kraft.foundOwnKeyspace { TokenList() } }
        let (query, start) = (TokenList.Query(knownDigest: known.digest), Instant.loopClock)
        if let contents = try await keyspace.read(query, timeout: timeout) {
            known.replace(by: contents)
        }
        freshness.confirm(readAt: start)
    }

    /// Waits until `run` has opened the tokens' group.
    func keyspace(
        until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Keyspace<TokenList> {
        let failure = KraftError(
            .unavailable,
            "the tokens' group hasn't begun: enough nodes must run with an admin token")
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Keyspace<TokenList>> in
            state.withLock { $0.keyspace }.map { .done($0) } ?? .retry(after: failure)
        }
    }
}

extension AccessTokens: ClusterTokens {
    package var freshness: TokenFreshness { known.freshness }

    package var faults: [String] {
        let isStale = freshness.state(at: .loopClock) == .stale
        return (isStale ? [KraftError.staleTokens.message] : []) + [admins.fault].compactMap { $0 }
    }

    /// Whether the token has a valid id that this node doesn't know, so that a later poll may find
    /// it.
    package func mayBeNew(_ token: String) -> Bool {
        let id = AccessTokens.id(in: token)
        return AccessTokens.isID(id) && known.find(id) == nil
    }
}
