import KraftRouting
import RaftCore

/// What `BackupCheck` has found out about a valid backup file.
package struct BackupFacts: Hashable, Sendable {
    package var name: SnapshotName
    package var owner: SnapshotOwner
    package var byteCount: UInt64
    /// XXH3 of the whole file.
    package var checksum: UInt64
    /// The file has `EngineState.earlyVersion`, so the node that wrote it hashed whole keys.
    package var isEarly = false

    package init(name: SnapshotName, owner: SnapshotOwner, byteCount: UInt64, checksum: UInt64) {
        (self.name, self.owner) = (name, owner)
        (self.byteCount, self.checksum) = (byteCount, checksum)
    }
}

/// Verifies one file of a backup, which is the snapshot of one group, without loading it into a
/// state machine. Pass all its bytes to `add`, and then call `finish`.
package struct BackupCheck: ~Copyable {
    private var scan = SnapshotScan()
    private var checksum = RunningChecksum()
    private var byteCount: UInt64 = 0

    package init() {}

    /// Checks the next bytes, split in any way.
    ///
    /// - Throws: `SnapshotDecoder.Damage` for bytes that no node could have written.
    package mutating func add(_ bytes: UnsafeRawBufferPointer) throws(SnapshotDecoder.Damage) {
        try scan.receive(bytes)
        checksum.add(bytes)
        byteCount += UInt64(bytes.count)
    }

    /// Describes the file. Call this after the last bytes.
    ///
    /// - Throws: `SnapshotDecoder.Damage` if the file is incomplete or its engine state is invalid.
    package func finish() throws(SnapshotDecoder.Damage) -> BackupFacts {
        guard scan.isWhole, let name = scan.name else {
            throw SnapshotDecoder.Damage(offset: byteCount, reason: "it ends too early")
        }
        var facts = BackupFacts(
            name: name, owner: try scan.owner(), byteCount: byteCount, checksum: checksum.value)
        facts.isEarly = scan.engineState.first == EngineState.earlyVersion
        return facts
    }
}
