import KraftKeyValueService
import KraftMultiRaft
import KraftServer
import KraftSettings
import Logging

/// The validated settings of `kraft-node run`, from which `NodeRunner` configures the node. They
/// come from layers (flags, environment and file), which a `SettingsReader` merges. The node's id,
/// cluster id and peer port default to what the data folder remembers. `SettingsField` declares
/// each setting with its help.
struct NodeSettings: Equatable {
    var node: NodeID
    var dataDirectory: String
    var listen: HostPort
    var advertise: HostPort?
    var http: HostPort
    /// Nil means no Redis port.
    var redis: HostPort?
    var redisOrder: KeyValueService.RedisOrder
    var clusterID: String
    /// All nodes, including this one. Empty for a node that joins a cluster or uses its data
    /// folder.
    var peers: [NodeID: String]
    /// Peer ports of a cluster to join.
    var join: [String]
    /// Whether a node with an unused folder waits for `kraft-node init` to bootstrap the cluster.
    var foundsOnInit: Bool
    var groupCount: Int
    /// Nil if it isn't given.
    var copies: Int?
    var router: Router.Kind
    var hashing: KeyHashing
    /// Nil if it isn't given. The node goes by `NodeRecord.placement`.
    var placement: Placement?
    /// Where the node is, so that the replicas of a group can be in different places.
    var datacenter: String?
    var timing: TimingSettings
    var storage: StorageSettings
    var memory: MemorySettings
    var security: SecuritySettings
    var tracing: TracingSettings
    var logLevel: Logger.Level
    var logFormat: LineLogHandler.Format
    /// What the data folder remembers from earlier starts.
    let known: KnownFolder
    let isListenGiven: Bool
    let isRouterGiven: Bool
    let isGroupCountGiven: Bool
    private(set) var warnings: [String] = []

    typealias Placement = PlacementSetting

    /// Whether this node has been in this cluster with this folder.
    var hasRunBefore: Bool {
        known.owner?.node == node && known.owner?.clusterID == clusterID && !known.isJoining
    }

    /// The routing of a cluster that this node founds.
    var routing: BootstrapRouting {
        BootstrapRouting(kind: router, groupCount: groupCount, hashing: hashing)
    }

    /// Parses and validates all settings. Throws one error that lists every problem.
    ///
    /// - `layers`: in order of precedence, the highest first.
    /// - `folder`: reads what a data folder remembers.
    init(
        _ layers: [SettingsLayer], environment: [String: String] = [:],
        folder: (String) -> KnownFolder = { _ in KnownFolder() }
    ) throws(SettingsError) {
        let reader = SettingsReader(layers: layers, environment: environment)
        reader.keepLiteral(.dataDirectory) { folder($0).owner != nil }
        let path: String = reader.dataDirectory { folder($0).owner != nil }
        dataDirectory = path.hasPrefix("~") ? "./" + path : path
        var known = reader.isWrong(.dataDirectory) ? KnownFolder() : folder(dataDirectory)
        for hidden in reader.pathsHidden(byVariableOf: .dataDirectory, environment: environment) {
            let text: String =
                "hides '\(hidden.path)' (\(hidden.origin)). Remove one of the two, or set the "
                + "variable to an empty text"
            if known.owner == nil, folder(hidden.path).owner != nil {
                reader.refuse(.dataDirectory, "'\(path)' is unused, and \(text)")
            } else {
                reader.warnings.append("data-dir: '\(path)' \(text)")
            }
        }
        // A node that was never let in may start afresh, with other ids.
        if known.isJoining, reader.text(.peers) ?? reader.text(.join) != nil {
            known = KnownFolder()
        }
        reader.keepLiteral(.clusterID) { $0 == known.owner?.clusterID }
        self.known = known
        let node = reader.node()
        self.node = reader.text(.id) == nil ? known.owner?.node ?? node : node
        let clusterID = reader.clusterID()
        self.clusterID =
            reader.text(.clusterID) == nil ? known.owner?.clusterID ?? clusterID : clusterID
        let listen = reader.listener(.listen)
        isListenGiven = reader.text(.listen) != nil
        self.listen = isListenGiven ? listen : known.addresses.listen ?? listen
        // The folder may have come from a machine with IPv6.
        if !isListenGiven, self.listen.host == "::" { self.listen.host = HostPort.anyHost }
        http = reader.listener(.http)
        let hasRedis = !["none", "off", "false"].contains(reader.text(.redis)?.lowercased() ?? "")
        redis =
            hasRedis
            ? reader.optional(.redis, HostPort.listeningForm, HostPort.init(listening:)) : nil
        redisOrder = reader.choice(.redisOrder, ["connection": .connection, "key": .key])
        advertise = reader.advertise()
        groupCount = reader.number(.groups, 1...BootstrapRouting.groupLimit)
        let routing = reader.value(.router, "hash, consistent-hash, range or prefix") {
            BootstrapRouting(kind: $0.lowercased().replacing("_", with: "-"), groupCount: 1)
        }
        (router, hashing) = (routing.kind, routing.hashing)
        isRouterGiven = reader.text(.router) != nil
        isGroupCountGiven = reader.text(.groups) != nil
        foundsOnInit = reader.foundsOnInit()
        placement = reader.placement()
        copies = reader.optional(.copies, "a number from 1 to 8") {
            Int($0).flatMap { (1...8).contains($0) ? $0 : nil }
        }
        if copies != nil, placement == .manual {
            reader.refuse(.copies, "needs automatic placement")
        }
        datacenter = reader.datacenter()
        logLevel = reader.logLevel()
        logFormat = reader.choice(.logFormat, ["text": .text, "json": .json])
        (timing, storage) = (TimingSettings(reader), StorageSettings(reader))
        (security, memory) = (SecuritySettings(reader), MemorySettings(reader))
        tracing = TracingSettings(reader)
        let others = PeerSettings(
            reader, node: self.node, listen: self.listen, advertise: advertise,
            isFolderUsed: known.owner != nil)
        (peers, join) = (others.peers, others.join)
        warnings = reader.warnings
        try reader.finish()
    }

    /// The address at which other nodes reach this node's HTTP port; nil while it isn't known.
    ///
    /// - `own`: where they reach its peer port. That host replaces a wildcard.
    /// - `bound`: the HTTP listener's address, once it is open.
    func reachableHTTP(own: HostPort?, bound: String? = nil) -> String? {
        guard var found = bound.flatMap({ HostPort($0) }) ?? (http.port > 0 ? http : nil) else {
            return nil
        }
        if found.isWildcard { found.host = (own ?? listen).host }
        return found.isWildcard ? nil : found.description
    }
}
