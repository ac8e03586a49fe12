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
    /// Whether it gives the verdicts of format 8.
    package var followsFormat8: Bool
    /// Undeclared unless `followsFormat8`.
    package var partitionKey: PartitionKey

    package init(
        part: KeyPart, isEnforced: Bool, isAudited: Bool = false, judgesFootprints: Bool = false,
        followsFormat8: Bool = false, partitionKey: PartitionKey = .undeclared
    ) {
        (self.part, self.isEnforced, self.isAudited) = (part, isEnforced, isAudited)
        self.judgesFootprints = judgesFootprints
        self.followsFormat8 = followsFormat8
        self.partitionKey = partitionKey
    }

    /// For calls with a key, which the partition rule judges without any borders.
    package init(allKeysUnder partitionKey: PartitionKey) {
        self.init(
            part: KeyPart(allOf: .key), isEnforced: true, isAudited: true, judgesFootprints: true,
            followsFormat8: true, partitionKey: partitionKey)
    }
}
