/// How the keys of a new keyspace are divided among its first groups. Must be the same on all
/// nodes. `KeyspaceRouting` has these and the other routers.
public enum KeyDivision: Hashable, Codable, BinaryCodable {
    /// By ranges of keys, compared as bytes. The first group gets the keys before the first border,
    /// the next one those from there on, and so on. Without borders there is one group.
    case range(borders: [String])
    /// Evenly, by the keys' hashes.
    case hash(groups: Int)
}
