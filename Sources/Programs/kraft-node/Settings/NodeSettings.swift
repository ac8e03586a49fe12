import KraftMultiRaft
import KraftServer
import Logging

/// The validated settings of `kraft-node run`.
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
    /// An unused folder waits for `kraft-node init`.
    var foundsOnInit: Bool
    var groupCount: Int
    var router: Router.Kind
    var hashing: KeyHashing
    /// Nil if it isn't given: see `NodeRecord.placement`.
    var placement: Placement?
    /// Where the node is, so that the replicas of a group can be in different places.
    var datacenter: String?
    /// Nil means no leases.
    var leaseMilliseconds: UInt64?
    /// How long new members of a group may take to catch up.
    var catchUpMilliseconds: UInt64
    var storage: StorageSettings
    var memory: MemorySettings
    var security: SecuritySettings
    var logLevel: Logger.Level

    /// Who decides which nodes hold and lead the groups.
    enum Placement: String, CaseIterable {
        case manual
        /// The cluster itself, by its directory.
        case automatic
    }

    /// The routing of a cluster that this node founds.
    var routing: BootstrapRouting {
        BootstrapRouting(kind: router, groupCount: groupCount, hashing: hashing)
    }

    static let groupLimit = 10_000
    static let nodeLimit = 128
    static let listenDefault = "127.0.0.1:7001"
    static let httpDefault = "127.0.0.1:8001"

    /// - `layers`: in order of precedence, the highest first.
    init(_ layers: [SettingsLayer]) throws(SettingsError) {
        let reader = SettingsReader(layers: layers)
        // Either of the two says how the node enters its cluster. So the highest layer that has one
        // decides, and the other in a lower layer doesn't count.
        let entrance = layers.first { $0.entries[.peers] != nil || $0.entries[.join] != nil }
        if let join = entrance?.entries[.join], entrance?.entries[.peers] != nil {
            throw SettingsError("join (\(join.origin)): excludes peers; give one of the two")
        }
        let node = try reader.required(.id, "a node's number, from 1") { text in
            UInt32(text).flatMap { $0 > 0 ? NodeID($0) : nil }
        }
        self.node = node
        dataDirectory = try reader.required(.dataDirectory, "a folder's path") { text in
            text.isEmpty ? nil : text
        }
        listen = try reader.value(.listen, default: NodeSettings.listenDefault, "host:port") {
            HostPort($0)
        }
        http = try reader.value(.http, default: NodeSettings.httpDefault, "host:port") {
            HostPort($0)
        }
        redis = try reader.optional(.redis, "host:port") { HostPort($0) }
        advertise = try reader.optional(.advertise, "host:port with a port from 1") {
            HostPort($0).flatMap { $0.port > 0 ? $0 : nil }
        }
        clusterID = try reader.value(.clusterID, default: "kraft", "1 to 128 bytes") { text in
            (1...128).contains(text.utf8.count) ? text : nil
        }
        groupCount = try reader.value(
            .groups, default: "8", "a number from 1 to \(NodeSettings.groupLimit)"
        ) { text in
            Int(text).flatMap { (1...NodeSettings.groupLimit).contains($0) ? $0 : nil }
        }
        let routing = try reader.value(
            .router, default: "hash", "hash, consistent-hash, range or prefix"
        ) { BootstrapRouting(kind: $0, groupCount: 1) }
        (router, hashing) = (routing.kind, routing.hashing)
        foundsOnInit = try reader.value(.founding, default: "auto", "auto or on-init") {
            ["auto": false, "on-init": true][$0]
        }
        placement = try reader.optional(.placement, "manual or automatic") {
            Placement(rawValue: $0)
        }
        datacenter = try reader.optional(.datacenter, "1 to 64 of A-Z a-z 0-9 . _ -") {
            KraftConfiguration.isDatacenter($0) ? $0 : nil
        }
        logLevel = try reader.value(
            .logLevel, default: "info",
            Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
        ) { Logger.Level(rawValue: $0) }
        let lease: UInt64 = try reader.milliseconds(.leaseMilliseconds, default: "0", 0...60_000)
        leaseMilliseconds = lease == 0 ? nil : lease
        catchUpMilliseconds = try reader.milliseconds(
            .catchUpMilliseconds, default: "60000", 100...86_400_000)
        (storage, security) = (try StorageSettings(reader), try SecuritySettings(reader))
        memory = try MemorySettings(reader)
        peers = try NodeSettings.peers(entrance?.entries[.peers], node: node)
        join = try NodeSettings.join(entrance?.entries[.join])
        if !join.isEmpty, advertise == nil, listen.port == 0 || listen.isWildcard {
            throw SettingsError(
                "advertise: missing; a node that joins must have an address that others can reach, and "
                    + "\(listen) doesn't")
        }
    }

    private static func join(_ entry: SettingsLayer.Entry?) throws(SettingsError) -> [String] {
        guard let entry else { return [] }
        var seeds: [String] = []
        for item in entry.text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let address = HostPort(item.trimmingWhitespace()), address.port > 0 else {
                throw SettingsError(
                    "join (\(entry.origin)): '\(item)' is not host:port with a port from 1")
            }
            seeds.append(address.description)
        }
        guard seeds.count <= nodeLimit else {
            throw SettingsError("join (\(entry.origin)): over \(nodeLimit) nodes")
        }
        return seeds
    }

    /// The address at which others reach this node's HTTP port; nil while it isn't known.
    func reachableHTTP(bound: String? = nil) -> String? {
        guard let found = bound.flatMap({ HostPort($0) }) ?? (http.port > 0 ? http : nil) else {
            return nil
        }
        guard found.isWildcard else { return found.description }
        guard let host = advertise?.host ?? (listen.isWildcard ? nil : listen.host) else {
            return nil
        }
        var reachable = found
        reachable.host = host
        return reachable.description
    }

    private static func peers(
        _ entry: SettingsLayer.Entry?, node: NodeID
    ) throws(SettingsError) -> [NodeID: String] {
        guard let entry else { return [:] }
        func fail(_ words: String) -> SettingsError {
            SettingsError("peers (\(entry.origin)): \(words)")
        }
        var peers: [NodeID: String] = [:]
        for item in entry.text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = item.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, let number = UInt32(parts[0].trimmingWhitespace()), number > 0,
                let address = HostPort(parts[1].trimmingWhitespace()), address.port > 0
            else { throw fail("'\(item)' is not id=host:port with an id and a port from 1") }
            guard peers[NodeID(number)] == nil else { throw fail("node \(number) is given twice") }
            guard !peers.values.contains(address.description) else {
                throw fail("\(address) is given for two nodes")
            }
            peers[NodeID(number)] = address.description
        }
        guard peers[node] != nil else { throw fail("doesn't list this node, \(node)") }
        guard peers.count <= nodeLimit else { throw fail("over \(nodeLimit) nodes") }
        return peers
    }
}

