import KraftRouting

/// The keys that a group owns at one log entry. All replicas agree on them.
package struct KeyOwnership: Sendable {
    package var part: KeyPart
    /// Whether commands that write other keys must be refused.
    package var isEnforced: Bool

    package init(part: KeyPart, isEnforced: Bool) {
        (self.part, self.isEnforced) = (part, isEnforced)
    }
}

/// A machine on disk whose commands could write any key, so it must be told which keys its group
/// owns.
package protocol ConfinedStateMachine {
    /// Called before each piece of work, with nil outside keyspaces.
    func confine(to ownership: KeyOwnership?)

    /// What has happened since the last call.
    func takeFindings() -> ConfinementFindings
}

package struct ConfinementFindings: Sendable {
    /// What became of rows that were in the wrong group, for the log.
    package var discarded: [String] = []

    package init() {}
}

extension TransactionalMachine: ConfinedStateMachine where Machine: ConfinedStateMachine {
    package func confine(to ownership: KeyOwnership?) { machine.confine(to: ownership) }
    package func takeFindings() -> ConfinementFindings { machine.takeFindings() }
}
