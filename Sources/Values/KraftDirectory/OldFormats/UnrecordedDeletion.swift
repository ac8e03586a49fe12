/// The rules for a plan that deletes a keyspace, but has no `Deletion` in the table.
///
/// Before format 8, the caller sealed the groups, and then began such a plan. One that was running when
/// its cluster was stopped for an upgrade must still end.
enum UnrecordedDeletion {
    /// The stage of the record that the plan gets if the deletion is repeated. It waits for no seal.
    static let stage: Deletion.Stage = .forced

    /// What the scheduler proposes for the plan. Unlike a recorded deletion, it can time out.
    ///
    /// - Parameter hasOrders: Whether an order for one of the keyspace's groups is in flight.
    static func commands(
        for plan: PlanID, at step: PlanStep, expiry: PlanDeadlines.Expiry?, hasOrders: Bool
    ) -> [DirectoryCommand] {
        if case .end(let outcome) = step.next { return [.end(plan, outcome)] }
        if let expiry { return [.end(plan, expiry.outcome(at: step))] }
        guard case .record(let removal) = step.next, !hasOrders else { return [] }
        return [removal]
    }
}
