import KraftMultiRaft

/// A client's access to a cluster, for a backup or restore that runs outside the nodes. Each
/// service's `BackupParticipant` uses it to send requests and to prepare the restore of its
/// keyspaces.
package struct BackupCluster {
    /// Runs the restore of one keyspace, up to the given phase.
    package typealias Step = (RestorePhase) async throws -> Void
    /// Sends an HTTP request to a node and returns the answer's body. Throws unless it succeeds.
    package typealias Send = (_ method: String, _ path: String, _ body: JSON?) async throws -> JSON

    package let send: Send
    private let timeout: Duration
    private let nodes: (_ keyspace: String) async throws -> any BackupNodes

    /// - Parameter timeout: The timeout of each request.
    /// - Parameter nodes: Finds the nodes that answer for a keyspace.
    package init(
        timeout: Duration, send: @escaping Send,
        nodes: @escaping (_ keyspace: String) async throws -> any BackupNodes
    ) {
        (self.timeout, self.send, self.nodes) = (timeout, send, nodes)
    }

    /// Checks that a keyspace is empty and can take the contents, and returns its restore.
    ///
    /// - Parameter owner: What the user must delete if the keyspace isn't empty.
    /// - Parameter isRehearsed: The caller has already checked the sizes of the contents.
    package func step<Machine>(
        restoring contents: BackupContents<Machine>, into keyspace: String, owner: String,
        isDryRun: Bool, isRehearsed: Bool = false
    ) async throws -> Step {
        var restore = ClusterRestore(contents, into: try await nodes(keyspace), timeout: timeout)
        restore.dataToDelete = owner
        let groups: [LedGroup] = try await restore.check(mayCancel: !isDryRun)
        if !isRehearsed { try await restore.rehearse(for: groups) }
        return { try await restore.run(upTo: $0) }
    }
}
