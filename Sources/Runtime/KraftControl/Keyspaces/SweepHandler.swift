import KraftDirectory

/// Takes what a `TransactionSweeper` can't deal with on its loop.
struct SweepHandler: SweepDelegate {
    private static let retryPause: Duration = .seconds(1)

    weak var kraft: (any ClusterHost)?

    func clean(_ leftover: TransactionLeftover, of keyspace: String) async {
        guard let kraft, let name = GroupName(keyspace) else { return }
        do throws(KraftError) {
            try await SpanningCleanup(kraft: kraft, keyspace: name).clean(leftover)
        } catch {
            try? await Environment.sleep(for: SweepHandler.retryPause)
        }
    }

    func foundStuckLock(on key: KeyBytes, in group: GroupName, waitingFor keyspace: String) {
        let problem: String =
            "keys that stay locked until a node opens and serves the keyspace \(keyspace)"
        raise(
            GroupAlert(
                .keysLocked, of: group, problem, detail: "such as \(KeyAudit.quoted(key.bytes))"))
    }

    func foundRefusedAdvance(in group: GroupName, because reason: String) {
        raise(GroupAlert(.advanceRefused, of: group, "an advance that is undone", detail: reason))
    }

    func foundUnreadableRecord(_ key: [UInt8], in group: GroupName) {
        let problem: String = "records that their own type can't decode"
        raise(
            GroupAlert(
                .unreadableRecords, of: group, problem, detail: "such as \(KeyAudit.quoted(key))"))
    }

    private func raise(_ alert: GroupAlert) {
        if let kraft { kraft.control.alerts.raise(alert, on: kraft) }
    }
}
