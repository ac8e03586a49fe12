import KraftHTTPClient
import KraftKeyspaces
import KraftLoop
import Synchronization

/// Uses the keyspaces of a cluster from a program outside it.
///
/// Needs some addresses at which nodes listen for clients (`KraftConfiguration.clientListen`), and finds the others by
/// itself. It has one connection to each node that it asks, made when it is needed.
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

    /// Connects to nothing yet.
    ///
    /// - `seeds`: addresses of nodes, as `host:port`. One that can be reached is enough.
    /// - `clusterID`: as in the nodes' configuration. Nodes of another cluster are refused.
    /// - `requestTimeout`: of requests that name none.
    ///
    /// Throws `configuration` for something that isn't an address.
    public convenience init(
        seeds: [String], clusterID: String = "kraft", requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        try self.init(
            seeds: seeds, clusterID: clusterID, tls: nil, token: nil, requestTimeout: requestTimeout
        )
    }

    /// For a secured cluster. Requests throw `unauthenticated` or `forbidden` if the token doesn't allow them.
    ///
    /// - `tls`: from `TLSCertificates.client` in `KraftTLS`. The certificate of any node of the cluster is accepted,
    ///   at any address.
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

    /// Finds a keyspace that the cluster has. Its requests then go to the leaders of its groups, and follow keys that
    /// move.
    ///
    /// - `schema`: must name the same types as the nodes' state machine. Its `Query` and `Answer` must be
    ///   `BinaryCodable`, too.
    ///
    /// Throws `notFound` if no node has opened it in time, `unavailable` if none can be reached.
    public func keyspace<Schema: KeyspaceSchema>(
        _ name: String, of schema: Schema.Type = Schema.self, timeout: Duration? = nil
    ) async throws(KraftError) -> Keyspace<Schema> {
        let group = try GroupName(checking: "\(name).1")
        let deadline = ContinuousClock.now + (timeout ?? nodes.requestTimeout)
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Keyspace<Schema>> in
            let ended = KraftError(.unavailable, "the client is closed")
            let (known, obstacle) = await caller.onLoop(or: ([NodeID](), ended)) { [nodes] in
                $0((nodes.nodes, nodes.obstacleToCalls ?? nodes.lastFailure))
            }
            guard obstacle != ended else { throw ended }
            var failure = obstacle
            for node in known {
                do throws(KraftError) {
                    let request = KeyspaceRequest(
                        group, .division,
                        timeout: min(deadline.timeLeft, max(.seconds(1), deadline.timeLeft / 2)))
                    let bytes = try await caller.ask(node, request).content.get(group)
                    let division = ByteReader.value(KeyDivision.self, of: bytes, as: .reply)
                    guard let division else {
                        throw KraftError(.unavailable, "node \(node) has a newer version")
                    }
                    return .done(Keyspace(try table(name, division), caller))
                } catch {
                    failure = error.knownToHaveNoEffect
                }
            }
            if [.unauthenticated, .forbidden].contains(failure.code) { throw failure }
            return .retry(after: failure)
        }
    }

    /// All handles of a keyspace share one table, unless it was created again with other borders.
    private func table(_ name: String, _ division: KeyDivision) throws(KraftError) -> KeyspaceTable
    {
        let fresh = try KeyspaceTable(name, division, owner: nodes)
        return tables.withLock { tables in
            if let known = tables[name], known.beganLike(fresh) { return known }
            tables.updateValue(fresh, forKey: name)?.close()
            return fresh
        }
    }

    /// Closes all connections. Requests of its keyspaces fail with `unavailable` from then on. Happens by itself when
    /// neither the client nor its keyspaces are used any more.
    public func close() { _ = nodes.execute { [nodes] in nodes.close() } }
}
