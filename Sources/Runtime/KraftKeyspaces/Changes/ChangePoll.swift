/// A reader's request to a replica, or to the journals of any node. `docs/wire-format.md` has the
/// bytes.
package struct ChangePoll: Sendable {
    package enum Request: Sendable {
        /// Asks for the group's present version, at which the reader begins with these keys.
        case start(KeyPart)
        /// Asks which group has taken over keys that left another one at this version.
        case locate(KeyPart, version: UInt64)
        /// Asks for a group's changes after the pieces' versions.
        case read(ChangeSource, [CursorPiece])
        /// Ends the wait of the poll with this id.
        case cancel
        /// Asks for the first present records among these keys, once none of them is locked.
        case scan(KeyPart, KeyInterval)
    }

    package var id: UInt64
    package var request: Request
    package var interval: KeyInterval
    /// The limits of the reply. A single entry's changes may exceed them.
    package var limit: Int = 1
    package var sizeLimitBytes: Int = 0
    /// How long a replica may hold the poll while it has nothing to tell.
    package var wait: Nanoseconds = .zero

    package var parts: [KeyPart] {
        switch request {
        case .start(let part), .locate(let part, _), .scan(let part, _): [part]
        case .read(_, let pieces): pieces.map(\.part)
        case .cancel: []
        }
    }
}

/// Holds a poll in a call's attempt. The replica may advance its versions while it waits.
/// Loop-confined.
package final class PendingPoll {
    package var poll: ChangePoll

    package init(_ poll: ChangePoll) { self.poll = poll }
}

/// The answer to a `ChangePoll`.
package enum ChangeReply: Sendable {
    /// Says that the reply ends with present records.
    package struct Page: Hashable, Sendable {
        /// The key with which the next page begins; nil after the last page.
        package var next: [UInt8]?

        package init(next: [UInt8]?) { self.next = next }
    }

    package struct Changes: Sendable {
        /// The reply has all changes of the reader's keys up to this version.
        package var version: UInt64
        /// The mark at `version`. If it is set, so is that of `move`.
        package var mark: HistoryMark?
        /// Set if the group's next entry moves keys.
        package var move: KeyMoveRecord?
        package var page: Page?
        /// Whether a limit has ended the reply early.
        package var hasMore: Bool = false
        package var count: Int = 0
        /// The encoded `ChangeRecord`s.
        package var records: [UInt8] = []

        package init(version: UInt64) { self.version = version }

        /// Whether the reply tells more than that the reader's keys haven't changed.
        package var hasNews: Bool { count > 0 || hasMore || move != nil || page != nil }
    }

    /// This node doesn't have the changes that were asked for.
    case uncovered
    /// These keys begin in this group, after this version.
    case joined(KeyPart, ChangeSource, version: UInt64, HistoryMark?)
    /// Keys have arrived in this group, which had the keys `owned` from then on.
    case located(KeyMoveRecord, ChangeSource, owned: KeyPart)
    case changes(Changes)
}

// MARK: Bytes

extension ChangeSource: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.writeString(name.string)
        writer.write(id.rawValue)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let name = GroupName(try reader.readString(limit: GroupName.lengthLimit)) else {
            throw ByteReader.Malformed()
        }
        self.init(name, GroupID(try reader.read(UInt64.self)))
    }
}

extension KeyMoveRecord: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(position)
        part.encode(into: &writer)
        switch kind {
        case .left: writer.write(UInt8(0))
        case .split(let child):
            writer.write(UInt8(1))
            child.encode(into: &writer)
        case .arrived(let version):
            writer.write(UInt8(2))
            writer.write(version)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (position, part) = (try reader.read(), try KeyPart(from: &reader))
        switch try reader.read(UInt8.self) {
        case 0: kind = .left
        case 1: kind = .split(try ChangeSource(from: &reader))
        case 2: kind = .arrived(from: try reader.read())
        default: throw ByteReader.Malformed()
        }
    }
}

