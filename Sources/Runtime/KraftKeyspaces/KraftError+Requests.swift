extension KraftError {
    /// For a task that was cancelled before its request could take effect.
    package static func cancelled(_ group: GroupName? = nil) -> KraftError {
        KraftError(
            .cancelled, "the task was cancelled before the request took effect", group: group)
    }

    /// For requests that change nothing, or nothing that matters.
    package var knownToHaveNoEffect: KraftError {
        guard code == .outcomeUnknown else { return self }
        return KraftError(.unavailable, message, group: group, leader: leader)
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
    package var timeLeft: Duration { max(.zero, ContinuousClock.now.duration(to: self)) }
}

extension Duration {
    /// Zero if it isn't positive.
    package var wholeMilliseconds: UInt64 { Nanoseconds(self).rawValue / 1_000_000 }
}
