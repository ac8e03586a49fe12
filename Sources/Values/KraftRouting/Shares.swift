/// A description of the keys that a group owns, as `Router.shares` returns it. It is meant for
/// people and for `/v1/cluster/sharding`, and plays no part in routing.
public struct Share: Hashable, Sendable {
    /// A part of the keys. New cases may be added: switch with a `default`.
    public enum Extent: Hashable, Sendable {
        /// Fraction of the hashes, 0 to 1.
        case fraction(Double)
        /// The keys from `start` (inclusive) to `end` (exclusive; nil is infinity).
        case range(start: [UInt8], end: [UInt8]?)
        /// The keys for which this is the longest matching prefix. Empty for the default group.
        case prefix([UInt8])
        /// Whatever the user's function returns.
        case custom
    }

    /// The group that owns the keys.
    public let group: GroupName
    /// The group's epoch, as the router knows it.
    public let epoch: Epoch
    /// Which keys the group owns.
    public let extent: Extent
}

extension Router {
    /// What each group owns. Hash, consistent-hash and custom routers have one share for each
    /// group, by name. Range and prefix routers have one for each range or prefix, in the order of
    /// the keys, so a group that owns several appears several times. Once a group of a prefix
    /// router has been split, that router's shares are ranges too.
    public var shares: [Share] {
        switch rule {
        case .hash, .consistentHash, .function: fractions
        case .range, .prefix(nil):
            (0..<table.count).map { index in
                share(
                    Int(table.owners[index]),
                    .range(start: table.start(bytesAt: index), end: table.end(bytesAt: index)))
            }
        case .prefix(let rules?):
            rules.map { share(Router.position(of: $0.group, in: owners).index, .prefix($0.prefix)) }
        case .custom: owners.indices.map { share($0, .custom) }
        }
    }

    private var fractions: [Share] {
        let fractions = table.fractions(ownerCount: owners.count)
        return owners.indices.map { share($0, .fraction(fractions[$0])) }
    }

    private func share(_ index: Int, _ extent: Share.Extent) -> Share {
        Share(group: owners[index].group, epoch: owners[index].epoch, extent: extent)
    }
}
