import ArgumentParser
import Foundation
import KraftHTTPClient
import KraftTLS

/// The options with which a client command of `kraft-node` reaches a secured cluster: an access
/// token, and the CA for TLS. Each falls back to an environment variable.
struct CredentialOptions: ParsableArguments {
    @Option(help: "A token. Others on this machine can see arguments, so prefer KRAFT_TOKEN.")
    var token: String?
    @Option(help: "A file with the nodes' CA, or KRAFT_TLS_CA. With it, all requests use TLS.")
    var tlsCa: String?

    /// The credentials for the node at this URL. Without a CA, `https://` trusts the system's CAs.
    func credentials(for url: String) throws -> ClientCredentials {
        func setting(_ flag: String?, _ name: String) -> String? {
            flag ?? ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
        }
        var credentials = ClientCredentials(
            token: setting(token, "KRAFT_TOKEN")?.trimmingCharacters(in: .whitespacesAndNewlines))
        if let fault = credentials.fault { throw ValidationError(fault) }
        let authorities = setting(tlsCa, "KRAFT_TLS_CA")
        guard authorities != nil || url.hasPrefix("https://") else { return credentials }
        do { credentials.tls = try .client(authorities: authorities) } catch {
            throw ValidationError("tls-ca: \(error.message)")
        }
        return credentials
    }
}
