import KraftControl

/// A type of record that a seed may draw. It may keep only a part of the content.
protocol DrawnRecord: BinaryCodable {
    init(content: RecordContent)
    var content: RecordContent { get }
    /// The object that `apply` changes in place, if there is one.
    var object: Drawn.Object? { get }
    static var migrations: [Migration] { get }
}

extension DrawnRecord {
    var object: Drawn.Object? { nil }
    static var migrations: [Migration] { [] }
}

extension UInt8: DrawnRecord {
    init(content: RecordContent) { self.init(truncatingIfNeeded: content.number) }
    var content: RecordContent { RecordContent(number: Int(self)) }
}

extension [RecordContent.Guest]: DrawnRecord {
    init(content: RecordContent) { self = content.guests }
    var content: RecordContent { RecordContent(guests: self) }
}

/// A record that keeps the content in fields. Its versions differ in their stored properties.
protocol FieldRecord: DrawnRecord {
    associatedtype Tags: Labels
    associatedtype Nested: AddedField
    init()
    var number: Int { get set }
    var guests: [RecordContent.Guest] { get set }
    var note: String? { get set }
    var labels: Tags? { get set }
    var detail: Drawn.Detail<Nested>? { get set }
}

extension FieldRecord {
    init(content: RecordContent) {
        self.init()
        (number, guests, note) = (content.number, content.guests, content.note)
        if !content.tags.isEmpty || !content.scores.isEmpty {
            labels = Tags(tags: content.tags, scores: content.scores)
        }
        detail = content.figure.map { Drawn.Detail(figure: $0) }
    }

    var content: RecordContent {
        RecordContent(
            number: number, guests: guests, note: note, tags: labels?.tags ?? [],
            scores: labels?.scores ?? [:], figure: detail?.figure)
    }
}

/// A field that only the next version of a type has.
protocol AddedField: Codable, Sendable {
    /// Nil in the earlier version.
    static var fallback: Self? { get }
}

extension Never: AddedField { static var fallback: Never? { nil } }
extension Bool: AddedField { static var fallback: Bool? { false } }

/// The types of records, and their next versions.
enum Drawn {
    typealias Guests = [RecordContent.Guest]

    /// A nested type that few records have.
    struct Detail<Added: AddedField>: Codable {
        var figure: RecordContent.Figure
        var isHidden: Added? = Added.fallback
    }

    struct Plain<Tags: Labels, Nested: AddedField>: Codable, FieldRecord {
        var number: Int = 0, guests: Guests = [], note: String?, labels: Tags?
        var detail: Detail<Nested>?
    }

    struct Reordered<Tags: Labels>: Codable, FieldRecord {
        var detail: Detail<Never>?
        var labels: Tags?, note: String?, guests: Guests = [], number: Int = 0
    }

    struct WithOptional<Tags: Labels>: Codable, FieldRecord {
        var number: Int = 0, guests: Guests = [], note: String?, labels: Tags?
        var detail: Detail<Never>?, owner: String?
    }

    struct WithDefault<Tags: Labels>: Codable, FieldRecord {
        var number: Int = 0, guests: Guests = [], note: String?, labels: Tags?
        var detail: Detail<Never>?, isVerified: Bool = false
    }

    struct WithoutNote<Tags: Labels>: Codable, FieldRecord {
        static var migrations: [Migration] { [conversion(from: Plain<Tags, Never>.self)] }
        var number: Int = 0, guests: Guests = [], labels: Tags?
        var detail: Detail<Never>?
        var note: String? {
            get { nil }
            set {}
        }
    }

    struct Converted<Old: DrawnRecord>: Codable, DrawnRecord {
        static var migrations: [Migration] { [conversion(from: Old.self)] }
        var content: RecordContent
    }

    /// Has the bytes of `Base`, but its decoder rejects negative numbers.
    struct Strict<Base: DrawnRecord>: DrawnRecord {
        var base: Base
        var content: RecordContent { base.content }

        init(content: RecordContent) { base = Base(content: content) }
        func encode(into writer: inout ByteWriter) { base.encode(into: &writer) }

        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            base = try Base(from: &reader)
            if content.number < 0 { throw ByteReader.Malformed() }
        }
    }

    /// Begins with a version number. Version 2 has a byte of flags, and reads version 1.
    struct HandWritten<Tags: Labels, Added: AddedField>: FieldRecord {
        var number: Int = 0, guests: Guests = [], note: String?, labels: Tags?
        var detail: Detail<Never>?
    }

    /// `@unchecked Sendable`: a simulation has one thread.
    final class Object: Codable, DrawnRecord, @unchecked Sendable {
        var content: RecordContent
        var object: Object? { self }

        init(content: RecordContent) { self.content = content }
    }

    struct ObjectHolder: Codable, DrawnRecord {
        let held: Object
        var content: RecordContent { held.content }
        var object: Object? { held }

        init(content: RecordContent) { held = Object(content: content) }
    }
}

extension DrawnRecord {
    fileprivate static func conversion<Old: DrawnRecord>(from _: Old.Type) -> Migration {
        Migration(
            "next", convert: { (old: Old) in Self(content: old.content) },
            revert: { Old(content: $0.content) })
    }
}

extension Drawn.Detail {
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        figure = try fields.decode(RecordContent.Figure.self, forKey: .figure)
        isHidden = try fields.decodeIfPresent(Added.self, forKey: .isHidden) ?? Added.fallback
    }
}

extension Drawn.WithDefault {
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        number = try fields.decode(Int.self, forKey: .number)
        guests = try fields.decode(Drawn.Guests.self, forKey: .guests)
        note = try fields.decodeIfPresent(String.self, forKey: .note)
        labels = try fields.decodeIfPresent(Tags.self, forKey: .labels)
        detail = try fields.decodeIfPresent(Drawn.Detail<Never>.self, forKey: .detail)
        isVerified = try fields.decodeIfPresent(Bool.self, forKey: .isVerified) ?? false
    }
}

extension Drawn.HandWritten {
    private static var version: UInt8 { Added.fallback == nil ? 1 : 2 }

    func encode(into writer: inout ByteWriter) {
        writer.write(Self.version)
        if Self.version == 2 { writer.write(UInt8(0)) }
        number.encode(into: &writer)
        guests.encode(into: &writer)
        note.encode(into: &writer)
        labels.encode(into: &writer)
        (detail?.figure).encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let version = try reader.read(UInt8.self)
        guard (1...Self.version).contains(version) else { throw ByteReader.Malformed() }
        if version == 2 { _ = try reader.read(UInt8.self) }
        number = try Int(from: &reader)
        guests = try Drawn.Guests(from: &reader)
        note = try String?(from: &reader)
        labels = try Tags?(from: &reader)
        detail = try RecordContent.Figure?(from: &reader).map { Drawn.Detail(figure: $0) }
    }
}
