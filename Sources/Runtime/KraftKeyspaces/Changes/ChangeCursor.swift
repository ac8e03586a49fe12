/// A reader's position in a feed of changes. Store its text together with what you have made of the
/// changes, and pass it to `changes(…, after:)` to go on, on any node or client.
///
/// A cursor belongs to one keyspace and one selection of keys. In another cluster, or after its
/// changes were lost with a data folder, the feed begins with a reset.
public struct ChangeCursor: Sendable, Hashable, Codable, LosslessStringConvertible {
    enum Content: Sendable {
        case text(String)
        /// Encoded only if somebody asks for the text.
        case table(CursorTable, FeedScope)
    }

    let content: Content

    /// Begins with the changes from now on, without the present state.
    public static let now: ChangeCursor = ChangeCursor("now")

    /// Takes a cursor's stored text. A feed throws `badRequest` if the text isn't one of its cursors.
    public init(_ text: String) { content = .text(text) }

    init(_ table: CursorTable, _ scope: FeedScope) { content = .table(table, scope) }

    /// The text to store. It has only letters, digits, `-` and `_`.
    public var description: String {
        switch content {
        case .text(let text): text
        case .table(let table, let scope): scope.text(of: table)
        }
    }

    public static func == (a: ChangeCursor, b: ChangeCursor) -> Bool {
        a.description == b.description
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(description) }
    public init(from decoder: any Decoder) throws { self.init(try String(from: decoder)) }
    public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

/// The keys that a feed follows. It makes their first cursor, and converts their cursors to and from
/// text.
final class FeedScope: Sendable {
    /// The first byte of a cursor. The plain layout is for cursors that have no marks yet.
    private static let plainLayout: UInt8 = 1
    private static let compactLayout: UInt8 = 2

    let table: KeyspaceTable
    let interval: KeyInterval
    /// The positions at which the keys may be.
    private let part: KeyPart

    /// Throws `badRequest` if the interval has no key.
    init(_ table: KeyspaceTable, _ interval: KeyInterval) throws(KraftError) {
        guard let placement = table.first.placement else {
            throw KraftError(.notImplemented, "a feed needs a router whose groups own intervals")
        }
        guard !interval.isEmpty else { throw KraftError(.badRequest, "end: must be after start") }
        guard max(interval.start.count, (interval.end?.count ?? 0) - 1) <= KeyBytes.sizeLimitBytes
        else {
            throw KraftError(.badRequest, "a key has at most \(KeyBytes.sizeLimitBytes) bytes")
        }
        (self.table, self.interval) = (table, interval)
        let all: KeyPart = KeyPart(allOf: placement)
        if placement == .key {
            part = KeyPart(.key, from: interval.start, to: interval.end) ?? all
        } else if interval.isOneKey {
            let start: [UInt8] = interval.start.withUnsafeBytes(
                all.with(table.first.keyFunction).position(ofKey:))
            let number: UInt64 = start.reduce(0) { $0 << 8 | UInt64($1) }
            let end: [UInt8]? = number == .max ? nil : KeyPart.position(of: number + 1)
            part = KeyPart(placement, from: start, to: end) ?? all
        } else {
            part = all
        }
    }

    /// The cursor of a reader that has nothing yet.
    func firstCursor(readsState: Bool) -> CursorTable {
        CursorTable([CursorPiece(part: part, loadedBefore: readsState ? interval.start : nil)])
    }

    // MARK: Text

    func text(of cursor: CursorTable) -> String {
        var writer: ByteWriter = ByteWriter()
        if cursor.pieces.contains(where: \.usesMarks) {
            writeCompact(cursor, to: &writer)
        } else {
            writePlain(cursor, to: &writer)
        }
        writer.write(checksum(writer.bytes))
        return Base64URL.encode(writer.bytes)
    }

    /// A cursor of these keys in no layout, so a feed begins with a reset after it.
    var resetText: String {
        var writer = ByteWriter()
        writer.write(UInt16(0))
        writer.write(checksum(writer.bytes))
        return Base64URL.encode(writer.bytes)
    }

    private func writeCompact(_ cursor: CursorTable, to writer: inout ByteWriter) {
        writer.write(FeedScope.compactLayout)
        var coder = CompactPieces(part.placement, firstPart: firstPart)
        let sorted: [CursorPiece] = cursor.pieces.sorted {
            $0.part.borders[0].lexicographicallyPrecedes($1.part.borders[0])
        }
        // The first piece stays first, because it has the next turn.
        for piece in CursorTable(sorted).rotated(to: cursor.pieces[0].part).pieces {
            coder.write(piece, to: &writer)
        }
    }

