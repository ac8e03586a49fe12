/// Encodes or decodes the pieces of one cursor, in about ten bytes each.
///
/// A piece begins with a byte of `Fields`. Numbers have seven bits in each byte. A name, a border or a
/// key leaves out the bytes with which the previous one began too.
struct CompactPieces {
    private struct Fields: OptionSet {
        let rawValue: UInt8

        static let group = Fields(rawValue: 1)
        static let inTransit = Fields(rawValue: 2)
        static let mark = Fields(rawValue: 4)
        static let loadedBefore = Fields(rawValue: 8)
        /// The borders follow. Without this or `end`, the part is the group's first one.
        static let borders = Fields(rawValue: 16)
        /// The part is one interval that begins at the previous border, so only its end follows.
        static let end = Fields(rawValue: 32)
    }

    private let placement: KeyPart.Placement
    private let firstPart: (ChangeSource) -> KeyPart?
    private var names = PrefixCoder()
    private var borders = PrefixCoder()
    private var keys = PrefixCoder()

    init(_ placement: KeyPart.Placement, firstPart: @escaping (ChangeSource) -> KeyPart?) {
        (self.placement, self.firstPart) = (placement, firstPart)
    }

    mutating func write(_ piece: CursorPiece, to writer: inout ByteWriter) {
        let own: [[UInt8]] = piece.part.borders
        var fields: Fields = piece.location == .inTransit ? .inTransit : []
        if piece.source != nil { fields.insert(.group) }
        if piece.mark != nil { fields.insert(.mark) }
        if piece.loadedBefore != nil { fields.insert(.loadedBefore) }
        if piece.part != piece.source.flatMap(firstPart) {
            fields.insert(own.count == 2 && own[0] == borders.previous ? .end : .borders)
        }
        writer.write(fields.rawValue)
        if let source = piece.source {
            names.write(Array(source.name.string.utf8), to: &writer)
            writer.write(source.shortID)
        }
        if fields.contains(.end) { borders.write(own[1], to: &writer) }
        if fields.contains(.borders) {
            writer.writeVarint(UInt64(own.count))
            for border in own { borders.write(border, to: &writer) }
        }
        writer.writeVarint(piece.version)
        piece.mark?.encode(into: &writer)
        if let key = piece.loadedBefore { keys.write(key, to: &writer) }
    }

    mutating func read(from reader: inout ByteReader) throws(ByteReader.Malformed) -> CursorPiece {
        let fields = Fields(rawValue: try reader.read())
        var location: CursorPiece.Location = fields.contains(.inTransit) ? .inTransit : .unstarted
        var part: KeyPart?
        if fields.contains(.group) {
            let text = String(decoding: try names.read(from: &reader), as: UTF8.self)
            guard let name = GroupName(text) else { throw ByteReader.Malformed() }
            let source = ChangeSource(name, GroupID(UInt64(try reader.read(UInt16.self))))
            (location, part) = (.group(source), firstPart(source))
        }
        if !fields.isDisjoint(with: [.borders, .end]) {
            var own: [[UInt8]] = fields.contains(.end) ? [borders.previous] : []
            let count: UInt64 = fields.contains(.end) ? 1 : try reader.readVarint()
            for _ in 0..<count { own.append(try borders.read(from: &reader)) }
            part = KeyPart(placement, borders: own)
        }
        guard let part else { throw ByteReader.Malformed() }
        var piece = CursorPiece(part: part, location: location, version: try reader.readVarint())
        if fields.contains(.mark) { piece.mark = try HistoryMark(from: &reader) }
        if fields.contains(.loadedBefore) { piece.loadedBefore = try keys.read(from: &reader) }
        return piece
    }
}

/// Codes each of a series of byte strings as the length of the prefix that it shares with the previous
/// one, and the rest. Both lengths are in one byte if they are below 15, and else follow the byte 255.
private struct PrefixCoder {
    /// It bounds how much memory a short cursor can decode to.
    private static let sharedLimit: Int = 128

    private(set) var previous: [UInt8] = []

    mutating func write(_ bytes: [UInt8], to writer: inout ByteWriter) {
        let shared: Int = zip(previous.prefix(PrefixCoder.sharedLimit), bytes).prefix { $0 == $1 }
            .count
        let rest: [UInt8] = Array(bytes[shared...])
        if max(shared, rest.count) < 15 {
            writer.write(UInt8(shared << 4 | rest.count))
        } else {
            writer.write(UInt8.max)
            writer.writeVarint(UInt64(shared))
            writer.writeVarint(UInt64(rest.count))
        }
        rest.withUnsafeBytes { writer.write(raw: $0) }
        previous = bytes
    }

    mutating func read(from reader: inout ByteReader) throws(ByteReader.Malformed) -> [UInt8] {
        let lengths: UInt8 = try reader.read()
        let shared: UInt64 = lengths == .max ? try reader.readVarint() : UInt64(lengths >> 4)
        let rest: UInt64 = lengths == .max ? try reader.readVarint() : UInt64(lengths & 15)
        guard shared <= min(previous.count, PrefixCoder.sharedLimit), rest <= reader.remaining
        else { throw ByteReader.Malformed() }
        previous = Array(previous[..<Int(shared)]) + [UInt8](try reader.read(count: Int(rest)))
        return previous
    }
}

extension ByteWriter {
    fileprivate mutating func writeVarint(_ number: UInt64) {
        var rest: UInt64 = number
        while rest >= 128 {
            write(UInt8(truncatingIfNeeded: rest) | 128)
            rest >>= 7
        }
        write(UInt8(rest))
    }
}

extension ByteReader {
    fileprivate mutating func readVarint() throws(Malformed) -> UInt64 {
        var number: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            let byte: UInt8 = try read()
            number |= UInt64(byte & 127) << shift
            if byte < 128 { return number }
        }
        throw Malformed()
    }
}
