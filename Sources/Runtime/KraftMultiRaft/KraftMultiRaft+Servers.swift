import Logging

/// Helpers for a server that embeds the node (`KraftServer`) and for the cluster layer: read
/// barriers, sizes of replicas, refreshing of routing tables, and the info text that peers see.
extension KraftMultiRaft {
    /// The logger of the configuration.
    public var logger: Logger { configuration.logger }

    /// Throws what `start` throws, and `unavailable` if nobody starts the node.
    package func waitUntilStarted() async throws(KraftError) { _ = try await started() }

    /// Waits until this node has applied all that the group has acknowledged so far.
    package func catchUp(with group: GroupName, timeout: Duration) async throws(KraftError) {
        _ = try await runtime(of: group).barrier(group, timeout: timeout)
    }

    /// The sizes of this node's replicas. Leaves out replicas without data, and replicas whose
    /// state machines report no size.
    package func stateSizes(of groups: [GroupName]) async -> [GroupName: StateSize] {
        var sizes: [GroupName: StateSize] = [:]
        for runtime in running?.runtimes ?? [] {
            let found = await runtime.run { driver in
                groups.compactMap { name in
                    guard let slot = driver.engine.slot(of: name), driver.engine.holdsData(slot)
                    else { return nil }
                    return driver.readyBox(of: slot)?.size.map { (name, $0) }
                } as [(GroupName, StateSize)]
            }
            sizes.merge(found ?? []) { first, _ in first }
        }
        return sizes
    }

    /// The service that executes this node's steps of a keyspace's backups. Nil unless the keyspace
    /// was opened with `keyspace`.
    package func backups(ofKeyspace name: String) -> BackupService? {
        keyspaces.host(named: name).flatMap { $0.namesItsGroups ? $0.backups : nil }
    }

    /// Updates a keyspace's routing table with the claims of the groups on the other nodes. A claim
    /// is a group's own statement of the keys that it owns.
    package func learnFromOthers(_ table: KeyspaceTable, timeout: Duration) async {
        let request = KeyspaceRequest(table.firstGroups[0], .claims, timeout: timeout)
        await withTaskGroup { tasks in
            for node in await livingPeers() {
                tasks.addTask {
                    guard case .done(let bytes) = await self.ask(node, request) else { return }
                    _ = try? table.learn(bytes.withUnsafeBytes { [Claim](bytes: $0) })
                }
            }
        }
    }

    /// Sets fields of the node's info, which is parsed as a list like `a=1;b=2`. Nil removes a
    /// field. Throws `configuration` if the result is longer than 256 bytes.
    package func amendInfo(_ parts: KeyValuePairs<String, String?>) async throws(KraftError) {
        try await runtime(adapter: nil).result(of: DoneCall(group: nil)) { driver, call in
            var all = driver.engine.info.split(separator: ";").map(String.init)
            for (name, value) in parts {
                let index = all.firstIndex { $0.hasPrefix("\(name)=") }
                let new = value.map { ["\(name)=\($0)"] } ?? []
                all.replaceSubrange(index.map { $0..<$0 + 1 } ?? all.count..<all.count, with: new)
            }
            call.end { () throws(KraftError) in try driver.setInfo(all.joined(separator: ";")) }
        }
    }
}
