import KraftRouting
import RaftCore

/// How a reason travels to another process, and the only file that reads another node's texts.
///
/// An answer names its reason. The directory's replies have no field for that name, so their messages
/// decide, and must not change.
extension KraftError {
    package static func lockedForTooLong(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, "a transaction has locked the key for too long", group: group)
            .with(reason: .lockedForTooLong)
    }

    /// For a retry whose session no longer remembers the reply to its sequence number.
    package static func forgotten(_ group: GroupName?) -> KraftError {
        KraftError(
            .outcomeUnknown, "the sequence is too old to tell whether the command took effect",
            group: group
        ).with(reason: .forgottenSequence)
    }

    /// The request had no effect. Another replica may serve it, or this one later.
    package static func replicaCannotServe(_ group: GroupName?, because cause: String) -> KraftError
    {
        KraftError(
            .notFound, "the replica that was asked can't serve this now: \(cause)", group: group
        ).with(reason: .replicaCannotServe)
    }

    /// For a command whose keys this node's routing table gives to another group.
    package static func foreignKeys(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, "the keys aren't those of the group", group: group).with(
            reason: .foreignKeys)
    }

    /// For a request that this node can't serve, for example because a newer version sent it.
    package static var cannotServe: KraftError {
        KraftError(.notFound, "this node can't serve the request").with(reason: .unknownRequest)
    }

    /// The reason's name in an answer. `closed` isn't sent, because the receiver would conclude that
    /// its own node or client is closed.
    package var sentReason: String? { reason == .closed ? nil : reason?.rawValue }

    /// Makes the error that another node or the directory has sent.
    ///
    /// - Parameter name: The sender's `sentReason`. Without one, the message decides.
    package init(
        received code: Code, _ message: String, reason name: String? = nil,
        group: GroupName? = nil, leader: NodeID? = nil
    ) {
        let reason: Reason? =
            if let name { Reason(rawValue: name) } else { KraftError.reason(of: code, message) }
        self = KraftError(code, message, group: group, leader: leader).with(reason: reason)
    }

    private static func reason(of code: Code, _ message: String) -> Reason? {
        guard code == .conflict else { return nil }
        if message.utf8.starts(with: "there is a group ".utf8) { return .groupExists }
        let words: [Substring] = message.split(separator: " ", maxSplits: 3)
        let isOfPlan: Bool =
            words.count == 4 && words[0] == "plan" && ["makes", "works"].contains(words[2])
        return isOfPlan ? .planInTheWay : nil
    }
}

/// The refusals of a handshake on which the refused node acts.
///
/// The frame of a refusal has only a text. So these texts must not change, and the
/// receiver turns them back into a value as soon as they arrive.
package enum HandshakeRefusal: CaseIterable, Sendable {
    /// The node is unknown, or has left.
    case notMember
    /// The node is known with another data folder.
    case otherFolder
    /// The node asks to join with the id of a member that has another data folder.
    case takenID
    /// The node runs on an older copy of its folder, and not at its original's address.
    case movedCopy

    package static let movedCopyText: String =
        "runs on an older copy of its data folder at another address, so it is never readmitted"

    /// What is sent to the refused node.
    package func text(about node: NodeID) -> String {
        let leave = "'kraft-node member leave \(node) --timeout 10m'"
        return switch self {
        case .notMember: "node \(node) is not a member"
        case .otherFolder:
            "node \(node) has lost its data folder, or has another one; let it leave the cluster with "
                + "\(leave), then it can join again on an empty folder"
        case .takenID:
            "node \(node) is a member with another data folder; let it leave first, with \(leave)"
        case .movedCopy: "node \(node) \(Self.movedCopyText)"
        }
    }

    /// Whether a seed's refusal shows that it runs in a cluster to which the node's folder doesn't
    /// belong. Other refusals may pass, or say only that the seed is no member itself.
    package static func isOfAnotherCluster(_ text: String, about node: NodeID) -> Bool {
        [
            "it belongs to cluster ", "it claims to be node \(node),",
            "node \(node) is not a member, and its folder", "conflict: node \(node) was founded",
            takenID.text(about: node),
        ].contains { text.utf8.starts(with: $0.utf8) }
    }

    /// Nil for any other text, which is only shown to the operator.
    package init?(received text: String, about node: NodeID) {
        guard let known = Self.allCases.first(where: { $0.text(about: node) == text }) else {
            return nil
        }
        self = known
    }
}
