extension Group {
    /// Applies `RangeOrder.audit` of format 6, or `RangeOrder.auditFootprints` of format 7.
    mutating func applyOldAudit(_ order: RangeOrder) {
        precondition(order == .audit || order == .auditFootprints, "\(order) is no old audit")
        raiseAudit(to: order == .audit ? .writes : .footprints)
    }
}
