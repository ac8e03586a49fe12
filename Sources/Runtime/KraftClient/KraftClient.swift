import KraftCoordination
import KraftHTTPClient
import KraftKeyspaces
import KraftLoop
import Synchronization

/// A client for the keyspaces of a cluster, for programs outside the cluster.
///
/// The client starts from seeds, which are addresses at which nodes listen for clients
/// (`KraftConfiguration.clientListen`). It discovers the other nodes from the seeds. It opens one
/// connection to each node on first use, and reconnects after a failure.
///
/// The client routes requests itself, with the same code as a node. It keeps a routing table for
/// each keyspace, and learns each group's leader from the answers. So a request usually goes
/// straight to the leader. A stale table or leader hint costs a retry, never safety.
///
/// Commands are sent in sessions that the client manages, so a retry after a lost answer doesn't
/// execute a command twice. After any error but `outcomeUnknown`, a request had no effect.
///
/// All clients of a process share one event loop, which sends concurrent requests to a node
/// together. Any task can use a client. For the keys of `kraft-node`, use `KeyValueClient` instead.
///
/// <!-- snippet:
/// func use<Accounts: KeyspaceSchema>(_: Accounts.Type, _ deposit: Accounts.Command) async throws {
///     …
/// }
/// -->
/// ```swift
/// let client = try KraftClient(seeds: ["10.0.0.1:7201", "10.0.0.2:7201"])
/// let accounts = try await client.keyspace("accounts", of: Accounts.self)
/// let reply = try await accounts.propose(deposit)
/// ```
public final class KraftClient: Sendable {
    private let nodes: ClientNodes
    private let caller: Caller
    private let tables = Mutex([String: KeyspaceTable]())
    private let lockKeyspace: Mutex<Keyspace<LockTable>?> = Mutex(nil)

    /// Creates a client. It connects on first use.
    ///
    /// - Parameter seeds: Addresses of nodes, as `host:port`. One reachable seed is enough.
    /// - Parameter clusterID: The cluster's id, as in the nodes' configuration. Nodes of another
    ///   cluster are refused.
    /// - Parameter requestTimeout: The timeout of requests that specify none.
    /// - Throws: `configuration` if there is no seed, or a seed isn't an address.
    public convenience init(
        seeds: [String], clusterID: String = "kraft", requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        try self.init(
            seeds: seeds, clusterID: clusterID, tls: nil, token: nil, requestTimeout: requestTimeout
        )
    }

    /// Creates a client for a secured cluster. Its requests throw `unauthenticated` or `forbidden`
    /// if the token doesn't allow them.
    ///
    /// - Parameter seeds: Addresses of nodes, as `host:port`. One reachable seed is enough.
    /// - Parameter clusterID: The cluster's id, as in the nodes' configuration.
    /// - Parameter tls: From `TLSCertificates.client` in `KraftTLS`. The certificate of any node of
    ///   the cluster is accepted, at any address.
    /// - Parameter token: The access token to present to the nodes.
    /// - Parameter requestTimeout: The timeout of requests that specify none.
    /// - Throws: `configuration` for invalid seeds or credentials.
    public init(
        seeds: [String], clusterID: String = "kraft", tls: TLSCertificates?, token: String?,
        requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        let credentials = ClientCredentials(tls: tls, token: token, clusterID: clusterID)
        if let fault = credentials.fault { throw KraftError(.configuration, fault) }
        guard !seeds.isEmpty else {
            throw KraftError(.configuration, "seeds: there must be one at least")
        }
        for seed in seeds where NetworkAddress(seed) == nil {
            throw KraftError(.configuration, "seeds: \(seed) is not host:port")
        }
        nodes = ClientNodes(
            seeds: seeds, clusterID: clusterID, credentials: credentials,
            requestTimeout: requestTimeout,
            loop: try ClientLoop.shared.get())
        caller = Caller(nodes)
    }

