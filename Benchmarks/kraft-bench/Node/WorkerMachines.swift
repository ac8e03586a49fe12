import Foundation
import KraftMultiRaft
import KraftSQLite

/// A machine that waits in each command, as one does that calls a slow disk.
struct WaitingMachine: StateMachine, BinaryCodable {
    static let waitMilliseconds = 5
    static var appliesOffLoop: Bool { true }

    private var applied = Checksum()

    init() {}
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        applied = try Checksum(from: &reader)
    }
    func encode(into writer: inout ByteWriter) { applied.encode(into: &writer) }

    mutating func apply(_ sequence: UInt64, at context: ApplyContext) -> NoReply {
        usleep(UInt32(WaitingMachine.waitMilliseconds) * 1_000)
        applied.add(sequence)
        return NoReply()
    }

    func answer(_ query: Void) -> Checksum { applied }
}

/// One table of numbered rows.
struct BenchRows: SQLiteModel {
    static let schema =
        "CREATE TABLE rows (key TEXT PRIMARY KEY, sequence INTEGER, payload BLOB) WITHOUT ROWID"
    static let keyColumns = ["rows": "key"]
    static let insertion = "REPLACE INTO rows VALUES (?, ?, ?)"
    /// Four large rows fill a page.
    static let (smallSizeBytes, largeSizeBytes) = (64, 960)

    /// Rows with consecutive numbers. Their payloads travel through the log.
    struct Insert: BinaryCodable {
        var first: UInt64
        var payloads: [[UInt8]]

        init(first: UInt64, count: Int, sizeBytes: Int) {
            self.first = first
            payloads = Array(repeating: Array(repeating: 0x5A, count: sizeBytes), count: count)
        }

        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            (first, payloads) = (try reader.read(), [])
            while reader.remaining > 0 { payloads.append(Array(try reader.readBlob())) }
        }

        func encode(into writer: inout ByteWriter) {
            writer.write(first)
            for payload in payloads { writer.writeBlob(payload) }
        }
    }

    /// Keys of equal length, in the order of their numbers.
    static func key(_ sequence: UInt64) -> String { String(sequence | 1 << 59, radix: 16) }
    static func key(of insert: Insert) -> String { key(insert.first) }
    static func key(of limit: Int) -> String? { nil }

    func apply(_ insert: Insert, at context: ApplyContext, in db: Database) throws -> NoReply {
        for (sequence, payload) in zip(insert.first..., insert.payloads) {
            try db.execute(BenchRows.insertion, BenchRows.key(sequence), Int64(sequence), payload)
        }
        return NoReply()
    }

    /// The checksum of the first rows.
    func answer(_ limit: Int, in db: Database) throws -> Checksum {
        var checksum = Checksum()
        try db.forEachRow("SELECT sequence FROM rows LIMIT ?", limit, as: Int64.self) {
            checksum.add(UInt64($0))
        }
        return checksum
    }
}