extension ChangePoll: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id)
        interval.encode(into: &writer)
        writer.write(UInt32(clamping: limit))
        writer.write(UInt32(clamping: sizeLimitBytes))
        writer.write(UInt32(clamping: wait.rawValue / 1_000_000))
        switch request {
        case .cancel: writer.write(UInt8(0))
        case .start(let part):
            writer.write(UInt8(1))
            part.encode(into: &writer)
        case .locate(let part, let version):
            writer.write(UInt8(2))
            part.encode(into: &writer)
            writer.write(version)
        case .scan(let part, let keys):
            writer.write(UInt8(4))
            part.encode(into: &writer)
            keys.encode(into: &writer)
        case .read(let source, let pieces):
            let usesMarks: Bool = pieces.contains(where: \.usesMarks)
            writer.write(UInt8(usesMarks ? 5 : 3))
            source.encode(into: &writer)
            for piece in pieces {
                piece.part.encode(into: &writer)
                writer.write(piece.version)
                writer.writeOptionalBlob(piece.loadedBefore)
                if usesMarks { piece.mark.encode(into: &writer) }
            }
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (id, interval) = (try reader.read(), try KeyInterval(from: &reader))
        limit = max(1, Int(try reader.read(UInt32.self)))
        sizeLimitBytes = Int(try reader.read(UInt32.self))
        wait = .milliseconds(UInt64(try reader.read(UInt32.self)))
        let kind: UInt8 = try reader.read()
        switch kind {
        case 0: request = .cancel
        case 1: request = .start(try KeyPart(from: &reader))
        case 2: request = .locate(try KeyPart(from: &reader), version: try reader.read())
        case 3, 5:
            let source: ChangeSource = try ChangeSource(from: &reader)
            var pieces: [CursorPiece] = []
            repeat {
                pieces.append(
                    CursorPiece(
                        part: try KeyPart(from: &reader), location: .group(source),
                        version: try reader.read(), loadedBefore: try reader.readOptionalBlob(),
                        mark: kind == 5 ? try HistoryMark?(from: &reader) : nil))
            } while reader.remaining > 0
            request = .read(source, pieces)
        case 4: request = .scan(try KeyPart(from: &reader), try KeyInterval(from: &reader))
        default: throw ByteReader.Malformed()
        }
    }
}

/// A reader that knows no marks ignores those at the end of a reply without records. Marks before
/// records need a kind of their own.
extension ChangeReply: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .uncovered: writer.write(UInt8(0))
        case .joined(let part, let source, let version, let mark):
            writer.write(UInt8(1))
            part.encode(into: &writer)
            source.encode(into: &writer)
            writer.write(version)
            mark?.encode(into: &writer)
        case .located(let move, let source, let owned):
            writer.write(UInt8(3))
            move.encode(into: &writer)
            source.encode(into: &writer)
            owned.encode(into: &writer)
            move.mark?.encode(into: &writer)
        case .changes(let changes):
            writer.write(UInt8(changes.mark != nil && changes.count > 0 ? 4 : 2))
            writer.write(changes.version)
            changes.move.encode(into: &writer)
            writer.write(UInt8(changes.page == nil ? 0 : 1))
            if let page = changes.page { writer.writeOptionalBlob(page.next) }
            writer.write(UInt8(changes.hasMore ? 1 : 0))
            writer.write(UInt32(changes.count))
            changes.mark?.encode(into: &writer)
            changes.move?.mark?.encode(into: &writer)
            changes.records.withUnsafeBytes { writer.write(raw: $0) }
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let kind: UInt8 = try reader.read()
        switch kind {
        case 0: self = .uncovered
        case 1:
            self = .joined(
                try KeyPart(from: &reader), try ChangeSource(from: &reader),
                version: try reader.read(),
                reader.remaining > 0 ? try HistoryMark(from: &reader) : nil)
        case 2, 4:
            var changes: Changes = Changes(version: try reader.read())
            changes.move = try KeyMoveRecord?(from: &reader)
            if try reader.readFlag() { changes.page = Page(next: try reader.readOptionalBlob()) }
            changes.hasMore = try reader.readFlag()
            changes.count = Int(try reader.read(UInt32.self))
            if kind == 4 || changes.count == 0 && reader.remaining > 0 {
                changes.mark = try HistoryMark(from: &reader)
                if changes.move != nil { changes.move?.mark = try HistoryMark(from: &reader) }
            }
            changes.records = [UInt8](try reader.read(count: reader.remaining))
            self = .changes(changes)
        case 3:
            var move = try KeyMoveRecord(from: &reader)
            let source = try ChangeSource(from: &reader)
            let owned = try KeyPart(from: &reader)
            if reader.remaining > 0 { move.mark = try HistoryMark(from: &reader) }
            self = .located(move, source, owned: owned)
        default: throw ByteReader.Malformed()
        }
    }
}
