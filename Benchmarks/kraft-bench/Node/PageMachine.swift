import KraftMultiRaft

/// Stores a value under each key, as a cache does, with a checksum of the key's writes. It has the
/// key function of `Positions`, if that type has one.
struct PageMachine<Positions: SendableMetatype>: RecordStateMachine, Sendable {
    var records: Records<PageRecord> = Records()

    static func key(of put: PagePut) -> String { put.key }
    /// The empty query asks for the checksum of all keys.
    static func key(of query: String) -> String? { query.isEmpty ? nil : query }

    mutating func apply(_ put: PagePut, at context: ApplyContext) -> Bool {
        records[put.key, default: PageRecord()].store(put)
        return true
    }

    func answer(_ query: String) -> Checksum {
        guard query.isEmpty else { return records[query]?.writes ?? Checksum() }
        return records.reduce(into: Checksum()) { $0 += $1.value.writes }
    }
}

extension PageMachine: KeyPositioning where Positions: KeyPositioning {
    static var keyFunction: KeyFunction { Positions.keyFunction }
}

/// Places a key of `PageLoad` by the hash of the text before its colon.
enum HashedPositions: KeyPositioning {
    static let keyFunction: KeyFunction = .hashed("tenant") { $0.prefix { $0 != ":" } }
}

/// Places a key of `PageLoad` by its first digit.
enum OrderedPositions: KeyPositioning {
    static let keyFunction: KeyFunction = .ordered("digit") { UInt64($0.prefix(1)) ?? 0 }
}

/// The command of a `PageMachine`.
struct PagePut {
    var key: String
    var sequence: UInt64
    var value: [UInt8]
}

/// What a `PageMachine` stores under a key.
struct PageRecord {
    var writes: Checksum = Checksum()
    var value: [UInt8] = []

    mutating func store(_ put: PagePut) {
        writes.add(put.sequence)
        value = put.value
    }
}

// By hand, because the time that `Codable` takes would hide the differences that are measured.

extension PagePut: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.writeString(key)
        writer.write(sequence)
        writer.writeBlob(value)
    }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(
            key: try reader.readString(limit: .max), sequence: try reader.read(),
            value: Array(try reader.readBlob(limit: .max)))
    }
}

extension PageRecord: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writes.encode(into: &writer)
        writer.writeBlob(value)
    }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(
            writes: try Checksum(from: &reader), value: Array(try reader.readBlob(limit: .max)))
    }
}
