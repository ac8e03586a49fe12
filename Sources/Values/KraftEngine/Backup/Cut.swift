import KraftRouting
import RaftCore

/// Where the keys are, according to one state of each of several groups.
package struct Cut {
    private let groups: [(id: GroupID, descriptor: Descriptor)]

    init(groups: [(id: GroupID, descriptor: Descriptor)]) { self.groups = groups }

    package init(_ marks: [BackupMark]) { groups = marks.map { ($0.id, $0.descriptor) } }

    /// Whether the keys of a hand-over are still in the giver's parcel. Only the receiver can tell:
    /// if it is missing, it may have absorbed and changed them.
    func isInParcel(_ outgoing: Descriptor.Outgoing) -> Bool {
        guard let receiver = groups.first(where: { $0.id == outgoing.receiver }) else {
            return false
        }
        return !receiver.descriptor.taken.contains(outgoing.id)
    }

    /// Why the groups don't have each key exactly once; nil if they do.
    package var gap: String? {
        guard let placement = groups.first?.descriptor.owned.placement else {
            return "no group was found"
        }
        var missing = KeyPart(allOf: placement)
        for (_, descriptor) in groups {
            var part = descriptor.owned
            guard part.placement == placement else { return "the groups are of different kinds" }
            if let outgoing = descriptor.outgoing, isInParcel(outgoing) {
                part = part.union(outgoing.part)
            }
            guard part.isSubset(of: missing) else {
                return "two groups have the keys \(part.subtracting(missing))"
            }
            missing = missing.subtracting(part)
        }
        return missing.isEmpty ? nil : "no group was found for the keys \(missing)"
    }
}
