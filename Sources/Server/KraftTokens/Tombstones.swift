import KraftBodies
import KraftMultiRaft
import KraftTLS

/// A tombstone records that a token was revoked, so that a restore doesn't add it again.
///
/// To `TokenList` it is an expired token, so nodes of all versions store it alike, and none lists
/// or accepts it. Its id differs from the token's, because a node ends a token's connections only
/// when that id leaves the list.
extension StoredToken {
    private static let tombstonePrefix: String = "revoked-"

    /// - `unixSeconds`: when the token was revoked. It is stored as the expiry, which orders the
    ///   tombstones. Read as milliseconds, it has passed on every clock.
    init(tombstoneOf id: String, unixSeconds: UInt64) {
        self.init(
            description: TokenDescription(
                id: StoredToken.tombstonePrefix + id, name: "revoked", role: .read,
                expiresUnixMilliseconds: unixSeconds),
            salt: [], hash: Cryptography.random(byteCount: 32),
            signingKey: Cryptography.random(byteCount: 32))
    }

    /// The id of the revoked token, if this is a tombstone.
    var revokedID: String? { StoredToken.revokedID(in: description.id) }

    func hasExpired(at now: UInt64) -> Bool { description.expiresUnixMilliseconds ?? .max <= now }

    fileprivate static func revokedID(in id: String) -> String? {
        id.hasPrefix(tombstonePrefix) ? String(id.dropFirst(tombstonePrefix.count)) : nil
    }
}

extension SavedToken {
    /// The id of the revoked token, if this is a tombstone.
    package var revokedID: String? { StoredToken.revokedID(in: id) }
}

extension TokenList {
    /// The room that is kept free for the tokens that other calls are adding.
    private static let spareCount: Int = 256
    private static let spareBytes: Int = 512 << 10

    /// The ids of the records to remove so that the list stays short of its limits: first expired
    /// tokens, and then the oldest tombstones. A full list would drop all tombstones at once.
    static func surplus(of records: [StoredToken], now: UInt64) -> [String] {
        func size(of record: StoredToken) -> Int {
            record.description.id.utf8.count + (ByteWriter.bytes(of: record)?.count ?? 0)
        }
        func rank(of record: StoredToken) -> (Int, UInt64) {
            (record.revokedID == nil ? 0 : 1, record.description.expiresUnixMilliseconds ?? 0)
        }
        let expired: [StoredToken] = records.filter { $0.hasExpired(at: now) }
        guard !expired.isEmpty else { return [] }
        var excessCount: Int = records.count - (countLimit - spareCount)
        var excessBytes: Int = records.reduce(spareBytes - sizeLimitBytes) { $0 + size(of: $1) }
        guard excessCount > 0 || excessBytes > 0 else { return [] }
        var ids: [String] = []
        for record in expired.sorted(by: { rank(of: $0) < rank(of: $1) })
        where excessCount > 0 || excessBytes > 0 {
            ids.append(record.description.id)
            excessCount -= 1
            excessBytes -= size(of: record)
        }
        return ids
    }
}
