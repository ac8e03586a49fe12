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
    private let isInsecure: Bool
    let isAuthOff: Bool
    let browsers: BrowserPolicy

    init(_ reader: SettingsReader) {
        for field in SettingsField.protections where reader.isEmpty(field) && !reader.isWrong(field)
        {
            reader.refuse(field, "is empty; give a value, or remove the setting")
        }
        paths = SecuritySettings.files.compactMap(reader.text)
        optionalPorts =
            reader.list(.tlsOptional, "peer, http and redis", ["peer", "http", "redis"].contains)
            ?? []
        for file in SecuritySettings.files where !paths.isEmpty || !optionalPorts.isEmpty {
            guard reader.text(file) == nil, !reader.isWrong(file) else { continue }
            reader.refuse(file, "missing; TLS needs --tls-cert, --tls-key and --tls-ca")
        }
        adminTokenFile = reader.text(.adminTokenFile)
        (isAuthOptional, isAuthOff) = (reader.toggle(.authOptional), reader.toggle(.authOff))
        isInsecure = reader.toggle(.insecure)
        if isAuthOff, adminTokenFile != nil {
            reader.refuse(.authOff, "excludes --admin-token-file")
        }
        if isAuthOptional, adminTokenFile == nil, !reader.isWrong(.adminTokenFile) {
            reader.refuse(.adminTokenFile, "missing; --auth-optional needs it")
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
        configuration.isInsecure = isInsecure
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
