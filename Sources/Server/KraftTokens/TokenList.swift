import KraftMultiRaft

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

struct StoredToken: Hashable, Codable, BinaryCodable, Sendable {
    var description: TokenDescription
    /// The secret is derived from this and an admin token. Without it, a token's holder could guess a short admin token.
    var salt: [UInt8]
    /// Of the whole token.
    var hash: [UInt8]
}

/// The state machine of the tokens' group.
struct TokenList: RecordStateMachine {
    enum Command: Codable, BinaryCodable {
        case add(StoredToken)
        case remove(id: String)
    }

    struct Query: Codable, BinaryCodable {
        var knownDigest: UInt64?
    }

    struct Contents: Codable, BinaryCodable, Sendable {
        var digest: UInt64
        var tokens: [StoredToken]
    }

    /// All tokens fit into one message between nodes.
    static let countLimit = 10_000
    private static let sizeLimitBytes = 4 << 20

    var records = Records<StoredToken>()

    // The group is never split.
    static func key(of command: Command) -> [UInt8] { Array("tokens".utf8) }
    static func key(of query: Query) -> [UInt8]? { Array("tokens".utf8) }

    /// Replies false if there is no room for the token, or none to remove.
    mutating func apply(_ command: Command, at context: ApplyContext) -> Bool {
        switch command {
        case .add(let token):
            if isFull { removeExpired(at: context.time) }
            guard !isFull else { return false }
            records[token.description.id] = token
            return true
        case .remove(let id):
            defer { records[id] = nil }
            return records[id] != nil
        }
    }

    /// Nil if nothing has changed.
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
