import KraftBodies
import KraftMultiRaft

/// The initial routing table of a cluster. It depends only on the number of groups and the kind of
/// router, so every node builds the same one.
package struct BootstrapRouting: Equatable, Sendable {
    package var kind: Router.Kind
    package var groupCount: Int
    /// Whether a key is placed by its hash tag (the part in braces, as in Redis Cluster) or by the
    /// whole key. Always `tags` for the kinds that don't hash.
    package let hashing: KeyHashing

    package static let groupLimit: Int = 10_000
    private static let wholeKeysSuffix = "-whole-keys"

    package init(kind: Router.Kind, groupCount: Int, hashing: KeyHashing = .tags) {
        (self.kind, self.groupCount) = (kind, groupCount)
        self.hashing = kind == .hash || kind == .consistentHash ? hashing : .tags
    }

    /// Parses the routing that a file or another node names; nil if it is invalid.
    ///
    /// - `kind`: a router's name, as `name` returns it.
    package init?(kind name: String, groupCount: Int?) {
        let isWhole = name.hasSuffix(BootstrapRouting.wholeKeysSuffix)
        let plain = name.dropLast(isWhole ? BootstrapRouting.wholeKeysSuffix.count : 0)
        guard let kind = Router.Kind(rawValue: String(plain)), kind != .custom, let groupCount,
            (1...BootstrapRouting.groupLimit).contains(groupCount)
        else { return nil }
        self.init(kind: kind, groupCount: groupCount, hashing: isWhole ? .wholeKeys : .tags)
        guard self.name == name else { return nil }
    }

    /// The router's name in flags, files and messages. A version that can't hash whole keys doesn't
    /// know the names of such routers, so it never looks for a key in the wrong group.
    package var name: String {
        kind.rawValue + (hashing == .wholeKeys ? BootstrapRouting.wholeKeysSuffix : "")
    }

    /// The same kind and groups, but hashing whole keys, as the oldest clusters do.
    package var withWholeKeys: BootstrapRouting {
        BootstrapRouting(kind: kind, groupCount: groupCount, hashing: .wholeKeys)
    }

    /// `kv-0`, `kv-1`, …
    package var groups: [GroupName] {
        (0..<groupCount).map { number in
            guard let name = GroupName("kv-\(number)") else {
                preconditionFailure("kv-\(number) must be a legal name")
            }
            return name
        }
    }

    package func router() throws(RoutingError) -> Router {
        let groups = groups
        return switch kind {
        case .hash: try .hash(groups: groups, hashing: hashing)
        case .consistentHash:
            try .consistentHash(groups: groups.map { RingGroup($0) }, hashing: hashing)
        case .range: try .range(BootstrapRouting.ranges(among: groups))
        case .prefix: try BootstrapRouting.prefixes(of: groups)
        case .custom: preconditionFailure("a custom router has no bootstrap form")
        }
    }

    /// Splits the keys evenly, assuming that they begin with three characters of `0-9 a-z`, as most
    /// do. 8 groups are split at 4i, 9, di, i, mi, r, vi. The first group also owns everything
    /// before `0`, the last one everything after `z`.
    private static func ranges(among groups: [GroupName]) -> [KeyRange] {
        let borders = groups.indices.map { border($0, of: groups.count) }
        return groups.indices.map { position in
            KeyRange(
                position == 0 ? "" : borders[position],
                to: position + 1 < groups.count ? borders[position + 1] : nil,
                group: groups[position])
        }
    }

    private static func border(_ position: Int, of count: Int) -> String {
        let number = position * 36 * 36 * 36 / count
        var digits = String(number, radix: 36)
        digits = String(repeating: "0", count: 3 - digits.count) + digits
        // For these characters, "9" and "900" split the keys at the same place. The shorter one is
        // easier to read.
        while digits.count > 1, digits.hasSuffix("0") { digits.removeLast() }
        return digits
    }

    /// Group `kv-3` owns the keys that begin with `kv-3/`. `kv-0` owns the keys without such a
    /// prefix.
    private static func prefixes(of groups: [GroupName]) throws(RoutingError) -> Router {
        try .prefix(
            groups.dropFirst().map { PrefixRule("\($0)/", group: $0) }, default: groups[0])
    }
}

extension ShardingInfo {
    /// The routing that a cluster with these groups began with; nil if there is no such router.
    package var bootstrap: BootstrapRouting? {
        let routing = BootstrapRouting(kind: router, groupCount: names.count)
        return wholeKeys == true ? routing?.withWholeKeys : routing
    }
}
