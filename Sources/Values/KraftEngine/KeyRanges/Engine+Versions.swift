import KraftRouting
import RaftCore

/// Keys that leave or join a group with one log entry.
package enum KeyTransfer: Hashable, Sendable {
    /// The keys go on in a new group, whose first version is that of the entry.
    case split(KeyPart, child: GroupName, GroupID)
    /// The keys are on their way to another group.
    case left(KeyPart)
    /// The keys have arrived. They left their last group at `version`, and haven't changed since.
    case arrived(KeyPart, version: UInt64)

    /// Nil for any other order that changes the state, such as a step of a restore.
    ///
    /// - Parameter outgoing: The part that the group was giving away before the order.
    init?(_ order: RangeOrder?, _ division: ApplyWork.Division, outgoing: Descriptor.Outgoing?) {
        switch (order, division) {
        case (.split(_, _, let name, _, _, _)?, .split(let parting)):
            self = .split(parting.part, child: name, parting.child)
        case (.give?, .exchange(.pack(let part))): self = .left(part)
        // The program's `postpone` changes records, so readers of the feed must load them again.
        case (.absorb?, .exchange(.unpack(_, _, _, _?, _))): return nil
        case (.absorb(let absorption)?, _):
            self = .arrived(absorption.part, version: absorption.version)
        case (.settle?, _):
            guard let outgoing else { return nil }
            self = .arrived(outgoing.part, version: outgoing.version)
        default: return nil
        }
    }
}

/// What feeds of changes need to know of a replica. A *version* is a log index plus the group's
/// offset. It rises for each key, also when the key moves to another group.
extension Engine {
    /// The versions between which the state machine has applied every entry itself: that of the state
    /// that it was restored to, and that of its last entry. Nil if the replica has no usable state.
    package func appliedVersions(of slot: GroupSlot) -> ClosedRange<UInt64>? {
        groups[slot].appliedVersions
    }
}

extension Group {
    fileprivate var appliedVersions: ClosedRange<UInt64>? {
        guard hasMachineState, !isUnchecked, !isUnborn, !isStateAwaited else { return nil }
        let last: UInt64 = appliedIndex.rawValue + versionBase
        return restoredVersion <= last ? restoredVersion...last : nil
    }

    /// The value of `ApplyWork.versions` for these entries.
    func versions(from first: LogIndex, through last: LogIndex)
        -> (restored: UInt64, first: UInt64, last: UInt64)
    {
        let base: UInt64 = versionBase
        return (restoredVersion, first.rawValue + base, last.rawValue + base)
    }
}
