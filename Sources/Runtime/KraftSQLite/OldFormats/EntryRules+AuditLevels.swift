import KraftMachines

/// The rules of formats 5 to 7. Each `AuditLevel` lacks what the later ones have added.
extension EntryRules {
    /// - Parameter level: Nil for a machine outside a keyspace. No entry raises its rules, so it has those of
    ///   format 5. But it compares keys by their bytes, and its commits drain their loops.
    mutating func relax(to level: AuditLevel?) {
        let audit: AuditLevel = level ?? .off
        if audit < .partitions { relaxToFormat7() }
        if audit < .footprints { relaxToFormat6() }
        if audit < .writes { relaxToFormat5() }
        if level == nil {
            collatesKeys = false
            drainsLoopsInCommits = true
        }
    }

    private mutating func relaxToFormat7() {
        narrowsFootprints = false
        refusesMarkedJSON = false
        drainsLoopsInCommits = false
        step.refusesTemp = false
        step.repairsJSON = false
        step.keepsDuplicates = false
    }

    private mutating func relaxToFormat6() {
        recordsFootprints = false
        step.guardsSequences = false
    }

    private mutating func relaxToFormat5() {
        collatesKeys = true
        step.keepsKeys = false
        step.checksAllDefaults = false
    }
}
