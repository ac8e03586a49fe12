import ArgumentParser
import Foundation
import KraftHTTPClient
import KraftTLS

/// The options with which a client command of `kraft-node` reaches a secured cluster: an access
/// token, and the CA for TLS. Each falls back to an environment variable.
///
/// Commands get credentials only here, together with the address that they are for. So this type
/// alone decides where the token goes.
struct CredentialOptions: ParsableArguments {
    @Option(help: "A token. Others on this machine can see arguments, so prefer KRAFT_TOKEN.")
    var token: String?
    @Option(help: "A file with the nodes' CA, or KRAFT_TLS_CA. With it, all requests use TLS.")
    var tlsCa: String?

    private var authorities: String? { CredentialOptions.setting(tlsCa, "KRAFT_TLS_CA") }

    /// The nodes that the user has named. Throws if the token would leave this machine unencrypted
    /// although the user hasn't written `http://`.
    func nodes(_ flag: NodeList?) throws -> [NodeClient.Node] {
        let list: NodeList = try NodeList.given(flag)
        if let address = list.bareRemotes.first, authorities == nil,
            try credentials(usesTLS: false).token != nil
        {
            throw ValidationError(
                "url: the token would travel to \(address) unencrypted. For TLS, give --tls-ca or "
                    + "KRAFT_TLS_CA, or write https://\(address). To send it unencrypted, write "
                    + "http://\(address)")
        }
        return try list.urls.map { ($0, try credentials(usesTLS: $0.hasPrefix("https://"))) }
    }

    /// The node at an address that a cluster has announced. Another program may have that address
    /// by now, so this is nil if the token would go there although the user hasn't named it and no
    /// CA of the user's vouches for it.
    func node(
        announcedAt address: String, inCluster clusterID: String, given: [NodeClient.Node]
    ) throws -> NodeClient.Node? {
        var credentials: ClientCredentials = try credentials(usesTLS: false)
        credentials.clusterID = clusterID
        guard credentials.token != nil, credentials.tls == nil else {
            return ("http://\(address)", credentials)
        }
        return given.first { ["http://\(address)", "https://\(address)"].contains($0.url) }
    }

    /// A CA switches TLS on in any case. Without one, TLS trusts the system's CAs.
    private func credentials(usesTLS: Bool) throws -> ClientCredentials {
        var credentials = ClientCredentials(
            token: CredentialOptions.setting(token, "KRAFT_TOKEN")?
                .trimmingCharacters(in: .whitespacesAndNewlines))
        if let fault = credentials.fault { throw ValidationError(fault) }
        guard authorities != nil || usesTLS else { return credentials }
        do { credentials.tls = try .client(authorities: authorities) } catch {
            throw ValidationError("tls-ca: \(error.message)")
        }
        return credentials
    }

    private static func setting(_ flag: String?, _ name: String) -> String? {
        flag ?? ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
    }
}
