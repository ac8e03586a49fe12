/// The rules by which a keyed group judges its calls. Each level includes the earlier ones.
///
/// An entry of the group's log raises the level, so all replicas judge each command alike. A leader logs
/// the level of the cluster's format before the first command. Old entries replay at their own level: see `OldFormats/`.
package enum AuditLevel: UInt8, Comparable, Sendable {
    /// No `KeyAudit` judges the commands.
    case off
    /// A command is judged by the keys that it changes.
    case writes
    /// Each run of the program is judged by its `Footprint`, which has its reads too.
    case footprints
    /// A declared partition key counts too, and a range counts only as far as it was walked.
    case partitions
    /// A call with a key uses only its `KeyScope`, also if no partition key is declared.
    case positions

    package static var current: AuditLevel { .positions }

    package static func < (left: AuditLevel, right: AuditLevel) -> Bool {
        left.rawValue < right.rawValue
    }
}
