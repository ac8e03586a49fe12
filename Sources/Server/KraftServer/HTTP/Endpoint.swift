import KraftKeyValue
import KraftMultiRaft

/// What a request asks for, according to its method and path alone.
enum Endpoint: Equatable {
    case getKey(KeyValueStore.Key)
    case putKey(KeyValueStore.Key)
    case deleteKey(KeyValueStore.Key)
    case appendKey(KeyValueStore.Key)
    case incrementKey(KeyValueStore.Key)
    case scanKeys
    case transact
    case clusterInfo
    case clusterMembers
    case clusterSharding
    case groups
    case group(GroupName)
    case transferGroup(GroupName)
    case openSession
    /// What other nodes ask about sessions in groups that they don't have.
    case changeSessions(GroupName)
    case changeMembers(GroupName)
    case stepDown(GroupName)
    case elect(GroupName)
    case snapshotGroup(GroupName)
    case splitGroup(GroupName)
    case mergeGroup(GroupName)
    case moveKeys(GroupName)
    /// What the directory's leader orders, so that a merge or move goes on.
    case giveKeys(GroupName)
    case replicateGroup(GroupName)
    case cancelReplication(GroupName)
    /// The answer of the first and the body of the second are streams.
    case backupGroup(GroupName)
    case restoreGroup(GroupName)
    /// A step of `kraft-node backup` or `restore`.
    case backupStep
    case plans
    /// The plan's id, which may be any text.
    case plan(String)
    case cancelPlan(String)
    case initializeCluster
    case joinCluster
    case leaveCluster
    case drainNode
    case setMaintenance
    case rebalance
    case migrations
    case migrate
    case cancelMigration(String)
    case policy
    case setPolicy
    /// What a node tells the directory's leader. Only other nodes may send it.
    case reportNode
    case health
    case liveness
    case readiness
    case metrics

    /// - `path`: still percent-encoded, without the query.
    ///
    /// Throws `not_implemented` for paths of the contract that aren't built, `not_found` for
    /// unknown paths, `bad_request` for an unsupported method or an invalid name in the path.
    init(method: String, path: Substring) throws(HTTPFault) {
        guard path.first == "/" else { throw .badRequest("path: must start with '/'") }
        let segments = path.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        switch (segments.first, segments.dropFirst().first) {
        case ("healthz", nil): self = try .only("GET", method, .liveness)
        case ("readyz", nil): self = try .only("GET", method, .readiness)
        case ("metrics", nil): self = try .only("GET", method, .metrics)
        case ("", nil): throw .notImplemented("the admin page")
        case ("v1", "health") where segments.count == 2:
            self = try .only("GET", method, .health)
        case ("v1", "kv"): self = try Endpoint.key(method, segments.dropFirst(2))
        case ("v1", "groups"): self = try Endpoint.group(method, segments.dropFirst(2))
        case ("v1", "cluster"): self = try Endpoint.cluster(method, segments.dropFirst(2))
        case ("v1", "plans"): self = try Endpoint.plan(method, segments.dropFirst(2))
        case ("v1", "queues"), ("v1", "vectors"): throw .notImplemented("\(path.prefix(80))")
        case ("v1", "txn") where segments.count == 2:
            self = try .only("POST", method, .transact)
        case ("v1", "sessions") where segments.count == 2:
            self = try .only("POST", method, .openSession)
        default: throw .notFound("no such path")
        }
    }

    private static func key(
        _ method: String, _ segments: ArraySlice<Substring>
    ) throws(HTTPFault) -> Endpoint {
        guard let first = segments.first else { return try .only("GET", method, .scanKeys) }
        guard let bytes = PercentCoding.decode(first) else {
            throw .badRequest("key: not percent-encoded")
        }
        guard let key = KeyValueStore.Key(bytes) else {
            throw .badRequest("key: must be 1 to \(KeyValueStore.keySizeLimitBytes) bytes")
        }
        let rest = segments.dropFirst()
        if rest.isEmpty {
            return switch method {
            case "GET": .getKey(key)
            case "PUT": .putKey(key)
            case "DELETE": .deleteKey(key)
            default: throw wrongMethod(method, "GET, PUT, DELETE")
            }
        }
        switch (rest.first, rest.count) {
        case ("append", 1): return try .only("POST", method, .appendKey(key))
        case ("increment", 1): return try .only("POST", method, .incrementKey(key))
        default: throw .badRequest("key: a '/' in a key is written %2F")
        }
    }

    private static func group(
        _ method: String, _ segments: ArraySlice<Substring>
    ) throws(HTTPFault) -> Endpoint {
        guard let first = segments.first else {
            guard method == "GET" else {
                guard method == "POST" else { throw wrongMethod(method, "GET, POST") }
                throw .notImplemented("creating groups")
            }
            return .groups
        }
        guard let bytes = PercentCoding.decode(first),
            let text = String(validating: bytes, as: UTF8.self), let name = GroupName(text)
        else {
            throw .badRequest(
                "name: a group's name is 1 to 128 of A-Z a-z 0-9 . _ : - and neither . nor ..")
        }
        let rest = segments.dropFirst()
        if rest.isEmpty {
            guard method == "GET" else {
                guard method == "DELETE" else { throw wrongMethod(method, "GET, DELETE") }
                throw .notImplemented("removing groups")
            }
            return .group(name)
        }
        guard rest.count == 1, let action = rest.first else { throw .notFound("no such path") }
        switch action {
        case "transfer": return try .only("POST", method, .transferGroup(name))
        case "sessions": return try .only("POST", method, .changeSessions(name))
        case "members": return try .only("POST", method, .changeMembers(name))
        case "step-down": return try .only("POST", method, .stepDown(name))
        case "elect": return try .only("POST", method, .elect(name))
        case "snapshot": return try .only("POST", method, .snapshotGroup(name))
        case "backup": return try .only("GET", method, .backupGroup(name))
        case "restore": return try .only("POST", method, .restoreGroup(name))
        case "split": return try .only("POST", method, .splitGroup(name))
        case "merge": return try .only("POST", method, .mergeGroup(name))
        case "move": return try .only("POST", method, .moveKeys(name))
        case "give": return try .only("POST", method, .giveKeys(name))
        case "replication":
            return switch method {
            case "POST": .replicateGroup(name)
            case "DELETE": .cancelReplication(name)
            default: throw wrongMethod(method, "POST, DELETE")
            }
        case "explain": throw .notImplemented("\(action) of a group")
        default: throw .notFound("no such path")
        }
    }