/// Parses the settings one by one.
struct SettingsReader {
    var layers: [SettingsLayer]

    func entry(_ field: SettingsField) -> SettingsLayer.Entry? {
        SettingsLayer.find(field, in: layers)
    }

    func optional<Value>(
        _ field: SettingsField, _ expected: String, _ parse: (String) -> Value?
    ) throws(SettingsError) -> Value? {
        guard let entry = entry(field) else { return nil }
        guard let value = parse(entry.text) else {
            throw SettingsError(
                "\(field.rawValue) (\(entry.origin)): '\(entry.text)' is not \(expected)")
        }
        return value
    }

    func required<Value>(
        _ field: SettingsField, _ expected: String, _ parse: (String) -> Value?
    ) throws(SettingsError) -> Value {
        guard let value = try optional(field, expected, parse) else {
            throw SettingsError(
                "\(field.rawValue): missing; give --\(field.rawValue), \(expected)")
        }
        return value
    }

    /// Items with commas between them.
    func list(
        _ field: SettingsField, _ expected: String, _ isLegal: (String) -> Bool
    ) throws(SettingsError) -> [String]? {
        try optional(field, "a list of \(expected)") { text in
            let items = text.split(separator: ",").map { $0.trimmingWhitespace() }.filter {
                !$0.isEmpty
            }
            return items.allSatisfy(isLegal) ? items : nil
        }.flatMap { $0.isEmpty ? nil : $0 }
    }

    func milliseconds(
        _ field: SettingsField, default text: String, _ range: ClosedRange<UInt64>
    ) throws(SettingsError) -> UInt64 {
        try value(
            field, default: text,
            "a number of milliseconds from \(range.lowerBound) to \(range.upperBound)"
        ) { text in
            UInt64(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    func number(
        _ field: SettingsField, default number: Int, _ range: ClosedRange<Int>
    ) throws(SettingsError) -> Int {
        try value(
            field, default: "\(number)",
            "a number from \(range.lowerBound) to \(range.upperBound)"
        ) { text in
            Int(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    func value<Value>(
        _ field: SettingsField, default text: String, _ expected: String,
        _ parse: (String) -> Value?
    ) throws(SettingsError) -> Value {
        if let value = try optional(field, expected, parse) { return value }
        guard let value = parse(text) else {
            preconditionFailure("the default of \(field.rawValue) must be valid")
        }
        return value
    }
}

extension Substring {
    fileprivate func trimmingWhitespace() -> String {
        var text = self
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
