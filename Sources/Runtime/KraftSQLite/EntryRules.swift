import KraftMachines

/// The rules that a machine follows for the entries of one job. The defaults are the present rules.
///
/// Only old entries, and a machine outside a keyspace, follow others: see `EntryRules+AuditLevels`.
struct EntryRules {
    /// Whether keys are compared by their column's collation, and not by their bytes.
    var collatesKeys: Bool = false
    /// Whether the audit sees what commands read, and judges those of transactions too.
    var recordsFootprints: Bool = true
    /// Whether a command's footprint is narrowed to the group's keys. See `Connection.narrowingKeys`.
    var narrowsFootprints: Bool = true
    /// Whether a command may not write a value that would leave an index stale. See `JSONInputs`.
    var refusesMarkedJSON: Bool = true
    /// See `Connection.drainsLoops`. This is for a command that a commit repeats.
    var drainsLoopsInCommits: Bool = true
    /// What a migration's step must fulfil. Its `keepsDuplicates` also holds for merges and patches.
    var step = StepRules(
        keepsKeys: true, checksAllDefaults: true, guardsSequences: true, refusesTemp: true,
        repairsJSON: true, keepsDuplicates: true)
}

extension EntryRules {
    /// - Parameter level: Nil for a machine outside a keyspace.
    init(at level: AuditLevel?) {
        self.init()
        if level != .current { relax(to: level) }
    }
}
