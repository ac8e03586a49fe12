// The errors that keyspaces and clients report for requests, and small helpers for decoding replies
// and computing deadlines. One rule governs the codes: any code but `outcomeUnknown` promises that
// the request had no effect.

extension KraftError {
    /// For a task that was cancelled before its request could take effect.
    package static func cancelled(_ group: GroupName? = nil) -> KraftError {
        KraftError(
            .cancelled, "the task was cancelled before the request took effect", group: group)
    }

    /// For a task that was cancelled while its request may still take effect.
    package static func cancelledInFlight(_ group: GroupName?) -> KraftError {
        KraftError(
            .outcomeUnknown, "the task was cancelled while the request was in progress",
            group: group)
    }

    package static var loopHasEnded: KraftError {
        KraftError(.unavailable, "the node is not running")
    }

    package static var clientIsClosed: KraftError {
        KraftError(.unavailable, "the client is closed")
    }

    /// For a reply that can't be decoded. The command has been applied, so any code but
    /// `outcomeUnknown` would be wrong.
    package static func unreadableReply(_ group: GroupName?) -> KraftError {
        KraftError(.outcomeUnknown, "applied, but its reply can't be read", group: group)
    }

    /// Turns `outcomeUnknown` into `unavailable`. For requests that change nothing that matters.
    package var knownToHaveNoEffect: KraftError {
        guard code == .outcomeUnknown else { return self }
        return KraftError(.unavailable, message, group: group, leader: leader)
    }
}

/// Nodes recognize these errors by their messages, because other errors have the same codes. So the
/// messages are part of the wire format.
extension KraftError {
    package static func lockedForTooLong(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, "a transaction has locked the key for too long", group: group)
    }

    /// Whether a call has waited until its deadline for keys that a transaction has locked.
    public var isOfLock: Bool { message == KraftError.lockedForTooLong(nil).message }

    /// For a retry whose session no longer remembers the reply to its sequence number.
    package static func forgotten(_ group: GroupName?) -> KraftError {
        KraftError(
            .outcomeUnknown, "the sequence is too old to tell whether the command took effect",
            group: group)
    }

    /// The request had no effect. Another replica may serve it, or this one later.
    package static func replicaCannotServe(_ group: GroupName?, because reason: String)
        -> KraftError
    {
        KraftError(.notFound, replicaPrefix + reason, group: group)
    }

    /// Whether this is a `replicaCannotServe` error.
    var isOfReplica: Bool { code == .notFound && message.hasPrefix(KraftError.replicaPrefix) }

    private static let replicaPrefix = "the replica that was asked can't serve this now: "

    /// Whether this is a `forgotten` error. Sending the command again is then useless.
    var isForgotten: Bool { message == KraftError.forgotten(nil).message }

    /// Turns a false `staleRoute` into `unavailable`. That code promises that no attempt has taken
    /// effect, but a node with wire format 3 also sends it on the word of its routing table alone.
    var withCorrectedCode: KraftError {
        guard code == .staleRoute, message == KeyspaceTable.foreignKeys else { return self }
        return KraftError(.unavailable, message, group: group)
    }
}

extension BinaryCodable {
    /// Reads a state machine's reply.
    init(reply: [UInt8], of group: GroupName?) throws(KraftError) {
        self = try reply.withUnsafeBufferPointer { bytes throws(KraftError) in
            try Self(reply: UnsafeRawBufferPointer(bytes), of: group)
        }
    }

    package init(reply: UnsafeRawBufferPointer, of group: @autoclosure () -> GroupName?)
        throws(KraftError)
    {
        var reader = ByteReader(reply)
        reader.content = .reply
        do { try self.init(from: &reader) } catch { throw .unreadableReply(group()) }
    }
}

extension GroupName {
    package init(checking name: String) throws(KraftError) {
        guard let name = GroupName(name) else {
            throw KraftError(
                .badRequest, "a group name is 1 to 128 of A-Z a-z 0-9 . _ : - and not . or ..")
        }
        self = name
    }
}

extension ContinuousClock.Instant {
    /// The time until this moment; zero if it has passed.
    package var timeLeft: Duration { max(.zero, Environment.now.duration(to: self)) }
}

extension Duration {
    /// Zero if it isn't positive.
    package var wholeMilliseconds: UInt64 { Nanoseconds(self).rawValue / 1_000_000 }
}

extension KraftError {
    /// The error for a request that this node can't serve, for example because a newer version sent
    /// it.
    package static var cannotServe: KraftError {
        KraftError(.notFound, "this node can't serve the request")
    }
}