    private func writePlain(_ cursor: CursorTable, to writer: inout ByteWriter) {
        writer.write(FeedScope.plainLayout)
        for piece in cursor.pieces {
            var usual: KeyPart?
            switch piece.location {
            case .unstarted: writer.write(UInt8(0))
            case .inTransit: writer.write(UInt8(1))
            case .group(let source):
                writer.write(UInt8(2))
                source.encode(into: &writer)
                usual = firstPart(of: source)
            }
            // A ring's group has hundreds of borders, so the keys that it began with are left out.
            (piece.part == usual ? nil : piece.part).encode(into: &writer)
            writer.write(piece.version)
            writer.writeOptionalBlob(piece.loadedBefore)
        }
    }

    /// Nil if the cursor is of these keys, but from a keyspace that divided them in another way.
    func cursor(from text: String) throws(KraftError) -> CursorTable? {
        guard let bytes = Base64URL.decode(text), bytes.count > 9,
            case let body = Array(bytes.dropLast(8)),
            checksum(body) == bytes.suffix(8).reversed().reduce(0, { $0 << 8 | UInt64($1) })
        else {
            throw KraftError(.badRequest, "cursor: no feed of these keys has given this cursor out")
        }
        guard let pieces = body.withUnsafeBytes({ try? pieces(in: $0) }) else { return nil }
        var missing: KeyPart = part
        for piece in pieces {
            guard piece.part.placement == part.placement, !piece.part.isEmpty,
                piece.part.isSubset(of: missing)
            else { return nil }
            missing = missing.subtracting(piece.part)
        }
        return missing.isEmpty ? CursorTable(pieces) : nil
    }

    private func pieces(in bytes: UnsafeRawBufferPointer) throws -> [CursorPiece] {
        var reader: ByteReader = ByteReader(bytes)
        let layout: UInt8 = try reader.read()
        var pieces: [CursorPiece] = []
        if layout == FeedScope.compactLayout {
            var coder = CompactPieces(part.placement, firstPart: firstPart)
            while reader.remaining > 0 { pieces.append(try coder.read(from: &reader)) }
            return pieces
        }
        guard layout == FeedScope.plainLayout else { throw ByteReader.Malformed() }
        while reader.remaining > 0 {
            let kind: UInt8 = try reader.read()
            let source: ChangeSource? = kind == 2 ? try ChangeSource(from: &reader) : nil
            guard kind <= 2, let part = try KeyPart?(from: &reader) ?? source.flatMap(firstPart)
            else { throw ByteReader.Malformed() }
            pieces.append(
                CursorPiece(
                    part: part,
                    location: source.map { .group($0) } ?? (kind == 0 ? .unstarted : .inTransit),
                    version: try reader.read(), loadedBefore: try reader.readOptionalBlob()))
        }
        return pieces
    }

    private func firstPart(of source: ChangeSource) -> KeyPart? {
        table.firstPart(of: source.name)?.intersection(part)
    }

    /// It covers the keyspace's name and the interval too, so that it reveals a cursor of other keys.
    private func checksum(_ body: [UInt8]) -> UInt64 {
        var writer: ByteWriter = ByteWriter()
        writer.writeString(table.name)
        interval.encode(into: &writer)
        return (writer.bytes + body).withUnsafeBytes { KeyHashing.wholeKeys.hash($0) }
    }
}

/// Base64 with the alphabet for URLs and without padding (RFC 4648, section 5). This module links no
/// Foundation.
private enum Base64URL {
    private static let digits: [UInt8] = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
    private static let values: [UInt8?] = (0...255).map { byte in
        digits.firstIndex(of: byte).map { UInt8($0) }
    }

    static func encode(_ bytes: [UInt8]) -> String {
        let sixes: [UInt8] = regroup(bytes + [0], from: 8, to: 6)
        let text: [UInt8] = sixes.prefix((4 * bytes.count + 2) / 3).map { digits[Int($0)] }
        return String(decoding: text, as: UTF8.self)
    }

    static func decode(_ text: String) -> [UInt8]? {
        let sixes: [UInt8] = text.utf8.compactMap { values[Int($0)] }
        return sixes.count == text.utf8.count ? regroup(sixes, from: 6, to: 8) : nil
    }

    /// Cuts a string of bits into groups of another width, and drops an incomplete last group.
    private static func regroup(_ groups: [UInt8], from width: Int, to wanted: Int) -> [UInt8] {
        var (result, bits, count): ([UInt8], Int, Int) = ([], 0, 0)
        for group in groups {
            (bits, count) = (bits << width | Int(group), count + width)
            while count >= wanted {
                count -= wanted
                result.append(UInt8(bits >> count))
                bits &= 1 << count - 1
            }
        }
        return result
    }
}
