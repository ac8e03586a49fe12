import KraftLoop
import KraftMultiRaft

/// The first step of `kraft-node run`, before the node opens its log or talks to other nodes.
extension NodeRunner {
    func removeEmptyFolder() { Folder(settings.dataDirectory).removeIfEmpty() }

    /// Checks the ports and the data folder, and decides whether the node founds a cluster, joins a
    /// cluster, or restarts.
    func enter() throws(NodeFailure) -> NodeEntry {
        for warning in settings.warnings { logger.warning("\(warning)") }
        let stored: NodeRecord?
        do throws(KraftError) {
            try checkPorts()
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
        if case .founder = entry.record.origin, let routing = entry.record.routing,
            settings.isRoutingGiven,
            routing != settings.routing, routing != settings.routing.withWholeKeys
        {
            logger.warning(
                "the data folder's router and groups take precedence over the settings",
                metadata: [
                    "router": "\(routing.name)", "groups": "\(routing.groupCount)",
                ])
        }
        return entry
    }

    private func isOwner(_ owner: LogReport.Owner?) -> Bool {
        owner?.node == settings.node && owner?.clusterID == settings.clusterID
    }

    /// Throws `configuration`, naming all ports that can't be bound.
    private func checkPorts() throws(KraftError) {
        var (probes, problems) = ([PortProbe](), [String]())
        for case (let name, let port?) in [
            ("listen", settings.listen), ("http", settings.http), ("redis", settings.redis),
        ] {
            do throws(LoopError) {
                probes.append(
                    try PortProbe(NetworkAddress(host: port.host, port: UInt16(port.port))))
            } catch {
                problems.append("\(name): can't \(error)")
            }
        }
        // Hold all probes until here, so that two settings with the same port collide.
        withExtendedLifetime(probes) {}
        guard !problems.isEmpty else { return }
        // The same node may be running already. Then say so first.
        let folder = Folder(settings.dataDirectory)
        if (try? folder.names())?.contains(FolderLock.fileName) == true,
            case .success(nil) = Result(catching: { try FolderLock.take(folder) })
        {
            problems.insert("data folder \(folder.path) is in use by another process", at: 0)
        }
        throw KraftError(.configuration, problems.joined(separator: "; "))
    }
}
