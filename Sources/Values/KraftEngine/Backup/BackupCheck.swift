import KraftRouting
import RaftCore

/// The contents of a backup file.
public struct BackupFacts: Hashable, Sendable {
    public var name: SnapshotName
    public var owner: SnapshotOwner
    public var byteCount: UInt64
    /// XXH3 of the whole file.
    public var checksum: UInt64
    /// The file was written in format 2, by a node that hashed whole keys.
    package var isEarly = false

    public init(name: SnapshotName, owner: SnapshotOwner, byteCount: UInt64, checksum: UInt64) {
        (self.name, self.owner) = (name, owner)
        (self.byteCount, self.checksum) = (byteCount, checksum)
    }
}

/// Reads a backup file from start to end, checks it, and reports its contents.
public struct BackupCheck: ~Copyable {
    private var scan = SnapshotScan()
    private var checksum = RunningChecksum()
    private var byteCount: UInt64 = 0

    public init() {}

    /// Takes the next bytes, split in any way. Throws for bytes that no node could have written.
    public mutating func add(_ bytes: UnsafeRawBufferPointer) throws(SnapshotDecoder.Damage) {
        try scan.receive(bytes)
        checksum.add(bytes)
        byteCount += UInt64(bytes.count)
    }

    /// Call this after the last bytes. Throws if something is missing.
    public func finish() throws(SnapshotDecoder.Damage) -> BackupFacts {
        guard scan.isWhole, let name = scan.name else {
            throw SnapshotDecoder.Damage(offset: byteCount, reason: "it ends too early")
        }
        var facts = BackupFacts(
            name: name, owner: try scan.owner(), byteCount: byteCount, checksum: checksum.value)
        facts.isEarly = scan.engineState.first == EngineState.earlyVersion
        return facts
    }
}