    /// Looks up a keyspace of the cluster. The keyspace's requests go to the leaders of its groups,
    /// and follow keys that move.
    ///
    /// - Parameter name: The name with which the nodes have opened the keyspace.
    /// - Parameter schema: Must name the same types as the nodes' state machine. Its `Query` and
    ///   `Answer` must also be `BinaryCodable`.
    /// - Parameter timeout: The time for the lookup. Nil means the client's `requestTimeout`.
    /// - Returns: A handle for requests to the keyspace.
    /// - Throws: `notFound` if no node has opened the keyspace in time, and at once if a family of keyspaces
    ///   lacks it. `unavailable` if no node can be reached. `conflict` if the keyspace has a `KeyFunction` that the schema lacks.
    public func keyspace<Schema: KeyspaceSchema>(
        _ name: String, of schema: Schema.Type = Schema.self, timeout: Duration? = nil
    ) async throws(KraftError) -> Keyspace<Schema> {
        let function = KeyFunction.of(Schema.self)
        // A request names its keyspace by a group, and each keyspace begins with the group
        // `NAME.1`.
        let group = try GroupName(checking: "\(name).1")
        let deadline = ContinuousClock.now + (timeout ?? nodes.requestTimeout)
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Keyspace<Schema>> in
            let ended: KraftError = .clientIsClosed
            let (known, blockingError) = await caller.onLoop(or: ([NodeID](), ended)) { [nodes] in
                $0((nodes.nodes, nodes.errorBlockingCalls ?? nodes.lastFailure))
            }
            guard blockingError != ended else { throw ended }
            var failure = blockingError
            for node in known {
                do throws(KraftError) {
                    let request = KeyspaceRequest(
                        group, .division,
                        timeout: min(deadline.timeLeft, max(.seconds(1), deadline.timeLeft / 2)))
                    let bytes = try await caller.ask(node, request).content.get(group)
                    let routing = try KeyspaceRouting(encoded: bytes, of: name, function: function)
                    guard let routing else {
                        throw KraftError(.unavailable, "node \(node) has a newer version")
                    }
                    return .done(Keyspace(try table(name, routing, function), caller))
                } catch {
                    if error.code == .conflict || error.reason == .noSuchKeyspace { throw error }
                    failure = error.knownToHaveNoEffect
                }
            }
            if [.unauthenticated, .forbidden].contains(failure.code) { throw failure }
            return .retry(after: failure)
        }
    }

    /// Runs a closure that reads keys and adds commands, in any keyspaces of this client. The commands take
    /// effect together, and only if all that was read still holds. Otherwise the closure runs again.
    ///
    /// - Parameter timeout: The time for all runs together. Nil means `requestTimeout`.
    /// - Parameter isolation: The actor on which the closure runs.
    /// - Parameter body: It may run several times, so it should have no other effect. A plain write or
    ///   linearizable read in it fails the transaction with `badRequest`.
    /// - Returns: What the last run has returned.
    /// - Throws: What the closure throws, if its reads hold, or a `KraftError`. After any error but
    ///   `outcomeUnknown`, nothing took effect.
    @discardableResult
    public func transaction<Value>(
        timeout: Duration? = nil, isolation: isolated (any Actor)? = #isolation,
        _ body: (InteractiveTransaction) async throws -> Value
    ) async throws -> Value {
        try await InteractiveTransaction.run(timeout: timeout ?? nodes.requestTimeout, body)
    }

    /// All handles of a keyspace share one table, unless it was created again with other borders.
    private func table(_ name: String, _ routing: KeyspaceRouting, _ function: KeyFunction?)
        throws(KraftError) -> KeyspaceTable
    {
        let fresh = try KeyspaceTable(name, routing: routing, function: function, owner: nodes)
        return tables.withLock { tables in
            if let known = tables[name], known.beganLike(fresh) { return known }
            tables.updateValue(fresh, forKey: name)?.close()
            return fresh
        }
    }

    /// Closes all connections. From then on, requests to the client's keyspaces fail with
    /// `unavailable`. The connections also close when the client and all its keyspaces are
    /// released.
    public func close() { _ = nodes.execute { [nodes] in nodes.close() } }
}

extension KraftClient: LockProvider {
    public var locks: Locks {
        Locks(defaultOwner: "client") { [self] timeout async throws(KraftError) in
            if let known = lockKeyspace.withLock({ $0 }) { return known }
            let found: Keyspace<LockTable> = try await keyspace(
                LockTable.keyspace, timeout: timeout)
            lockKeyspace.withLock { $0 = found }
            return found
        }
    }
}
