import KraftDirectory

/// Takes what a `TransactionSweeper` can't deal with on its loop.
struct SweepHandler: SweepDelegate {
    private static let retryPause: Duration = .seconds(1)
    /// Long, because a call that has missed records may be rare.
    private static let keyUseLifetime: Duration = .seconds(3_600)
    private static let keyGuide: String =
        "See docs/guides/choosing-keys.md#declaring-a-partition-key-later"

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

    func found(_ use: KeyUse, in keyspace: String, isFirst: Bool) {
        guard let kraft, let name = GroupName(keyspace) else { return }
        let (harm, detail): (String?, String) =
            switch use {
            case .severalKeys(let key): (nil, "its key is \(KeyAudit.quoted(key))")
            case .refusal(let reason):
                ("was refused because other groups own some of its keys", reason)
            case .partialScan(let key):
                ("may have missed records of other groups", "its key is \(KeyAudit.quoted(key))")
            }
        if isFirst {
            let text: String =
                "a call has used several keys, but the keyspace has no partition key, so such calls "
                + "may be refused or miss records once its groups are split. \(SweepHandler.keyGuide)"
            kraft.logger.warning(
                "\(text)", metadata: ["keyspace": "\(keyspace)", "call": "\(detail)"])
        }
        guard let harm else { return }
        let problem: String = "no partition key, and a call \(harm). \(SweepHandler.keyGuide)"
        kraft.control.alerts.raise(
            GroupAlert(.noPartitionKey, of: name, problem, detail: detail),
            for: SweepHandler.keyUseLifetime, on: kraft)
    }

    private func raise(_ alert: GroupAlert) {
        if let kraft { kraft.control.alerts.raise(alert, on: kraft) }
    }
}
