/// What the entries of formats 6 to 8 do without. Each of these holds at `AuditLevel.current`.
extension AuditLevel {
    /// Whether many refused expiries become `SkippedExpiries`. In format 7 they hold up all other expiries.
    var skipsRefusedExpiries: Bool {
        self >= .partitions
    }

    /// Whether a command that reads one of the `OverdueRecords` is refused. Up to format 8 it finds the record.
    var refusesOverdueReads: Bool {
        self >= .positions
    }

    /// Whether a command may add nothing under a key that is empty or too long. Up to format 8 it may.
    var limitsKeySizes: Bool {
        self >= .positions
    }

    /// Whether a closure's second `prepare` migrates the keys that its locks have kept at an earlier step.
    /// Up to format 7, such keys wait until their attempt is finished.
    var migratesRenewedKeys: Bool {
        self >= .partitions
    }
}
