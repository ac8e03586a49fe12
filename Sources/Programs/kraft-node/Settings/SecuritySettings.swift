import KraftMultiRaft
import KraftServer
import KraftTLS
import KraftTokens
import Logging

/// The settings of TLS, tokens and browsers.
struct SecuritySettings: Equatable {
    private static let files: [SettingsField] = [.tlsCertificate, .tlsKey, .tlsAuthorities]

    /// In the order of `files`. Empty without TLS.
    private var paths: [String]
    private var optionalPorts: [String]
    private var adminTokenFile: String?
    private var isAuthOptional: Bool
    let browsers: BrowserPolicy

    init(_ reader: SettingsReader) throws(SettingsError) {
        paths = SecuritySettings.files.compactMap { reader.entry($0)?.text }
        optionalPorts =
            try reader.list(
                .tlsOptional, "peer, http and redis", ["peer", "http", "redis"].contains) ?? []
        if !paths.isEmpty || !optionalPorts.isEmpty,
            let missing = SecuritySettings.files.first(where: { reader.entry($0) == nil })
        {
            throw SettingsError(
                "\(missing.rawValue): missing; TLS needs --tls-cert, --tls-key and --tls-ca")
        }
        adminTokenFile = reader.entry(.adminTokenFile)?.text
        isAuthOptional = try reader.value(.authOptional, default: "false", "true or false") {
            ["true": true, "1": true, "yes": true, "false": false, "0": false, "no": false][
                $0.lowercased()]
        }
        if isAuthOptional, adminTokenFile == nil {
            throw SettingsError("admin-token-file: missing; --auth-optional needs it")
        }
        let origins = try reader.list(
            .allowOrigins, "origins such as https://app.example.com, without a path"
        ) {
            $0 == "*" || $0.contains("://") && $0.count { $0 == "/" } == 2
        }
        let hosts = try reader.list(.allowHosts, "names without a port") {
            !$0.contains("/") && HostPort($0) == nil && !$0.contains("*")
        }
        browsers = BrowserPolicy(origins: origins ?? [], hosts: hosts)
    }

    /// Reads the files. Returns the service of the tokens, if there are any.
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
