import KraftRouting
import RaftCore

/// A leader's summary of its group's state. Between two equal marks, the group has applied no command and
/// no change of its keys.
///
/// Within a term, the leader has neither restarted nor installed a snapshot, so its counts can be compared.
package struct CutMark: Hashable, Sendable {
    let id: GroupID
    let term: Term
    let epoch: Epoch
    /// How many commands the leader has applied since it started.
    let commandCount: UInt64

    /// Only the leader that gave a mark compares it, so these bytes are no part of a format.
    package var encoded: [UInt8] {
        ByteWriter.bytes(of: [id.rawValue, term.rawValue, epoch.rawValue, commandCount]) ?? []
    }
}

/// A leader's report on its group, for the coordinator of a backup or restore (see
/// `Engine.backupMark`).
///
/// A backup needs the `CutMark` in it, and a restore derives its next step from these reports
/// (`RestorePlan`).
package struct BackupMark: Hashable, Sendable {
    package let name: GroupName
    let id: GroupID
    package let term: Term
    let appliedIndex: LogIndex
    /// How many commands the leader has applied since it started.
    let commandCount: UInt64
    /// The keys that the group owns, and any that it is giving away or receiving.
    let descriptor: Descriptor
    /// The progress of a restore into the group, without the data received so far.
    let restoration: Restoration?
    /// The most bytes of a backup that fit into one entry.
    let pieceSizeBytes: Int
    /// A hash of the state machine's state, and whether it equals the hash of an empty machine. The
    /// driver sets both for a restore.
    package var digest: UInt64 = 0
    package var isEmpty = false

    package var owned: KeyPart { descriptor.owned }
    package var epoch: Epoch { descriptor.epoch }
    /// Whether the group serves nothing because a backup is being restored.
    package var isClosed: Bool { restoration?.isClosed ?? false }

    package var cutMark: CutMark {
        CutMark(id: id, term: term, epoch: epoch, commandCount: commandCount)
    }
}

extension BackupMark: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.writeString(name.string)
        writer.write(id.rawValue)
        writer.write(term.rawValue)
        writer.write(appliedIndex.rawValue)
        writer.write(commandCount)
        descriptor.encode(into: &writer)
        writer.write(UInt8(restoration == nil ? 0 : 1))
        restoration?.encode(into: &writer)
        writer.write(UInt32(pieceSizeBytes))
        writer.write(digest)
        writer.write(UInt8(isEmpty ? 1 : 0))
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let name = GroupName(try reader.readString(limit: GroupName.lengthLimit)) else {
            throw ByteReader.Malformed()
        }
        self.name = name
        id = GroupID(try reader.read(UInt64.self))
        term = Term(try reader.readNumber())
        appliedIndex = LogIndex(try reader.readNumber())
        commandCount = try reader.read(UInt64.self)
        descriptor = try Descriptor(from: &reader)
        restoration = try reader.readFlag() ? try Restoration(from: &reader) : nil
        pieceSizeBytes = max(1, Int(try reader.read(UInt32.self)))
        digest = try reader.read(UInt64.self)
        isEmpty = try reader.readFlag()
    }
}
