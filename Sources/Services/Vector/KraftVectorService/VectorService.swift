import KraftMultiRaft
import KraftServer
import KraftVectorMachine
@_exported import KraftVectors
import Synchronization

/// Vector search as a service of a server. It offers Qdrant's REST interface under `/collections`,
/// and `store` offers the same operations to the server's own process.
///
/// The service keeps its data in keyspaces, and has no groups until its first request:
///
/// - The `catalog` keyspace lists the collections and gives each a number that is never reused.
/// - Each collection is a keyspace of its own, named after that number. Its groups are the
///   collection's shards. Every node opens the keyspace when it sees the collection in the catalog.
///
/// Each request on a collection first reads the catalog. Otherwise a collection that has been
/// deleted could still acknowledge a write.
///
/// A write proposes each point as a command of its own, so the point finds its shard even while
/// shards split. A write of several points is therefore not atomic. If it fails after some points
/// were changed, the error is `outcomeUnknown`.
///
/// A search goes to every shard that can have a match, and the node merges their nearest points. It
/// fails unless all these shards answer, so a result never silently lacks a shard. Because each
/// shard adds to the cost of a search, shards grow far larger than groups of keys before they
/// split.
public final class VectorService: KraftService {
    /// The keyspace that lists the collections. A collection's own keyspace has this name, a dash
    /// and the collection's number.
    public static let catalog = "kraft-vectors"

    /// The version of Qdrant that the service reports. Qdrant's clients warn unless it is within
    /// one minor version of their own.
    private static let qdrantVersion = "1.21.0"
    private static let bodyLimitBytes = 32 << 20

    /// The paths of Qdrant that get 501. Those with a method would be read as a point's id otherwise. The
    /// others yield to any route of the server that has the same path.
    private static let unsupported: [(method: String, path: String)] =
        ["recommend", "discover"].map { ("POST", "/collections/{name}/points/\($0)") }
        + [
            "/collections/{rest...}", "/cluster", "/cluster/{rest...}", "/snapshots",
            "/snapshots/{rest...}", "/issues",
            "/quotas", "/telemetry", "/livez",
        ].map { ("*", $0) }
    /// The query parameters of those paths.
    private static let otherParameters: [String] = [
        "priority", "checksum", "force", "anonymize", "details_level", "per_collection", "with",
        "completed_limit",
    ]

    public let keyspaces = [catalog, catalog + "-"]
    private let started = AtomicLazyReference<Collections>()

    public init() {}

    package static func keyspace(_ number: UInt64) -> String { "\(catalog)-\(number)" }

    /// The number of the collection that a Raft group belongs to; nil for any other group.
    static func number(ofGroup name: String) -> UInt64? {
        name.hasPrefix(catalog + "-")
            ? UInt64(name.dropFirst(catalog.count + 1).prefix { $0 != "." }) : nil
    }

    private func collections() throws(KraftError) -> Collections {
        guard let collections = started.load() else {
            throw KraftError(.unavailable, "vector search is starting")
        }
        return collections
    }

    /// A client of the collections for the server's own process. Its calls throw `unavailable`
    /// before `start`.
    public var store: VectorStore {
        VectorStore(timeout: .seconds(5)) {
            [self] operation, name, body, consistency, timeout throws(KraftError) in
            let strict = [.lease, .local].contains(consistency) ? consistency : .linearizable
            return try await QdrantCall(
                collections: collections(), operation: operation, name: name, body: body,
                consistency: strict, timeout: timeout
            ).result()
        }
    }

    public func run() async throws { try await collections().follow() }

    // MARK: Routes

    public func start(on server: KraftServer) async throws -> [HTTPRoute] {
        _ = started.storeIfNil(try await Collections(server.kraft))
        let version = HTTPRoute("GET", "/", needs: .nothing) { request in
            guard request.header("accept")?.contains("text/html") != true else {
                return .adminPage
            }
            return .json(["title": "kraft", "version": .string(VectorService.qdrantVersion)])
        }
        let aliases: HTTPRoute = route("GET", "/aliases", needs: .read.noKeys) { [self] request in
            try await call(.aliases, on: "", for: request, server).aliases(of: nil)
        }
        let others: [HTTPRoute] = VectorService.unsupported.map { method, path in
            route(method, path, needs: .read.noKeys, parameters: VectorService.otherParameters) {
                request in
                throw HTTPFault(
                    .notImplemented,
                    "\(request.method) \(request.path.prefix(300)): isn't supported")
            }
        }
        return [version, aliases] + VectorOperation.allCases.map { route($0, server) } + others
    }

    private func route(
        _ method: String, _ path: String, needs: Permission, parameters: [String] = [],
        _ result: @escaping @Sendable (ServerRequest) async throws -> JSON
    ) -> HTTPRoute {
        let dialect = HTTPRoute.Dialect { fault in
            // Qdrant's clients read `status`, and Kraft's own clients read the code in `error`.
            let error: JSON = ["code": .string(fault.code), "message": .string(fault.message)]
            return .json(
                ["status": ["error": .string(fault.message)], "time": 0, "error": error],
                status: fault.status)
        }
        // `wait` and `ordering` are accepted and ignored: each write is ordered, and waited for.
        let parameters = parameters + ["wait", "ordering", "timeout", "consistency"]
        return HTTPRoute(
            method, path, needs: needs, parameters: parameters,
            bodyLimitBytes: VectorService.bodyLimitBytes, options: .boundsItsAnswer,
            dialect: dialect
        ) { request in
            let start = ContinuousClock.now
            return .json([
                "result": try await result(request), "status": "ok",
                "time": .number((.now - start) / .seconds(1)),
            ])
        }
    }

