import KraftRouting

/// The keys that a group owns at one log entry. All replicas agree on them.
package struct KeyOwnership: Sendable {
    package var part: KeyPart
    /// Whether commands that write other keys must be refused.
    package var isEnforced: Bool
    package var auditLevel: AuditLevel
    /// What the group's log declares. Undeclared below `AuditLevel.partitions`.
    package let partitionKey: PartitionKey
    /// Whether the group may have only a part of some partition.
    let dividesPartitions: Bool

    package init(
        part: KeyPart, isEnforced: Bool, auditLevel: AuditLevel = .off,
        partitionKey: PartitionKey = .undeclared
    ) {
        self.part = part
        self.isEnforced = isEnforced
        self.auditLevel = auditLevel
        self.partitionKey = partitionKey
        dividesPartitions = partitionKey.isDivided(by: part)
    }

    /// For a call without a group, as in a unit test. The router isn't known then, so keys with one `{tag}`
    /// count as together.
    package init<Machine: KeyedStateMachine>(allKeysOf _: Machine.Type) {
        let function: KeyFunction? = .of(Machine.self)
        let placement: KeyPart.Placement =
            Machine.partitionKey.isDeclared ? .key : function?.placement ?? .hash
        self.init(
            part: KeyPart(allOf: placement).with(function), isEnforced: true, auditLevel: .current,
            partitionKey: Machine.partitionKey)
    }
}
