import KraftMultiRaft
import KraftTLS

/// The tokens in the admin token file, one a line. They work without the cluster, and the secrets
/// of all other tokens are derived from them. The file may have several, so that an operator can
/// rotate a token without downtime.
struct AdminTokens: Sendable {
    private typealias Entry = (token: [UInt8], hash: [UInt8], identity: AccessIdentity)

    private let entries: [Entry]

    /// Revokes the tokens of `earlier` that aren't among these.
    init(_ tokens: [[UInt8]], replacing earlier: AdminTokens?) {
        entries = tokens.map { token in
            earlier?.entries.first { $0.token == token }
                ?? (token, Cryptography.sha256(token), AccessIdentity(name: "admin", role: .admin))
        }
        for entry in earlier?.entries ?? [] where !tokens.contains(entry.token) {
            entry.identity.revoke()
        }
    }

    func identity(ofHash hash: [UInt8]) -> AccessIdentity? {
        entries.first { Cryptography.areEqual($0.hash, hash) }?.identity
    }

    func contains(_ identity: AccessIdentity) -> Bool {
        entries.contains { $0.identity === identity }
    }

    /// The candidates for a token's secret, one for each admin token. `AccessTokens.create` uses
    /// the first.
    func secrets(salt: [UInt8]) -> [String] {
        entries.map { Cryptography.hmac(of: salt, key: $0.token).hex }
    }
}