    private func route(_ operation: VectorOperation, _ server: KraftServer) -> HTTPRoute {
        let role: Permission = operation.isWrite ? .write : .read
        let hasName: Bool = operation.path.contains("{name}")
        return route(
            operation.method, operation.path,
            needs: hasName ? role.pathKey(of: VectorService.catalog) : role.noKeys
        ) {
            [self] request in
            try await collections().bodies.reserving(for: request) {
                let call: QdrantCall = try call(
                    operation, on: hasName ? request.text(at: 0) : "", for: request, server)
                guard call.memoryBytes > 0 else { return try await call.result() }
                return try await request.reserving(call.memoryBytes) { try await call.result() }
            }
        }
    }

    private func call(
        _ operation: VectorOperation, on name: String, for request: ServerRequest,
        _ server: KraftServer
    )
        throws -> QdrantCall
    {
        let body: JSON = try operation.parseRequest(
            request.body, valueLimit: collections().bodies.valueLimit)
        var call = QdrantCall(
            collections: try collections(), operation: operation, name: name, body: body,
            consistency: try VectorService.consistency(request.parameters["consistency"]),
            timeout: try request.parameters.unsigned("timeout").map {
                .seconds(max(1, min($0, 600)))
            } ?? request.timeout)
        if operation == .point || operation == .dropIndex { call.subject = try request.text(at: 1) }
        call.allows = {
            server.allows(AccessRequest($0, .one($1), in: VectorService.catalog), for: request)
        }
        call.answerLimitBytes = min(call.answerLimitBytes, (request.memory?.limitBytes ?? .max) / 2)
        return call
    }

    private static func consistency(_ text: String?) throws(HTTPFault) -> ReadConsistency {
        switch text {
        case "lease": .lease
        case "local": .local
        case nil, "linearizable", "majority", "quorum", "all": .linearizable
        case let text? where UInt8(text) != nil: .linearizable
        default: throw .badRequest("consistency: must be linearizable, lease or local")
        }
    }

    // MARK: Metrics

    public func metrics() async -> [ServiceMetric] {
        guard let collections = started.load(), let catalog = collections.catalog.current else {
            return []
        }
        let deadline = ContinuousClock.now + .seconds(1)
        var shards: [(name: String, answer: ShardAnswer)] = []
        var sums: [(name: String, answers: [ShardAnswer])] = []
        var searches: [(name: String, all: OpenCollection.Searches)] = []
        // Read the local replicas without asking the leaders, so that idle groups stay idle.
        for spec
            in (try? await catalog.read(.all(unless: nil), .local, timeout: .seconds(1)).collections)
            ?? []
        {
            guard let collection = collections.ifOpen(spec) else { continue }
            searches.append((spec.name, collection.searches.withLock { $0 }))
            let answers = try? await collection.ask(
                ShardQuery(.stats), Selection(nil), .local, max(.zero, deadline - .now))
            let names = collection.keyspace.groups.map(\.group.string)
            if let answers, answers.count == names.count {
                shards += zip(names, answers).map { ($0, $1) }
                sums.append((spec.name, answers))
            }
        }
        func ofShards(_ name: String, _ help: String, _ value: (ShardAnswer) -> Int)
            -> ServiceMetric
        {
            ServiceMetric(
                "kraft_vector_\(name)", help: help, label: "group",
                values: shards.map { ($0.name, Double(value($0.answer))) })
        }
        func ofCollections(_ name: String, _ help: String, _ value: (ShardAnswer) -> Int)
            -> ServiceMetric
        {
            ServiceMetric(
                "kraft_vector_collection_\(name)", help: help, label: "collection",
                values: sums.map { ($0.name, Double($0.answers.map(value).reduce(0, +))) })
        }
        func ofSearches(
            _ name: String, _ help: String, _ value: (OpenCollection.Searches) -> Double
        ) -> ServiceMetric {
            ServiceMetric(
                "kraft_vector_\(name)", help: help, label: "collection",
                values: searches.map { ($0.name, value($0.all)) })
        }
        return [
            ofShards("points", "Points in a shard.") { $0.count },
            ofShards(
                "unindexed_points",
                "Points that each search measures, because the graph lacks them."
            ) { $0.count - $0.indexedCount },
            ServiceMetric(
                "kraft_vector_recall",
                help:
                    "The sampled recall of this node's replica, for searches that name no effort.",
                label: "group",
                values: shards.compactMap { shard in
                    shard.answer.health.map { (shard.name, Double($0.recall)) }
                }),
            ofCollections("points", "Points in all shards.") { $0.count },
            ofCollections("unindexed_points", "Points that the shards' graphs lack.") {
                $0.count - $0.indexedCount
            },
            ofSearches("searches_total", "Searches that this node has answered.") {
                Double($0.count)
            },
            ofSearches("shard_queries_total", "Shards that these have asked.") {
                Double($0.shardCount)
            },
            ofSearches("fan_out_seconds_total", "Time that they have waited for the shards.") {
                $0.asking / .seconds(1)
            },
            ofSearches("merge_seconds_total", "Time in which they have merged the answers.") {
                $0.merging / .seconds(1)
            },
        ]
    }
}
