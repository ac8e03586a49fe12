import KraftRouting
import RaftCore

/// How a reason travels to another process, and the only code that reads an error's text.
///
/// An answer names its reason. Release 0.5.0 and earlier ones neither send nor read that name, and
/// the directory's replies don't have it. They go by these messages, which must not change.
extension KraftError {
    private static let lockedText: String = "a transaction has locked the key for too long"
    private static let forgottenText: String =
        "the sequence is too old to tell whether the command took effect"
    private static let replicaPrefix: String = "the replica that was asked can't serve this now: "
    private static let foreignKeysText: String = "the keys aren't those of the group"
    private static let cannotServeText: String = "this node can't serve the request"
    /// Why a node isn't ready before its cluster is founded.
    package static let unfoundedText: String =
        "this node waits for its cluster; found one with 'kraft-node init'"

    package static func lockedForTooLong(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, lockedText, group: group).with(reason: .lockedForTooLong)
    }

    /// For a retry whose session no longer remembers the reply to its sequence number.
    package static func forgotten(_ group: GroupName?) -> KraftError {
        KraftError(.outcomeUnknown, forgottenText, group: group).with(reason: .forgottenSequence)
    }

    /// The request had no effect. Another replica may serve it, or this one later.
    package static func replicaCannotServe(_ group: GroupName?, because cause: String) -> KraftError
    {
        KraftError(.notFound, replicaPrefix + cause, group: group).with(reason: .replicaCannotServe)
    }

    /// For a command whose keys this node's routing table gives to another group.
    package static func foreignKeys(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, foreignKeysText, group: group).with(reason: .foreignKeys)
    }

    /// For a request that this node can't serve, for example because a newer version sent it.
    package static var cannotServe: KraftError {
        KraftError(.notFound, cannotServeText).with(reason: .unknownRequest)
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
        // `staleRoute` promises that no attempt has taken effect, but a node with wire format 3
        // also sends it on the word of its routing table alone.
        let code: Code = reason == .foreignKeys && code == .staleRoute ? .unavailable : code
        self = KraftError(code, message, group: group, leader: leader).with(reason: reason)
    }

    private static func reason(of code: Code, _ message: String) -> Reason? {
        func begins(with prefix: String) -> Bool { message.utf8.starts(with: prefix.utf8) }
        switch message {
        case lockedText: return .lockedForTooLong
        case forgottenText: return .forgottenSequence
        case foreignKeysText: return .foreignKeys
        case cannotServeText: return .unknownRequest
        default: break
        }
        if code == .notFound, begins(with: replicaPrefix) { return .replicaCannotServe }
        if begins(with: unfoundedText) { return .unfounded }
        guard code == .conflict else { return nil }
        if begins(with: "there is a group ") { return .groupExists }
        let words: [Substring] = message.split(separator: " ", maxSplits: 3)
        let isOfPlan: Bool =
            words.count == 4 && words[0] == "plan" && ["makes", "works"].contains(words[2])
        return isOfPlan ? .planInTheWay : nil
    }
}
