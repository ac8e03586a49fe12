import KraftMultiRaft

/// The settings of `kraft-node run` for the log and snapshots. The initializer parses them, and
/// `apply` copies them to the library's configuration, with the limits that follow from them.
package struct StorageSettings: Equatable {
    /// A snapshot replaces a group's log after this many entries or bytes.
    package var snapshotEntries: Int
    package var isSnapshotEntriesGiven: Bool
    package var snapshotBytes: Int
    /// Whether a group with a small state takes its snapshots sooner. True unless
    /// `--snapshot-bytes` is given.
    package var followsState: Bool
    /// A snapshot is also taken after this time if there are new entries; 0 turns this off.
    package var snapshotMilliseconds: UInt64
    /// The limit on the snapshot bytes that the node sends per second. It writes its own snapshots
    /// up to four times as fast.
    package var snapshotRate: Int
    package var logSegmentBytes: Int
    /// If the log grows larger, its oldest segments are freed.
    package var logBudgetBytes: Int
    package var diskIO: KraftConfiguration.DiskIO

    package init(_ reader: SettingsReader) {
        let most = 1 << 50
        snapshotEntries = reader.number(.snapshotEntries, 1...most)
        snapshotBytes = reader.bytes(.snapshotBytes, 1...most)
        isSnapshotEntriesGiven = reader.text(.snapshotEntries) != nil
        followsState = reader.text(.snapshotBytes) == nil
        snapshotMilliseconds = reader.milliseconds(.snapshotMilliseconds, 0...(7 * 86_400_000))
        snapshotRate = reader.bytes(.snapshotRate, (64 << 10)...most)
        logSegmentBytes = reader.bytes(.logSegmentBytes, (8 << 20)...(1 << 30))
        logBudgetBytes = reader.bytes(.logBudgetBytes, (32 << 20)...most)
        diskIO = reader.choice(.diskIO, ["auto": .automatic, "threads": .threads])
    }

    package func apply(to configuration: inout KraftConfiguration) {
        if isSnapshotEntriesGiven { configuration.snapshots.entryLimit = snapshotEntries }
        configuration.snapshots.sizeLimitBytes = snapshotBytes
        if followsState { configuration.snapshots.sizeFloorBytes = 8 << 20 }
        // The tail, the entries kept before a snapshot for slow followers, counts towards these
        // limits.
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
        configuration.diskIO = diskIO
    }
}
