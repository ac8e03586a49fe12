import KraftRouting
import RaftCore

/// The fields of a snapshot that tie it to one group in one cluster.
///
/// `SnapshotTranscoder` replaces them when a backup is restored into another group, or a group is
/// recovered under a new id. Sessions and the state machine's data stay the same.
package struct SnapshotOwner: Hashable, Sendable {
    package var name: GroupName
    /// Tells apart groups that have used this name one after another.
    package var incarnation: UInt64
    /// The version of the group's key ranges. In a new owner, nil keeps the snapshot's epoch and
    /// key ranges.
    package var epoch: Epoch?
    /// The configuration at the snapshot's last entry.
    package var configuration: Raft.Configuration
    /// What a new owner's keyspace was created with. It counts only with an `epoch`.
    var partitionKey: PartitionKey = .undeclared

    package init(
        name: GroupName, incarnation: UInt64, epoch: Epoch?, configuration: Raft.Configuration
    ) {
        self.name = name
        self.incarnation = incarnation
        self.epoch = epoch
        self.configuration = configuration
    }
}

extension EngineState {
    var owner: SnapshotOwner {
        SnapshotOwner(
            name: name, incarnation: incarnation, epoch: epoch, configuration: configuration)
    }

    /// The same sessions and time, but for another group. If the owner has an epoch of its own, the
    /// old group's key ranges are dropped, and so are the sessions' fingerprints and the rules that
    /// don't belong to its data.
    func owned(by owner: SnapshotOwner) -> EngineState {
        EngineState(
            name: owner.name, incarnation: owner.incarnation, epoch: owner.epoch ?? epoch,
            time: time, configuration: owner.configuration,
            sessions: owner.epoch == nil ? sessions : sessions?.withoutFingerprints,
            keyRange: owner.epoch == nil ? keyRange : nil,
            rules: owner.epoch == nil ? rules : rules.ofAdopter(declaring: owner.partitionKey))
    }
}

extension SnapshotName {
    /// The number of bytes at the start of a snapshot file that identify the snapshot.
    public static var preambleSizeBytes: Int { SnapshotFormat.preambleSize }

    /// Reads the snapshot's name from the first `preambleSizeBytes` bytes of its file.
    ///
    /// - Throws: `SnapshotDecoder.Damage` if the bytes aren't the start of a snapshot.
    public init(preamble bytes: UnsafeRawBufferPointer) throws(SnapshotDecoder.Damage) {
        var reader = ByteReader(bytes)
        do throws(ByteReader.Malformed) {
            // Magic number and version. They are checked below with the rest.
            _ = try reader.read(count: 16)
            let group = GroupID(try reader.read(UInt64.self))
            let index = LogIndex(try reader.readNumber())
            let term = Term(try reader.readNumber())
            self.init(
                group: group, position: EntryPosition(index: index, term: term),
                nonce: try reader.read())
        } catch {
            throw SnapshotDecoder.Damage(offset: 0, reason: "not a snapshot")
        }
        guard bytes.elementsEqual(SnapshotFormat.preamble(self)) else {
            throw SnapshotFormat.newer(bytes, self)
                ?? SnapshotDecoder.Damage(offset: 0, reason: "not a snapshot")
        }
    }
}
