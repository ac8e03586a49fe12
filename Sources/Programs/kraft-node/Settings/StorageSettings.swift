import KraftMultiRaft

/// The settings of `kraft-node run` for the log and snapshots.
struct StorageSettings: Equatable {
    /// A snapshot replaces a group's log after this many entries or bytes.
    var snapshotEntries: Int
    var snapshotBytes: Int
    /// Unless those bytes are given, a small state gets its snapshot sooner.
    var followsState: Bool
    /// A snapshot is also taken after this time if there are new entries; 0 turns this off.
    var snapshotMilliseconds: UInt64
    /// Limits the bytes per second of snapshots that the node sends, and of its own that it writes.
    var snapshotRate: Int
    var logSegmentBytes: Int
    /// If the log grows larger, its oldest segments are freed.
    var logBudgetBytes: Int

    init(_ reader: SettingsReader) throws(SettingsError) {
        let snapshots = EngineConfiguration.Snapshots()
        let log = EngineConfiguration.LogLimits()
        let most = 1 << 50
        snapshotEntries = try reader.number(
            .snapshotEntries, default: snapshots.entryLimit, 1...most)
        snapshotBytes = try reader.number(
            .snapshotBytes, default: snapshots.sizeLimitBytes, 1...most)
        followsState = reader.entry(.snapshotBytes) == nil
        snapshotMilliseconds = try reader.milliseconds(
            .snapshotMilliseconds, default: "0", 0...(7 * 86_400_000))
        snapshotRate = try reader.number(
            .snapshotRate, default: snapshots.bytesPerSecond, (64 << 10)...most)
        logSegmentBytes = try reader.number(
            .logSegmentBytes, default: log.segmentSizeBytes, (8 << 20)...(1 << 30))
        logBudgetBytes = try reader.number(
            .logBudgetBytes, default: log.budgetSizeBytes, (32 << 20)...most)
    }

    func apply(to configuration: inout KraftConfiguration) {
        configuration.snapshots.entryLimit = snapshotEntries
        configuration.snapshots.sizeLimitBytes = snapshotBytes
        if followsState { configuration.snapshots.sizeFloorBytes = 8 << 20 }
        // The entries kept for slightly slow followers are part of these limits.
        configuration.snapshots.tailEntries = min(
            configuration.snapshots.tailEntries, snapshotEntries / 10)
        configuration.snapshots.tailSizeBytes = min(
            configuration.snapshots.tailSizeBytes, snapshotBytes / 8)
        configuration.snapshots.interval = .milliseconds(snapshotMilliseconds)
        configuration.snapshots.bytesPerSecond = snapshotRate
        // Writing its own snapshots is more urgent, because the log grows meanwhile.
        configuration.snapshotWriteBytesPerSecond = 4 * snapshotRate
        // Segments consist of whole blocks.
        configuration.log.segmentSizeBytes = logSegmentBytes & ~4_095
        configuration.log.budgetSizeBytes = logBudgetBytes
    }
}
