import KraftRouting
import RaftCore

/// Tells a keyspace's current groups from those that have given all their keys away, or belong to a
/// deleted keyspace of the same name.
///
/// A group that takes keys gets a higher epoch than their last owner had, and so does a keyspace that
/// takes a name. A claim is therefore outdated if a claim with a higher epoch has one of its keys.
struct Ownership {
    /// The groups that together own each key once. Some may own none.
    private(set) var current: [GroupDescriptor] = []
    private(set) var outdated: [GroupDescriptor] = []
    let placement: KeyPart.Placement

    /// Nil if the claims that aren't outdated leave keys without an owner. Some group then has keys that it
    /// hasn't reported, and that may be any of the outdated ones.
    ///
    /// - Parameter listed: Claims from the directory's table, which share no keys.
    /// - Parameter reported: The claims of the other groups.
    init?(listed: [GroupDescriptor], reported: [GroupDescriptor]) {
        let all: [GroupDescriptor] = listed + reported
        if let placement = Ownership.placement(coveredBy: all) {
            self.placement = placement
            current = all
            return
        }
        for (claims, rivals) in [(listed, reported), (reported, all)] {
            for claim in claims {
                if rivals.contains(where: claim.yields) {
                    outdated.append(claim)
                } else {
                    current.append(claim)
                }
            }
        }
        guard let placement = Ownership.placement(coveredBy: current) else { return nil }
        self.placement = placement
    }

    /// Nil unless the groups own each position of one placement exactly once.
    private static func placement(coveredBy groups: [GroupDescriptor]) -> KeyPart.Placement? {
        let parts: [KeyPart] = groups.compactMap(\.part)
        guard let placement = parts.first?.placement,
            parts.allSatisfy({ $0.placement == placement }),
            KeyPart.joined(parts, placement) == KeyPart(allOf: placement)
        else { return nil }
        return placement
    }
}

extension GroupDescriptor {
    init(_ group: GroupReport, part: KeyPart?) {
        self.init(
            group.name, id: group.id, incarnation: group.incarnation, epoch: group.epoch, part: part
        )
    }

    init(_ group: GroupRecord) {
        self.init(
            group.name, id: group.id, incarnation: group.incarnation, epoch: group.epoch,
            part: group.part)
    }

    var hasKeys: Bool { part?.isEmpty == false }

    fileprivate func yields(to other: GroupDescriptor) -> Bool {
        guard epoch < other.epoch, let part, let rival = other.part else { return false }
        return part.placement != rival.placement || !part.isDisjoint(with: rival)
    }
}
