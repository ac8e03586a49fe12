import KraftMachines
import KraftMultiRaft
import KraftTLS

/// What the cluster knows about a token. Its secret isn't part of that.
public struct TokenDescription: Hashable, Codable, Sendable {
    public var id: String
    public var name: String
    public var role: AccessRole
    /// Nil means all keys.
    public var prefixes: [String]?
    /// Nil if it doesn't expire.
    public var expiresUnixMilliseconds: UInt64?
}

/// A token as the cluster stores it, which is without its secret.
struct StoredToken: Hashable, Codable, BinaryCodable, Sendable {
    var description: TokenDescription
    /// The secret is derived from this and an admin token. Without a salt, a token's holder could
    /// guess a short admin token.
    var salt: [UInt8]
    /// The hash of the whole token.
    var hash: [UInt8]
    /// The key that verifies AWS signatures. It doesn't reveal the secret. Nil in an old token,
    /// until `SigningKeyCompletion` adds it.
    var signingKey: [UInt8]?

    /// The first key of Signature Version 4 is longer than a block of SHA-256, so HMAC uses the
    /// key's hash instead.
    static func signingKey(secret: String) -> [UInt8] {
        Cryptography.sha256(Array("AWS4\(secret)".utf8))
    }
}

/// The state machine of the Raft group that stores a cluster's access tokens, by id. `AccessTokens`
/// proposes its commands. Each node polls it with the digest of its own copy, and gets all tokens
/// only if they have changed.
struct TokenList: RecordStateMachine {
    enum Command: Codable, BinaryCodable {
        case add(StoredToken)
        case remove(id: String)
        /// Completes old tokens. A key whose token was removed is ignored.
        case addSigningKeys([SigningKey])
    }

    struct SigningKey: Codable, Sendable {
        var id: String
        var key: [UInt8]
    }

    struct Query: Codable, BinaryCodable {
        var knownDigest: UInt64?
    }

    struct Contents: Codable, BinaryCodable, Sendable {
        var digest: UInt64
        var tokens: [StoredToken]
    }

    /// With these limits, all tokens fit into one message between nodes.
    static let countLimit = 10_000
    static let sizeLimitBytes = 4 << 20

    var records = Records<StoredToken>()

    // The group is never split, so all requests are routed by the same key.
    static func key(of command: Command) -> [UInt8] { Array("tokens".utf8) }
    static func key(of query: Query) -> [UInt8]? { Array("tokens".utf8) }

    /// Replies false if there is no room for the token, or none to remove.
    mutating func apply(_ command: Command, at context: ApplyContext) -> Bool {
        switch command {
        case .add(let token):
            if isFull { removeExpired(at: context.wallTime) }
            guard !isFull else { return false }
            records[token.description.id] = token
            return true
        case .remove(let id):
            defer { records[id] = nil }
            return records[id] != nil
        case .addSigningKeys(let keys):
            for each in keys {
                guard var token = records[each.id], token.signingKey == nil else { continue }
                token.signingKey = each.key
                records[each.id] = token
            }
            return true
        }
    }

    /// Returns all tokens; nil if the caller's copy is current.
    func answer(_ query: Query) -> Contents? {
        guard query.knownDigest != records.digest else { return nil }
        return Contents(digest: records.digest, tokens: records.map(\.value))
    }

    private var isFull: Bool {
        records.count >= TokenList.countLimit || records.size.byteCount >= TokenList.sizeLimitBytes
    }

    private mutating func removeExpired(at now: GroupTime) {
        for (id, token) in records
        where token.description.expiresUnixMilliseconds ?? .max <= now.milliseconds {
            records[id] = nil
        }
    }
}

extension TokenList: BuiltInStateMachine {
    static var hasFeed: Bool { false }
}
