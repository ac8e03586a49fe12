// Translates the Raft engine's results into the `KraftError`s that programs and clients see. The
// engine ends each request with a `Completion.Outcome`. A refusal means that the request had no
// effect; only `unknown` and `forgotten` become `outcomeUnknown`.

extension KraftError {
    /// The error for an outcome; nil if the request succeeded.
    ///
    /// - Parameter blockingReason: The reason why the group can't serve, if known.
    package init?(
        _ outcome: Completion.Outcome, group: GroupName?, blockingReason: String? = nil,
        refusal: CommandRefusal? = nil
    ) {
        if case .refused(.malformed, _) = outcome, let refusal {
            self.init(refusal, group: group)
            return
        }
        let reason = blockingReason.map { ": \($0)" } ?? ""
        switch outcome {
        case .done: return nil
        // The engine also reports full memory as `diskFull`, and then names the node.
        case .refused(.diskFull, let node) where !node.isNone:
            self.init(
                .full,
                "the memory of node \(node) is full: delete data, send less at once, or raise its limit",
                group: group)
        case .refused(.unavailable, let leader)
        where blockingReason.map(Engine.namesVoters) ?? leader.isNone:
            // Without a majority there is no leader, whichever one this node has followed last.
            self.init(
                .unavailable, Completion.Refusal.unavailable.message + reason, group: group,
                leader: leader.isNone ? nil : leader)
        case .refused(.unavailable, let leader):
            let message =
                blockingReason == nil
                ? "node \(leader) leads the group, but has not served this in time"
                : "the group can't serve this"
            self.init(
                .unavailable, message + reason, group: group, leader: leader.isNone ? nil : leader)
        case .refused(let refusal, let leader):
            self.init(
                refusal.code, refusal.message + reason, group: group,
                leader: leader.isNone ? nil : leader)
            if refusal == .diskFull { self = with(reason: .diskFull) }
        case .unknown:
            self.init(
                .outcomeUnknown, "the command may or may not take effect" + reason, group: group)
        case .forgotten: self = .forgotten(group)
        }
    }
}

extension Completion.Refusal {
    package var code: KraftError.Code {
        switch self {
        case .unavailable, .groupStopped, .nodeStopped, .transferFailed, .diskFull: .unavailable
        case .overloaded: .overloaded
        case .tooLarge: .tooLarge
        case .staleRoute: .staleRoute
        case .groupNotFound: .notFound
        case .malformed, .badChange: .badRequest
        case .conflict, .divided: .conflict
        case .sessionExpired: .sessionExpired
        case .sessionTaken: .conflict
        }
    }

    package var message: String {
        switch self {
        case .unavailable: "the group has no leader that can serve this in time"
        case .overloaded: "too many requests wait; try again later"
        case .tooLarge: "the command is over its limit"
        case .staleRoute: "the route is not up to date; look the key up again"
        case .groupNotFound: "no such group on the node that was asked"
        case .groupStopped: "the group is stopped on this node"
        case .malformed: "the state machine could not decode the command"
        case .nodeStopped: "the node has stopped serving"
        case .sessionExpired: "the session is unknown or has expired"
        case .sessionTaken: "a session with this id is open with another time to live"
        case .divided: "nodes disagree about how the cluster or the group began"
        case .conflict: "another membership change is in progress"
        case .badChange:
            "the change doesn't fit the group's members, or names a node that isn't in the cluster"
        case .diskFull: "read-only: the disk is full on a node that the group needs"
        case .transferFailed: "leadership could not be handed over in time"
        }
    }
}

extension Completion.Outcome {
    /// Whether the engine may be able to explain this outcome: see `CallHost.cause(of:in:)`.
    package var mayBeHindered: Bool {
        switch self {
        case .refused(.unavailable, _), .refused(.divided, _), .refused(.conflict, _), .unknown,
            .refused(.overloaded, _), .refused(.tooLarge, _), .refused(.malformed, _),
            .refused(.diskFull, _):
            true
        default: false
        }
    }
}

extension KraftError {
    package static func notRunning(_ group: GroupName? = nil) -> KraftError {
        KraftError(.unavailable, "the node is not running", group: group).with(reason: .closed)
    }

    package static func noSuchGroup(_ name: GroupName) -> KraftError {
        KraftError(.notFound, "no group \(name) on this node", group: name)
    }
}
