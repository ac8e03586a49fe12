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

    /// For a cancelled task's call with a number of a session that may have been used before.
    package static var cancelledRepetition: KraftError {
        KraftError(
            .outcomeUnknown,
            "the task was cancelled, and an earlier call with this number may have taken effect: "
                + "repeat it in a task that isn't cancelled")
    }

    package static let loopHasEnded: KraftError = KraftError(
        .unavailable, "the node is not running"
    ).with(reason: .closed)

    package static var clientIsClosed: KraftError {
        KraftError(.unavailable, "the client is closed").with(reason: .closed)
    }

    /// For a reply that can't be decoded. The command has been applied, so any code but
    /// `outcomeUnknown` would be wrong.
    package static func unreadableReply(_ group: GroupName?) -> KraftError {
        KraftError(.outcomeUnknown, "applied, but its reply can't be read", group: group)
    }

    /// Turns `outcomeUnknown` into `unavailable`. For requests that change nothing that matters.
    package var knownToHaveNoEffect: KraftError {
        code == .outcomeUnknown ? with(code: .unavailable) : self
    }

    /// Whether a call has waited until its deadline for keys that a transaction has locked.
    public var isOfLock: Bool { reason == .lockedForTooLong }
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
