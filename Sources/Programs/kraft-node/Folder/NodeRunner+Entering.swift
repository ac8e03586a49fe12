import KraftLoop
import KraftMultiRaft

/// The first step of `kraft-node run`, before the node opens its log or talks to other nodes.
extension NodeRunner {
    func removeEmptyFolder() { Folder(settings.dataDirectory).removeIfEmpty() }

    /// Checks the ports and the data folder, and decides whether the node founds a cluster, joins a
    /// cluster, or restarts.
    func enter() async throws(NodeFailure) -> NodeEntry {
        for warning in settings.warnings { logger.warning("\(warning)") }
        try await PortCheck(settings: settings, logger: logger).run()
        let stored: NodeRecord?
        do throws(KraftError) {
            // Clear the remains of a start that never entered a cluster. But keep them if the same
            // node tries to join again, because other nodes may have heard of this folder's
            // identity.
            if settings.known.owner == nil,
                settings.join.isEmpty || !isOwner(LogFolder.owner(of: settings.dataDirectory))
            {
                try file.clearLeftOvers()
            }
            try file.migrate(if: isOwner)
            stored = try file.read()
            try file.checkParts(stored, joins: !settings.join.isEmpty)
        } catch {
            throw NodeFailure(error)
        }
        let entry = try NodeEntry(settings, stored: stored)
        if entry.isNew, settings.peers.isEmpty, settings.join.isEmpty {
            logger.warning(
                "the data folder is unused and neither peers nor join is set: this node is a cluster of its own",
                metadata: ["folder": "\(settings.dataDirectory)"])
        }
        return entry
    }

    private func isOwner(_ owner: LogReport.Owner?) -> Bool {
        owner?.node == settings.node && owner?.clusterID == settings.clusterID
    }
}
