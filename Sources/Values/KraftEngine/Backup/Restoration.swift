import KraftRouting
import RaftCore

/// The replicated progress of restoring a backup into one group.
///
/// A restore closes the group, loads the data, and opens the group again, each by log entries
/// (`RestoreOrder`, applied in `Engine+Restore`). The data comes in slices of keys, and each slice
/// in pieces of one entry each. An attempt is one run of the restore, which may be interrupted and
/// run again.
struct Restoration: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        /// The group has accepted `pieceCount` pieces from this attempt, and ignores other
        /// attempts.
        case loading(attempt: UInt64, pieceCount: UInt64)
        /// The group has all its keys, and waits until the other groups have theirs.
        case whole
        /// The group serves again. `digest` is the hash of its state when it was opened.
        case open(digest: UInt64)
    }

    /// Identifies the backup.
    var backup: UInt64
    var phase: Phase
    /// The pieces of a slice whose end hasn't arrived.
    var staged: [[UInt8]] = []

    @inline(__always)
    var isClosed: Bool { if case .open = phase { false } else { true } }

    /// Whether the group is closed, and has nothing of the backup.
    var isBlank: Bool { if case .loading(_, 0) = phase { true } else { false } }
}

/// An entry that restores a backup into a group. An order that comes late or twice has no effect.
package enum RestoreOrder: Hashable, Sendable {
    /// Empties the group, which serves nothing from now on.
    ///
    /// `after` is the index at which the leader found that the group had no data to lose. The order
    /// takes effect only if it is the very next entry.
    case close(backup: UInt64, attempt: UInt64, owned: KeyPart, after: LogIndex)
    /// Adds the next piece of data.
    case load(RestorePiece)
    /// A group that is whole begins to serve.
    case open(backup: UInt64, digest: UInt64)
    /// A group that has nothing of a backup yet serves again, empty.
    case cancel
}

/// Some bytes of a `RestoreSlice`.
package struct RestorePiece: Hashable, Sendable {
    enum End: UInt8, Sendable { case nothing, slice, group }

    var attempt: UInt64
    /// Counts the attempt's pieces for this group, from 0.
    var number: UInt64
    /// What ends with this piece.
    var ends: End
    var bytes: [UInt8]
}

/// Some keys of a backup, which a group absorbs with one entry.
struct RestoreSlice {
    /// The clock of the groups that the keys come from.
    var time: GroupTime
    /// No key of the backup has a higher version.
    var version: UInt64
    var sessions: SessionTable?
    /// What a state machine has packed.
    var content: [UInt8]

    var bytes: [UInt8] {
        var writer = ByteWriter(capacity: content.count + 64)
        writer.write(time.milliseconds)
        writer.write(version)
        writer.write(UInt8(sessions == nil ? 0 : 1))
        sessions?.encode(into: &writer)
        writer.write(raw: content)
        return writer.bytes
    }
}

// MARK: Bytes

extension RestoreSlice {
    /// Nil for pieces that aren't the `bytes` of a slice. Doesn't check the content.
    init?(_ pieces: [[UInt8]]) {
        var whole: [UInt8] = []
        for piece in pieces { whole += piece }
        let slice = try? whole.withUnsafeBytes { bytes throws(ByteReader.Malformed) in
            var reader = ByteReader(bytes)
            let time = GroupTime(milliseconds: try reader.readNumber())
            let version = try reader.readNumber()
            let sessions = try reader.readFlag() ? try SessionTable(from: &reader) : nil
            let content = Array(try reader.read(count: reader.remaining))
            return RestoreSlice(time: time, version: version, sessions: sessions, content: content)
        }
        // Clocks and versions need room to rise.
        guard let slice, slice.time.milliseconds < 1 << 48, slice.version < 1 << 60,
            slice.sessions?.clock ?? 0 < 1 << 48
        else { return nil }
        self = slice
    }
}

extension Restoration: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(backup)
        switch phase {
        case .loading(let attempt, let pieceCount):
            writer.write(UInt8(1))
            writer.write(attempt)
            writer.write(pieceCount)
            writer.write(UInt32(staged.count))
            for piece in staged { writer.writeBlob(piece) }
        case .whole: writer.write(UInt8(2))
        case .open(let digest):
            writer.write(UInt8(3))
            writer.write(digest)
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        backup = try reader.read(UInt64.self)
        switch try reader.read(UInt8.self) {
        case 1:
            phase = .loading(
                attempt: try reader.read(UInt64.self), pieceCount: try reader.readNumber())
            for _ in 0..<(try reader.read(UInt32.self)) {
                staged.append(Array(try reader.readBlob()))
            }
        case 2: phase = .whole
        case 3: phase = .open(digest: try reader.read(UInt64.self))
        default: throw ByteReader.Malformed()
        }
    }
}

extension RestorePiece: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(attempt)
        writer.write(number)
        writer.write(ends.rawValue)
        writer.writeBlob(bytes)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        attempt = try reader.read(UInt64.self)
        number = try reader.readNumber()
        guard let ends = End(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        self.ends = ends
        bytes = Array(try reader.readBlob())
    }
}

extension RestoreOrder: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .close(let backup, let attempt, let owned, let index):
            writer.write(UInt8(1))
            writer.write(backup)
            writer.write(attempt)
            owned.encode(into: &writer)
            writer.write(index.rawValue)
        case .load(let piece):
            writer.write(UInt8(2))
            piece.encode(into: &writer)
        case .open(let backup, let digest):
            writer.write(UInt8(3))
            writer.write(backup)
            writer.write(digest)
        case .cancel: writer.write(UInt8(4))
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 1:
            self = .close(
                backup: try reader.read(UInt64.self), attempt: try reader.read(UInt64.self),
                owned: try KeyPart(from: &reader), after: LogIndex(try reader.readNumber()))
        case 2: self = .load(try RestorePiece(from: &reader))
        case 3:
            self = .open(backup: try reader.read(UInt64.self), digest: try reader.read(UInt64.self))
        case 4: self = .cancel
        default: throw ByteReader.Malformed()
        }
    }
}
