import KraftMultiRaft
import KraftTLS
import Logging

/// The tokens in the admin token file, one a line. They work without the cluster, and the secrets
/// of all other tokens are derived from them. The file may have several, so that an operator can
/// rotate a token without downtime.
struct AdminTokens: Sendable {
    private typealias Entry = (token: [UInt8], hash: [UInt8], identity: AccessIdentity)

    private static let countLimit = 8
    /// Shorter tokens can be guessed.
    private static let advisedLength = 16

    private let entries: [Entry]

    /// Parses the file, and revokes the tokens of `earlier` that are no longer in it.
    init(_ file: WatchedFile, replacing earlier: AdminTokens?, _ logger: Logger) throws(KraftError)
    {
        let text = String(decoding: file.bytes, as: UTF8.self).trimmingPrefix("\u{FEFF}")
        let lines = text.split(whereSeparator: \.isNewline).map {
            $0.split(whereSeparator: \.isWhitespace)
        }
        let tokens = lines.joined().map { Array($0.utf8) }
        guard (1...AdminTokens.countLimit).contains(tokens.count),
            lines.allSatisfy({ $0.count <= 1 }),
            tokens.allSatisfy({ $0.count <= 4_096 && $0.allSatisfy { $0 > 32 && $0 < 127 } })
        else {
            throw file.fault(
                "must have 1 to \(AdminTokens.countLimit) tokens, one a line, each of ASCII without spaces"
            )
        }
        guard !tokens.contains(where: { $0.first == UInt8(ascii: "#") }) else {
            throw file.fault("can't have comments: each line is a token")
        }
        if tokens.contains(where: { $0.count < AdminTokens.advisedLength }) {
            logger.warning(
                "the admin token is short enough to be guessed; make one with 'openssl rand -hex 32'"
            )
        }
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
