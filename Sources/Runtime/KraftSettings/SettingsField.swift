/// A setting of `kraft-node run`. The raw value is its name as a flag and in the file.
///
/// This is the only declaration of a setting: its flag, variable, key in the file and help follow
/// from it. Code that needs the value asks a `SettingsReader`.
package enum SettingsField: String, CaseIterable, CodingKey, Sendable {
    case id
    case dataDirectory = "data-dir"
    case listen
    case advertise
    case http
    case redis
    case redisOrder = "redis-order"
    case clusterID = "cluster-id"
    case peers
    case join
    case founding
    case groups
    case router
    case copies
    case placement
    case datacenter
    case heartbeatMilliseconds = "heartbeat-interval-ms"
    case electionMilliseconds = "election-timeout-ms"
    case leaseMilliseconds = "lease-ms"
    case catchUpMilliseconds = "catch-up-ms"
    case snapshotEntries = "snapshot-entries"
    case snapshotBytes = "snapshot-bytes"
    case snapshotMilliseconds = "snapshot-interval-ms"
    case snapshotRate = "snapshot-rate-bytes"
    case logSegmentBytes = "log-segment-bytes"
    case logBudgetBytes = "log-budget-bytes"
    case diskIO = "disk-io"
    case maxMemory = "max-memory"
    case whenFull = "when-full"
    case changeHistoryBytes = "change-history-bytes"
    case logLevel = "log-level"
    case logFormat = "log-format"
    case slowRequestMilliseconds = "slow-request-ms"
    case otlpEndpoint = "otlp-endpoint"
    case traceShare = "trace-share"
    case tlsCertificate = "tls-cert"
    case tlsKey = "tls-key"
    case tlsAuthorities = "tls-ca"
    case tlsOptional = "tls-optional"
    case adminTokenFile = "admin-token-file"
    case authOptional = "auth-optional"
    case authOff = "auth-off"
    case insecure
    case allowOrigins = "allow-origins"
    case allowHosts = "allow-hosts"

    /// Finds a setting by a loose spelling such as `clusterId` or `catch_up`. It ignores case and
    /// separators, and the unit at the end may be missing.
    package init?(named name: String) {
        let letters = name.lowercased().filter { !"-_ ".contains($0) }
        let spellings = [letters, letters + "ms", letters + "bytes"]
        guard
            let field = SettingsField.allCases.first(where: {
                spellings.contains($0.rawValue.replacing("-", with: ""))
            })
        else { return nil }
        self = field
    }

    /// The form of a setting's value, which the flags, the environment and the file need before it
    /// is parsed.
    package enum Kind {
        case value
        /// It has items, which a file may give as a list.
        case list
        /// `~` and `$NAME` are expanded in it.
        case path
        /// As a flag it takes no value, and means "true".
        case toggle
    }

    /// The settings that protect a node. A template that leaves one empty, or a misspelled variable,
    /// would silently turn it off.
    package static let protections: [SettingsField] = [
        .tlsCertificate, .tlsKey, .tlsAuthorities, .adminTokenFile, .allowHosts,
    ]

    /// Its name in the environment: `data-dir` is `KRAFT_DATA_DIR`.
    package var environmentName: String {
        "KRAFT_" + rawValue.uppercased().replacing("-", with: "_")
    }

    /// The setting's kind, its default (`standard`), and its text in `--help` and
    /// `docs/settings.md`.
    package var declaration: (kind: Kind, standard: String?, meaning: String) {
        switch self {
        case .id: (.value, "1", "This node's number, from 1. A used folder knows it.")
        case .dataDirectory: (.path, "kraft-data", "The folder for all of the node's data.")
        case .listen:
            (
                .value, "127.0.0.1:7001",
                "The peer port: host:port, or :port for all addresses. A used folder knows it."
            )
        case .advertise:
            (
                .value, nil,
                "Where other nodes reach the peer port, if neither peers nor listen says so."
            )
        case .http:
            (.value, "127.0.0.1:8001", "The HTTP port, like listen. Port 0 picks a free one.")
        case .redis: (.value, "none", "The Redis port, like listen.")
        case .redisOrder:
            (
                .value, "connection",
                "The order that pipelined commands keep: connection, or key for pure caches."
            )
        case .clusterID:
            (
                .value, "kraft",
                "The cluster's id. Nodes with another one are refused. A used folder knows it."
            )
        case .peers:
            (.list, nil, "The cluster's first nodes, including this one: 1=host:port,2=host:port,…")
        case .join:
            (.list, nil, "Peer ports of a cluster to join, or to find again: host:port,host:port,…")
        case .founding:
            (
                .value, "auto",
                "When a cluster begins: auto, once all first nodes have met, or on-init, only at 'kraft-node init'."
            )
        case .groups: (.value, "8", "With how many groups a cluster begins, up to 10000.")
        case .router:
            (
                .value, "hash",
                "hash, consistent-hash, range or prefix; hash-whole-keys and consistent-hash-whole-keys ignore a {tag} in a key."
            )
        case .copies:
            (.value, nil, "How many replicas each group of a new cluster has, 1 to 8.")
        case .placement:
            (.value, "automatic", "Who places replicas and leaders: automatic or manual.")
        case .datacenter:
            (.value, nil, "Where the node is. A group's replicas are spread over datacenters.")
        case .heartbeatMilliseconds:
            (.value, "100", "How often the node tells each other one that it is alive.")
        case .electionMilliseconds:
            (
                .value, "750",
                "After this silence a node counts as dead. At least three heartbeat intervals."
            )
        case .leaseMilliseconds:
            (
                .value, "0",
                "How long a leader answers reads with consistency=lease without asking others; 0 is off."
            )
        case .catchUpMilliseconds:
            (.value, "60000", "How long new members of a group may take to catch up.")
        case .snapshotEntries:
            (
                .value, "100000",
                "A snapshot replaces a group's log after this many entries; by default, later if its state is larger."
            )
        case .snapshotBytes: (.value, "67108864", "The same, after this many bytes of entries.")
        case .snapshotMilliseconds:
            (.value, "0", "The same, after this time if there are entries; 0 is off.")
        case .snapshotRate:
            (.value, "16777216", "Snapshot bytes sent per second; four times as many are written.")
        case .logSegmentBytes: (.value, "33554432", "The size of the log's files, at least 8MiB.")
        case .logBudgetBytes:
            (.value, "536870912", "Above this size, the log frees its oldest files.")
        case .diskIO:
            (.value, "auto", "Who writes the log: auto for the kernel where it can, or threads.")
        case .maxMemory:
            (
                .value, "auto",
                "How much memory the node may use: a size, off, or auto for a safe share."
            )
        case .whenFull:
            (.value, "refuse", "What happens near that limit: refuse writes, or evict keys.")
        case .changeHistoryBytes:
            (
                .value, "auto",
                "The memory for the latest changes, which feeds read: a size, or auto for up to 32MiB."
            )
        case .logLevel: (.value, "info", "trace, debug, info, notice, warning, error or critical.")
        case .logFormat: (.value, "text", "text, or json for one object a line.")
        case .slowRequestMilliseconds:
            (.value, "10", "Requests that take this long may be listed by 'kraft-node slow'.")
        case .otlpEndpoint:
            (.value, nil, "An OpenTelemetry collector that gets spans: http://host:4318.")
        case .traceShare:
            (.value, "0.01", "The share of the requests without a traceparent that are sent there.")
        case .tlsCertificate:
            (.path, nil, "This node's certificate, in PEM. With key and CA, all ports use TLS.")
        case .tlsKey: (.path, nil, "The certificate's key.")
        case .tlsAuthorities: (.path, nil, "The CAs that issue the nodes' certificates.")
        case .tlsOptional: (.list, nil, "Ports that take plain connections too: peer,http,redis.")
        case .adminTokenFile:
            (.path, nil, "A file with the admin token. With it, requests need a token.")
        case .authOptional: (.toggle, "false", "Let requests without a token pass, and count them.")
        case .authOff:
            (.toggle, "false", "Serve without tokens, although the cluster has required them.")
        case .insecure:
            (.toggle, "false", "Listen beyond loopback without TLS or tokens, open to anybody.")
        case .allowOrigins:
            (.list, nil, "Other web pages that may use the HTTP port: https://app.example.com,…")
        case .allowHosts: (.list, nil, "Further names that HTTP requests may have as their Host.")
        }
    }
}
