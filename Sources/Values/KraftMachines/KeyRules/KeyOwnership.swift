import KraftRouting

/// The keys that a group owns at one log entry. All replicas agree on them.
package struct KeyOwnership: Sendable {
    package var part: KeyPart
    /// Whether commands that write other keys must be refused.
    package var isEnforced: Bool
    package var auditLevel: AuditLevel
    /// Undeclared below `AuditLevel.partitions`.
    package var partitionKey: PartitionKey

    package init(
        part: KeyPart, isEnforced: Bool, auditLevel: AuditLevel = .off,
        partitionKey: PartitionKey = .undeclared
    ) {
        self.part = part
        self.isEnforced = isEnforced
        self.auditLevel = auditLevel
        self.partitionKey = partitionKey
    }

    /// For calls with a key, which the partition rule judges without any borders.
    package init(allKeysUnder partitionKey: PartitionKey) {
        self.init(
            part: KeyPart(allOf: .key), isEnforced: true, auditLevel: .current,
            partitionKey: partitionKey)
    }
}
