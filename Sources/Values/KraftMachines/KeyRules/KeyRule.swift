import KraftRouting

/// Decides whether one run of a program's code has kept to the keys that it may use, by its `Footprint`. It is the
/// same for commands, deadlines and queries, and for records and SQL. Its verdicts are part of the format.
package struct KeyRule {
    package enum Caller {
        case command(key: [UInt8])
        case query(key: [UInt8])
        /// Runs in each group.
        case deadline

        var key: [UInt8]? {
            switch self {
            case .command(let key), .query(let key): key
            case .deadline: nil
            }
        }
    }

    package enum Verdict {
        /// The run counts. Only an old entry has a binding, which says what it adds to the group's links.
        case allowed(KeyBinding?)
        /// The run is undone, and repeated once these keys are free. Only `KeyAdmission` says this.
        case waits(KeySet)
        /// The run is undone.
        case refused(String)
    }

    /// Nil if borders don't count, as for a query to all groups.
    var owned: KeyPart?
    /// Undeclared for a query to all groups too, which sees the whole group even if it has a key.
    var partitionKey: PartitionKey = .undeclared
    /// What the group's old entries have linked so far.
    var binding: KeyBinding?
    /// What it had linked before splits were forced through those keys.
    var partedLinks: KeyLinks?
    /// Whether the command belongs to a transaction. It changes only the advice in a refusal.
    var isInTransaction: Bool = false
    /// Lower only for old entries.
    var level: AuditLevel = .current

    func verdict(on footprint: consuming Footprint, by caller: Caller) -> Verdict {
        var footprint: Footprint = footprint
        footprint.compact()
        if let overdue = footprint.overdue { return .refused(overdue.refusal) }
        if let key = footprint.unreadableKey {
            return .refused(UnreadableRecords.refusal(toRead: key))
        }
        // A partition counts also if borders don't.
        guard let owned = owned ?? (partitionKey.isDeclared ? KeyPart(allOf: .key) : nil) else {
            return .allowed(nil)
        }
        if level < .positions, !partitionKey.isDeclared {
            return owned.canLookUpKeys
                ? verdict(byLinks: footprint, of: caller, in: owned) : .allowed(nil)
        }
        guard let key = caller.key else {
            return owned.canLookUpKeys ? verdict(onAdvance: footprint, in: owned) : .allowed(nil)
        }
        return verdict(on: footprint, in: KeyScope(of: key, under: partitionKey, in: owned))
    }
}
