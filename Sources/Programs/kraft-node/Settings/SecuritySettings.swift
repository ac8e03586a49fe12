import KraftMultiRaft
import KraftServer
import KraftSettings
import KraftTLS
import KraftTokens
import Logging

/// The security settings of `kraft-node run`: TLS, access tokens, and which web pages may use the
/// HTTP port. The initializer checks that they fit together, and `apply` loads their files.
struct SecuritySettings: Equatable {
    private static let files: [SettingsField] = [.tlsCertificate, .tlsKey, .tlsAuthorities]

    /// The paths of the TLS files, in the order of `files`. Empty without TLS.
    private var paths: [String]
    private var optionalPorts: [String]
    private var adminTokenFile: String?
    private var isAuthOptional: Bool
    let isAuthOff: Bool
    let browsers: BrowserPolicy

    init(_ reader: SettingsReader) {
        paths = SecuritySettings.files.compactMap(reader.text)
        optionalPorts =
            reader.list(.tlsOptional, "peer, http and redis", ["peer", "http", "redis"].contains)
            ?? []
        for file in SecuritySettings.files where !paths.isEmpty || !optionalPorts.isEmpty {
            guard reader.text(file) == nil, !reader.isWrong(file) else { continue }
            reader.refuse(file, "missing; TLS needs --tls-cert, --tls-key and --tls-ca")
        }
        adminTokenFile = reader.text(.adminTokenFile)
        func flag(_ field: SettingsField) -> Bool {
            reader.value(field, "true or false") { text in
                let words = ["true", "1", "yes", "on", "false", "0", "no", "off"]
                return words.firstIndex(of: text.lowercased()).map { $0 < 4 }
            }
        }
        (isAuthOptional, isAuthOff) = (flag(.authOptional), flag(.authOff))
        if isAuthOff, adminTokenFile != nil {
            reader.refuse(.authOff, "excludes --admin-token-file")
        }
        if isAuthOptional, adminTokenFile == nil {
            reader.refuse(.adminTokenFile, "missing; --auth-optional needs it")
        }
        // Warn of empty values, so that a broken template can't silently turn security off.
        for file in SecuritySettings.files + [.adminTokenFile] where reader.isEmpty(file) {
            reader.warnings.append("\(file.rawValue) is empty, and counts as not set")
        }
        let origins = reader.list(
            .allowOrigins, "origins such as https://app.example.com, without a path"
        ) {
            $0 == "*" || $0.contains("://") && $0.count { $0 == "/" } == 2
        }
        let hosts = reader.list(.allowHosts, "names without a port") {
            !$0.contains("/") && HostPort($0) == nil && !$0.contains("*")
        }
        browsers = BrowserPolicy(origins: origins ?? [], hosts: hosts)
    }

    /// Loads the certificates and the admin token into the configuration. Returns the service that
    /// manages access tokens, or nil if the node has none.
    func apply(to configuration: inout KraftConfiguration) throws(KraftError) -> AccessTokens? {
        let logger = configuration.logger
        if !paths.isEmpty {
            configuration.tls = try .node(
                certificate: paths[0], key: paths[1], authorities: paths[2], logger: logger)
            configuration.tlsOptional = Set(optionalPorts)
        }
        guard let adminTokenFile else { return nil }
        let tokens = try AccessTokens(adminTokenFile: adminTokenFile, logger: logger)
        configuration.gate = tokens.gate(isOptional: isAuthOptional)
        return tokens
    }
}
