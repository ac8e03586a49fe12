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
