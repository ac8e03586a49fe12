/// A setting of `kraft-node run`. The raw value is its name as a flag and in the file.
enum SettingsField: String, CaseIterable, Sendable {
    case id
    case dataDirectory = "data-dir"
    case listen
    case advertise
    case http
    case redis
    case clusterID = "cluster-id"
    case peers
    case join
    case founding
    case groups
    case router
    case placement
    case datacenter
    case leaseMilliseconds = "lease-ms"
    case catchUpMilliseconds = "catch-up-ms"
    case snapshotEntries = "snapshot-entries"
    case snapshotBytes = "snapshot-bytes"
    case snapshotMilliseconds = "snapshot-interval-ms"
    case snapshotRate = "snapshot-rate-bytes"
    case logSegmentBytes = "log-segment-bytes"
    case logBudgetBytes = "log-budget-bytes"
    case maxMemory = "max-memory"
    case whenFull = "when-full"
    case logLevel = "log-level"
    case tlsCertificate = "tls-cert"
    case tlsKey = "tls-key"
    case tlsAuthorities = "tls-ca"
    case tlsOptional = "tls-optional"
    case adminTokenFile = "admin-token-file"
    case authOptional = "auth-optional"
    case allowOrigins = "allow-origins"
    case allowHosts = "allow-hosts"

    /// Whether it has items, which a file may give as a list.
    var isList: Bool { [.peers, .join, .tlsOptional, .allowOrigins, .allowHosts].contains(self) }

    /// Its name in the environment: `data-dir` is `KRAFT_DATA_DIR`.
    var environmentName: String {
        "KRAFT_" + rawValue.uppercased().replacing("-", with: "_")
    }
}

/// An invalid configuration. The message names the field and where it came from.
struct SettingsError: Error, Equatable, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// The settings from one source, not yet parsed.
struct SettingsLayer: Equatable {
    /// The text of one setting, and a description of where it was found.
    struct Entry: Equatable {
        var text: String
        var origin: String
    }

    private(set) var entries: [SettingsField: Entry] = [:]

    mutating func set(_ field: SettingsField, _ text: String, origin: String) {
        entries[field] = Entry(text: text, origin: origin)
    }

    /// Reads the environment. Unknown names are ignored, because container systems set `KRAFT_…`
    /// variables of their own.
    init(environment: [String: String]) {
        for field in SettingsField.allCases {
            if let text = environment[field.environmentName] {
                set(field, text, origin: field.environmentName)
            }
        }
    }

    init(flags: [(SettingsField, String?)]) {
        for case (let field, let text?) in flags {
            set(field, text, origin: "--\(field.rawValue)")
        }
    }

    /// The entry from the first layer that has the field.
    static func find(_ field: SettingsField, in layers: [SettingsLayer]) -> Entry? {
        for layer in layers {
            if let entry = layer.entries[field] { return entry }
        }
        return nil
    }
}
