import KraftRouting

/// The keys that a group owns at one log entry. All replicas agree on them.
package struct KeyOwnership: Sendable {
    package var part: KeyPart
    /// Whether commands that write other keys must be refused.
    package var isEnforced: Bool
    /// Whether commands are subject to a `KeyAudit`.
    package var isAudited: Bool
    /// Whether the audit follows the `KeyRule` of format 7.
    package var judgesFootprints: Bool

    package init(
        part: KeyPart, isEnforced: Bool, isAudited: Bool = false, judgesFootprints: Bool = false
    ) {
        (self.part, self.isEnforced, self.isAudited) = (part, isEnforced, isAudited)
        self.judgesFootprints = judgesFootprints
    }
}

/// A state machine on disk that must be told which keys its group owns, because its commands could
/// write any key. An SQL statement, for example, can touch any row.
///
/// The node's driver calls `confine` before each job that it runs for the machine on a worker
/// thread, and `takeFindings` afterwards.
package protocol ConfinedStateMachine {
    /// Sets the keys that the next job may write. Nil if the group belongs to no keyspace.
    func confine(to ownership: KeyOwnership?)

    /// Returns and clears what the machine has noted since the last call.
    func takeFindings() -> ConfinementFindings
}

/// What a confined machine has to tell its node.
package struct ConfinementFindings: Sendable {
    /// Messages for the node's log about rows that were in the wrong group.
    package var discarded: [String] = []
    /// Why commands of committed transactions have failed when they were run again.
    package var failedCommits: [String] = []
    /// Whether the machine would get faster, or give much disk space back, if it persisted.
    package var wantsCheckpoint: Bool = false

    package init() {}
}

/// The wrapper for transactions passes both calls on to the wrapped machine.
extension TransactionalMachine: ConfinedStateMachine where Machine: ConfinedStateMachine {
    package func confine(to ownership: KeyOwnership?) { machine.confine(to: ownership) }
    package func takeFindings() -> ConfinementFindings { machine.takeFindings() }
}
