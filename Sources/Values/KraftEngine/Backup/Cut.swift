import KraftRouting
import RaftCore

/// Checks that the states of several groups, taken for one backup (a "cut"), together hold each key
/// exactly once.
///
/// Keys may have been moving between two groups in a hand-over. The giving group then keeps them
/// packed in a parcel, and that copy counts until the receiving group has absorbed them.
package struct Cut {
    private let groups: [(id: GroupID, descriptor: Descriptor)]

    init(groups: [(id: GroupID, descriptor: Descriptor)]) { self.groups = groups }

    package init(_ marks: [BackupMark]) { groups = marks.map { ($0.id, $0.descriptor) } }

    /// Whether the keys of a hand-over must be taken from the parcel. False if the receiver isn't
    /// among the groups, because it may have absorbed and changed them.
    func isInParcel(_ outgoing: Descriptor.Outgoing) -> Bool {
        guard let receiver = groups.first(where: { $0.id == outgoing.receiver }) else {
            return false
        }
        return !receiver.descriptor.hasTaken(outgoing.id)
            && !receiver.descriptor.hasForgotten(outgoing.id, at: outgoing.receiverEpoch)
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
