import KraftRouting
import RaftCore

/// What happened to the keys of a group: a split, or a step of moving keys between two groups. The
/// group's leader reports it in `Notice.keysChanged`, for logs and monitoring.
///
/// Large key ranges move in several slices, and each slice is reported. New cases may be added:
/// switch with a `default`.
public enum KeyChange: Hashable, Sendable {
    /// These keys were split off into a new group.
    case split(KeyPart, into: GroupName)
    /// The split is over: a majority has the new group's first state.
    case splitEnded(GroupID)
    /// These keys are on their way to another group. Nobody serves them meanwhile.
    case leaving(KeyPart, to: GroupID)
    /// The other group has taken them over.
    case left(KeyPart, to: GroupID)
    /// The other group didn't take them over, so this one serves them again.
    case returned(KeyPart, from: GroupID, reason: String)
    /// The group has taken these keys over from another one.
    case arrived(KeyPart, from: GroupID)
}

extension KeyChange {
    /// Describes what an applied log entry has changed. Nil if it changed nothing worth reporting,
    /// such as an intermediate step of a move.
    ///
    /// - Parameter before: The group's `KeyRangeState` before the order was applied.
    /// - Parameter hasAbsorbed: Whether the order has added another group's keys to this group.
    /// - Parameter refusal: Why the other group didn't take the keys, if that is known.
    init?(
        _ order: RangeOrder, before: KeyRangeState?, hasAbsorbed: Bool, refusal: Completion.Refusal?
    ) {
        switch order {
        case .split(let part, _, let name, _, _, _): self = .split(part, into: name)
        case .safe(let child):
            // Several nodes may propose this order. Only the first one is reported.
            guard before?.child == child else { return nil }
            self = .splitEnded(child)
        case .give(let part, _, let receiver, _, _): self = .leaving(part, to: receiver)
        case .absorb(let absorption):
            guard hasAbsorbed else { return nil }
            self = .arrived(absorption.part, from: absorption.id.giver)
        case .settle(let id, let settlement):
            guard let outgoing = before?.descriptor.outgoing, outgoing.id == id else { return nil }
            switch settlement {
            case .forget: self = .left(outgoing.part, to: outgoing.receiver)
            case .takeBack:
                self = .returned(
                    outgoing.part, from: outgoing.receiver, reason: KeyChange.reason(refusal))
            }
        case .own, .raise, .piece, .decline, .restore, .confine, .audit, .auditFootprints,
            .auditPartitions, .auditPositions, .skip, .reassign, .retireGivers, .keepNamedTimes,
            .jump:
            return nil
        }
    }

    static func reason(_ refusal: Completion.Refusal?) -> String {
        switch refusal {
        case .staleRoute: "its own keys have changed meanwhile"
        case .conflict: "it was busy with other keys"
        case .malformed: "its state machine is of another type"
        case .some(.clocksDiffer):
            "the groups' clocks differ, and the state machine isn't a PostponableStateMachine"
        case .badChange: "it can't take them"
        case .tooLarge: "they have more bytes than a group takes at once"
        default: "it has declined them"
        }
    }
}
