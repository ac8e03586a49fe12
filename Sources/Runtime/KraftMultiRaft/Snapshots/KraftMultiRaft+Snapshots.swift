/// Snapshots on request.
extension KraftMultiRaft {
    /// Writes a snapshot of a group's state on this node, so that the group's log here can be
    /// compacted. Returns the last index in it and its size in bytes, once it is durable. If the
    /// group hasn't changed since its last snapshot, no new one is written.
    ///
    /// Snapshots are also taken automatically (`KraftConfiguration.snapshots`).
    ///
    /// - Throws: `notFound` if the group isn't on this node; `conflict` if this node is a witness
    ///   of the group; `unavailable` if time runs out, in which case the snapshot may still be
    ///   written.
    public func snapshot(
        of name: String, timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, byteCount: UInt64) {
        let name = try GroupName(checking: name)
        let deadline = Instant.after(timeout ?? configuration.requestTimeout)
        return try await runtime(of: name).result(of: SnapshotCall(group: name)) { driver, call in
            driver.snapshot(name, deadline: deadline, call: call)
        }
    }
}
