import KraftKeyValueService
import KraftMultiRaft
import KraftServer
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
    var clusterID: String
    /// All nodes, including this one. Empty for a node that joins a cluster or uses its data
    /// folder.
    var peers: [NodeID: String]
    /// Peer ports of a cluster to join.
    var join: [String]
    /// Whether a node with an unused folder waits for `kraft-node init` to bootstrap the cluster.
    var foundsOnInit: Bool
    var groupCount: Int
    var router: Router.Kind
    var hashing: KeyHashing
    /// Nil if it isn't given: see `NodeRecord.placement`.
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
    let isRoutingGiven: Bool
    private(set) var warnings: [String] = []

    /// Who decides which nodes hold and lead the groups.
    enum Placement: String, CaseIterable {
        case manual
        /// The cluster places replicas and leaders itself.
        case automatic
    }

    /// The routing of a cluster that this node founds.
    var routing: BootstrapRouting {
        BootstrapRouting(kind: router, groupCount: groupCount, hashing: hashing)
    }

    static let nodeLimit = 128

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
        dataDirectory = reader.value(.dataDirectory, "a folder's path") {
            $0.hasPrefix("~") ? "./" + $0 : $0
        }
        var known = reader.isWrong(.dataDirectory) ? KnownFolder() : folder(dataDirectory)
        // A node that was never let in may start afresh, with other ids.
        if known.isJoining, reader.text(.peers) ?? reader.text(.join) != nil {
            known = KnownFolder()
        }
        reader.keepLiteral(.clusterID) { $0 == known.owner?.clusterID }
        self.known = known
        let node = reader.value(.id, "a node's number, from 1") {
            UInt32($0).flatMap { $0 > 0 ? NodeID($0) : nil }
        }
        self.node = reader.text(.id) == nil ? known.owner?.node ?? node : node
        let clusterID = reader.value(.clusterID, "1 to 128 bytes") {
            $0.utf8.count <= 128 ? $0 : nil
        }
        self.clusterID =
            reader.text(.clusterID) == nil ? known.owner?.clusterID ?? clusterID : clusterID
        let port = "host:port, or :port for all addresses"
        let listen = reader.value(.listen, port, HostPort.init(listening:))
        isListenGiven = reader.text(.listen) != nil
        self.listen = isListenGiven ? listen : known.addresses.listen ?? listen
        http = reader.value(.http, port, HostPort.init(listening:))
        let hasRedis = !["none", "off", "false"].contains(reader.text(.redis)?.lowercased() ?? "")
        redis = hasRedis ? reader.optional(.redis, port, HostPort.init(listening:)) : nil
        advertise = reader.optional(.advertise, "host:port with a port from 1") {
            HostPort($0).flatMap { $0.port > 0 ? $0 : nil }
        }
        groupCount = reader.number(.groups, 1...BootstrapRouting.groupLimit)
        let routing = reader.value(.router, "hash, consistent-hash, range or prefix") {
            BootstrapRouting(kind: $0.lowercased().replacing("_", with: "-"), groupCount: 1)
        }
        (router, hashing) = (routing.kind, routing.hashing)
        isRoutingGiven = reader.text(.router) != nil || reader.text(.groups) != nil
        foundsOnInit = reader.choice(.founding, ["auto": false, "on-init": true])
        placement = reader.optional(.placement, "manual or automatic") {
            Placement(rawValue: $0.lowercased())
        }
        datacenter = reader.optional(.datacenter, "1 to 64 of A-Z a-z 0-9 . _ -") {
            KraftConfiguration.isDatacenter($0) ? $0 : nil
        }
        logLevel = reader.value(
            .logLevel, Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
        ) {
            ["warn": .warning, "fatal": .critical][$0.lowercased()]
                ?? Logger.Level(rawValue: $0.lowercased())
        }
        logFormat = reader.choice(.logFormat, ["text": .text, "json": .json])
        (timing, storage) = (TimingSettings(reader), StorageSettings(reader))
        (security, memory) = (SecuritySettings(reader), MemorySettings(reader))
        tracing = TracingSettings(reader)
        (peers, join) = ([:], [])
        readPeersOrJoin(reader)
        warnings = reader.warnings
        try reader.finish()
    }

    /// Reads `peers` or `join`, which exclude each other. The highest layer that sets either
    /// decides, and the other setting in a lower layer is ignored. For an unused folder it also
    /// checks that the node has an id and an address that peers can dial.
    private mutating func readPeersOrJoin(_ reader: SettingsReader) {
        let (ofPeers, ofJoin) = (
            reader.position(of: .peers) ?? .max, reader.position(of: .join) ?? .max
        )
        if ofPeers < ofJoin {
            peers = readPeers(reader)
        } else if ofJoin < ofPeers {
            join = readJoin(reader)
        } else if ofJoin < .max {
            reader.refuse(.join, "excludes peers; give one of the two")
        }
        guard known.owner == nil,
            ![.id, .dataDirectory, .peers, .join, .listen, .advertise].contains(
                where: reader.isWrong)
        else { return }
        let own = advertise ?? peers[node].flatMap { HostPort($0) } ?? listen
        if peers.isEmpty, join.isEmpty, node != 1 {
            reader.refuse(.peers, NodeSettings.missingPeers)
        } else if !join.isEmpty, reader.text(.id) == nil {
            reader.refuse(.id, "missing; a node that joins needs a number that no other has")
        } else if own.isWildcard || own.port == 0 && !join.isEmpty {
            reader.refuse(
                .advertise,
                (advertise == nil ? "missing; " : "")
                    + "other nodes can't dial \(own). Set --advertise HOST:"
                    + "\(own.port > 0 ? "\(own.port)" : "PORT") to this node's name or address")
        }
    }

    static let missingPeers =
        "missing; list all nodes (1=host:port,2=host:port,…) to start a cluster, or use --join to join one"

    private func readJoin(_ reader: SettingsReader) -> [String] {
        let items = reader.items(.join)
        if !(1...NodeSettings.nodeLimit).contains(items.count) {
            reader.refuse(.join, "must have 1 to \(NodeSettings.nodeLimit) nodes")
        }
        return items.compactMap { item in
            if let address = HostPort(item), address.port > 0 { return address.description }
            reader.refuse(.join, "'\(item)' is not host:port with a port from 1")
            return nil
        }
    }

    private func readPeers(_ reader: SettingsReader) -> [NodeID: String] {
        var peers: [NodeID: String] = [:]
        let items = reader.items(.peers)
        if items.count > NodeSettings.nodeLimit {
            reader.refuse(.peers, "over \(NodeSettings.nodeLimit) nodes")
        }
        for item in items.prefix(NodeSettings.nodeLimit) {
            let parts = item.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, let number = UInt32(parts[0]), number > 0,
                let address = HostPort(String(parts[1])), address.port > 0
            else {
                reader.refuse(.peers, "'\(item)' is not id=host:port with an id and a port from 1")
                continue
            }
            if peers[NodeID(number)] != nil {
                reader.refuse(.peers, "node \(number) is given twice")
            }
            if peers.values.contains(address.description) {
                reader.refuse(.peers, "\(address) is given for two nodes")
            }
            peers[NodeID(number)] = address.description
        }
        if peers[node] == nil, !reader.isWrong(.peers), !reader.isWrong(.id) {
            reader.refuse(
                .peers, "doesn't list this node, \(node); a later node needs --join instead")
        } else if reader.text(.id) == nil, known.owner == nil, peers.count > 1, !reader.isWrong(.id)
        {
            reader.refuse(.id, "missing; say which of the peers this node is")
        }
        return peers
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
