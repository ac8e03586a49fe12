import RaftCore

/// Checks a configuration before `Engine.init` uses it, so that limits that can't work fail at
/// startup with the name of the field.
extension EngineConfiguration {
    /// The configuration with `appendSizeBytes` capped. An append becomes one log record on the
    /// follower, so it must fit into a segment (one file of the log).
    func fitted() -> EngineConfiguration {
        var fitted = self
        fitted.limits.appendSizeBytes = min(limits.appendSizeBytes, log.segmentSizeBytes / 4)
        return fitted
    }

    /// Throws `configuration` with the field's name if a value can't work.
    package func validate() throws(KraftError) {
        func fail(_ field: String, _ reason: String) -> KraftError {
            KraftError(.configuration, "\(field): \(reason)")
        }
        if node.isNone { throw fail("node", "0 is not a node id") }
        guard (1...Hello.clusterIDLimit).contains(clusterID.utf8.count) else {
            throw fail("clusterID", "must have 1 to \(Hello.clusterIDLimit) bytes")
        }
        guard info.utf8.count <= Hello.infoLimit else {
            throw fail("info", "must have at most \(Hello.infoLimit) bytes")
        }
        let ids = peers.map(\.node)
        if ids.contains(.none) { throw fail("peers", "0 is not a node id") }
        for (index, id) in ids.enumerated() where ids[..<index].contains(id) {
            throw fail("peers", "node \(id) twice")
        }
        guard log.segmentSizeBytes % LogFormat.blockSize == 0,
            (64 << 10...1 << 30).contains(log.segmentSizeBytes)
        else {
            throw fail("log.segmentSizeBytes", "must be a multiple of 4096 from 64 KiB to 1 GiB")
        }
        guard limits.commandSizeBytes > 0,
            limits.commandSizeBytes <= min(8 << 20, log.segmentSizeBytes / 4)
        else {
            throw fail(
                "limits.commandSizeBytes", "must be at most a quarter of a segment, and 8 MiB")
        }
        guard (1...8 << 20).contains(limits.appendSizeBytes) else {
            throw fail("limits.appendSizeBytes", "must be at most 8 MiB")
        }
        for (name, value) in [
            ("appendWindowEntries", limits.appendWindowEntries),
            ("appendWindowBytes", limits.appendWindowBytes),
            ("peerQueueBytes", limits.peerQueueBytes),
            ("pendingHandshakes", limits.pendingHandshakes),
            ("repairsAtOnce", limits.repairsAtOnce),
            ("logQueueBytes", limits.logQueueBytes),
            ("pendingRequests", limits.pendingRequests),
            ("pendingProposalsPerGroup", limits.pendingProposalsPerGroup),
            ("pendingBytesPerGroup", limits.pendingBytesPerGroup),
        ] where value < 1 { throw fail("limits.\(name)", "must be at least 1") }
        guard log.budgetSizeBytes > 0 else {
            throw fail("log.budgetSizeBytes", "must be at least 1")
        }
        guard log.cacheSizeBytes >= 0 else {
            throw fail("log.cacheSizeBytes", "must be at least 0")
        }
        guard log.batchSizeBytes >= LogFormat.blockSize else {
            throw fail("log.batchSizeBytes", "must be at least 4096")
        }
        try snapshots.validate()
        guard founding.members.count <= Founding.memberLimit,
            founding.settings.utf8.count <= Founding.settingsLimit
        else {
            throw fail("founding", "must have at most 256 members, and 128 bytes of settings")
        }
        guard address.utf8.count <= RosterEntry.addressLimit,
            seeds.allSatisfy({ $0.utf8.count <= RosterEntry.addressLimit })
        else { throw fail("address", "must have at most \(RosterEntry.addressLimit) bytes") }
        guard timing.leaseDuration <= .seconds(60), timing.clockDriftPerMille < 500 else {
            throw fail("timing.leaseDuration", "must be at most 60 s, and the drift below half")
        }
        guard timing.beatInterval > .zero,
            timing.electionTimeout.rawValue >= 2 * timing.beatInterval.rawValue
        else { throw fail("timing.electionTimeout", "must be at least two beat intervals") }
        guard timing.gatherInterval < timing.beatInterval, timing.gatherLeast > 0 else {
            throw fail(
                "timing.gatherInterval", "must be below the beat interval, and the least above 0")
        }
    }
}

extension EngineConfiguration.Snapshots {
    func validate() throws(KraftError) {
        for (name, value) in [
            ("entryLimit", entryLimit), ("sizeLimitBytes", sizeLimitBytes),
            ("captureLimit", captureLimit), ("installLimit", installLimit),
            ("serveLimit", serveLimit), ("bytesPerSecond", bytesPerSecond),
        ] where value < 1 {
            throw KraftError(.configuration, "snapshots.\(name): must be at least 1")
        }
        for (name, value) in [
            ("tailEntries", tailEntries), ("tailSizeBytes", tailSizeBytes),
            ("graceEntries", graceEntries), ("graceSizeBytes", graceSizeBytes),
        ] where value < 0 {
            throw KraftError(.configuration, "snapshots.\(name): must not be negative")
        }
        guard (256...Engine.chunkLimit).contains(chunkSizeBytes) else {
            throw KraftError(
                .configuration, "snapshots.chunkSizeBytes: must be from 256 B to 1 MiB")
        }
        try checkMigrations(bytesPerSecond: migrationBytesPerSecond)
    }

    /// Checks the rate for snapshots of replicas that move to another node. Below half a chunk per
    /// second, chunks would arrive so late that the receiver gives up and starts over, for ever.
    func checkMigrations(bytesPerSecond: Int) throws(KraftError) {
        guard bytesPerSecond >= chunkSizeBytes / 2 else {
            throw KraftError(
                .configuration,
                "snapshots.migrationBytesPerSecond: must be at least \(chunkSizeBytes / 2)")
        }
    }
}
