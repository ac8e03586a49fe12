/// What the entries of formats 6 and 7 do without. Each of these holds at `AuditLevel.current`.
extension AuditLevel {
    /// Whether many refused expiries become `SkippedExpiries`. In format 7 they hold up all other expiries.
    var skipsRefusedExpiries: Bool {
        self >= .partitions
    }

    /// Whether a closure's second `prepare` migrates the keys that its locks have kept at an earlier step.
    /// Up to format 7, such keys wait until their attempt is finished.
    var migratesRenewedKeys: Bool {
        self >= .partitions
    }
}