    private static func plan(
        _ method: String, _ segments: ArraySlice<Substring>
    ) throws(HTTPFault) -> Endpoint {
        guard let first = segments.first else { return try .only("GET", method, .plans) }
        guard segments.count == 1 else { throw .notFound("no such path") }
        guard let bytes = PercentCoding.decode(first),
            let id = String(validating: bytes, as: UTF8.self)
        else { throw .badRequest("id: not percent-encoded UTF-8") }
        return switch method {
        case "GET": .plan(id)
        case "DELETE": .cancelPlan(id)
        default: throw wrongMethod(method, "GET, DELETE")
        }
    }

    private static func cluster(
        _ method: String, _ segments: ArraySlice<Substring>
    ) throws(HTTPFault) -> Endpoint {
        switch (segments.first, segments.count) {
        case ("info", 1): return try .only("GET", method, .clusterInfo)
        case ("members", 1): return try .only("GET", method, .clusterMembers)
        case ("sharding", 1): return try .only("GET", method, .clusterSharding)
        case ("init", 1): return try .only("POST", method, .initializeCluster)
        case ("join", 1): return try .only("POST", method, .joinCluster)
        case ("leave", 1): return try .only("POST", method, .leaveCluster)
        case ("drain", 1): return try .only("POST", method, .drainNode)
        case ("maintenance", 1): return try .only("POST", method, .setMaintenance)
        case ("rebalance", 1): return try .only("POST", method, .rebalance)
        case ("backup", 1): return try .only("POST", method, .backupStep)
        case ("reports", 1): return try .only("POST", method, .reportNode)
        case ("migrations", 1):
            return switch method {
            case "GET": .migrations
            case "POST": .migrate
            default: throw wrongMethod(method, "GET, POST")
            }
        case ("migrations", 2):
            guard let id = PercentCoding.decode(segments.last ?? "") else {
                throw .badRequest("id: not percent-encoded")
            }
            return try .only(
                "DELETE", method, .cancelMigration(String(decoding: id, as: UTF8.self)))
        case ("policy", 1):
            return switch method {
            case "GET": .policy
            case "POST": .setPolicy
            default: throw wrongMethod(method, "GET, POST")
            }
        default: throw .notFound("no such path")
        }
    }

    private static func only(
        _ allowed: String, _ method: String, _ endpoint: Endpoint
    ) throws(HTTPFault) -> Endpoint {
        guard method == allowed else { throw wrongMethod(method, allowed) }
        return endpoint
    }

    private static func wrongMethod(_ method: String, _ allowed: String) -> HTTPFault {
        .badRequest("method: \(method.prefix(20)) isn't one of this path's: \(allowed)")
    }

    /// The query parameters that the endpoint accepts, besides `timeout_ms`.
    var parameterNames: [String] {
        switch self {
        case .getKey: ["consistency", "max_staleness_ms"]
        case .putKey: ["ttl_ms", "if_version"]
        case .deleteKey: ["if_version"]
        case .incrementKey: ["by"]
        case .scanKeys: ["start", "end", "prefix", "limit", "encoding"]
        case .transact: ["encoding"]
        case .openSession: ["ttl_ms", "brief"]
        default: []
        }
    }

    /// The largest body that the endpoint accepts.
    var bodySizeLimitBytes: Int {
        switch self {
        case .putKey, .appendKey: KeyValueStore.valueSizeLimitBytes
        // Text in JSON is longer than what it stands for.
        case .transact: 2 * Transaction.sizeLimitBytes
        // About a hundred bytes for each group.
        case .reportNode, .backupStep: 4 << 20
        default: 64 << 10
        }
    }

    /// Whether a request body, if there is one, has no fields.
    var hasNoFields: Bool {
        switch self {
        case .initializeCluster, .rebalance, .snapshotGroup, .stepDown: true
        default: false
        }
    }

    /// Whether only other nodes of the cluster may ask for it. Clients can't: what nodes say about groups
    /// is believed.
    var isForNodes: Bool {
        switch self {
        case .reportNode, .changeSessions, .giveKeys: true
        default: false
        }
    }

    /// Whether the request body or the response is too large to keep in memory.
    var isStreamed: Bool {
        switch self {
        case .backupGroup, .restoreGroup: true
        default: false
        }
    }

    var isOnKey: Bool {
        switch self {
        case .getKey, .putKey, .deleteKey, .appendKey, .incrementKey: true
        default: false
        }
    }

    var isWrite: Bool {
        switch self {
        case .putKey, .deleteKey, .appendKey, .incrementKey, .transact: true
        default: false
        }
    }
}
