/// What a keyspace asks of its groups, wherever they are. Types that have this decide how to reach them; `Keyspace`
/// decides which group to ask, and when again.
///
/// An error other than `outcomeUnknown` means that the request had no effect and never will.
package protocol GroupAccess<Command, Reply, Query, Answer>: Sendable {
    associatedtype Command
    associatedtype Reply
    associatedtype Query
    associatedtype Answer

    /// How it reaches other nodes.
    var transport: any KeyspaceTransport { get }

    /// Makes a group keep track of its keys, if it doesn't yet. Returns what it says about them, and perhaps
    /// what others say.
    func track(
        _ group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [Claim]

    /// The birth of a brief session that begins now; nil if there can be none.
    func sessionBirth(
        for group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupTime?

    /// Opens a session that lives for `CommandSession.timeToLive` after its last use.
    func openSession(
        _ session: SessionID, in group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError)

    /// Proposes a command until its outcome is known or the deadline has passed.
    func propose(
        _ command: Command, _ tag: SessionTag, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Reply

    /// Proposes a group's share in a transaction.
    ///
    /// - `session`: if it isn't nil, the command takes effect once in this session, however often it is proposed.
    func transact(
        _ command: TransactionCommand, in session: SessionTag?, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> TransactionReply

    func read(
        _ query: Query, _ consistency: ReadConsistency, of route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Answer

    /// Updates the keyspace's table with what its groups say about their keys now.
    func refresh() async throws(KraftError)
}

/// Carries requests to nodes: over the connections between them, or from a program outside the cluster.
package protocol KeyspaceTransport: Sendable {
    /// The timeout of requests that name none.
    var requestTimeout: Duration { get }

    /// Why no request can succeed any more; nil while some may.
    var end: KraftError? { get }

    /// The nodes that may have groups, the likeliest first.
    func nodes() async -> [NodeID]

    /// Throws `notFound` if the node can't be reached. Then it hasn't seen the request.
    func ask(
        _ node: NodeID, _ request: KeyspaceRequest
    ) async throws(KraftError) -> NodeAnswer
}
