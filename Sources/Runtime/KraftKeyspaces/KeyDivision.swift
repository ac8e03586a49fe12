/// How the keys of a new keyspace are divided among its first groups. Must be the same on all
/// nodes.
public enum KeyDivision: Hashable, Codable, BinaryCodable {
    /// By ranges of keys, compared as bytes. The first group gets the keys before the first border,
    /// the next one those from there on, and so on. Without borders there is one group.
    case range(borders: [String])
    /// Evenly, by the keys' hashes.
    case hash(groups: Int)

    /// The first groups of the keyspace with this name, and their keys.
    package func router(of keyspace: String) throws(KraftError) -> Router {
        let count =
            switch self {
            case .range(let borders): borders.count + 1
            case .hash(let groups): groups
            }
        guard (1...KeyDivision.groupLimit).contains(count) else {
            throw KraftError(
                .badRequest, "a keyspace begins with 1 to \(KeyDivision.groupLimit) groups")
        }
        var groups: [GroupName] = []
        for number in 1...count { groups.append(try GroupName(checking: "\(keyspace).\(number)")) }
        do throws(RoutingError) {
            guard case .range(let borders) = self else {
                return try .hash(groups: groups, hashing: .tags)
            }
            var ranges: [KeyRange] = []
            for (index, group) in groups.enumerated() {
                let start = index == 0 ? "" : borders[index - 1]
                let end = index < borders.count ? borders[index] : nil
                ranges.append(KeyRange(start, to: end, group: group))
            }
            return try .range(ranges)
        } catch {
            throw KraftError(.badRequest, "the keyspace's borders: \(error.message)")
        }
    }

    private static let groupLimit = 65_536
}
