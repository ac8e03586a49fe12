import Foundation
import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore

@testable import KraftSQLite

/// Items by owner, with a trigger that counts each owner's insertions.
struct Shelves: SQLiteModel {
    static let schema = """
        CREATE TABLE owners (name TEXT PRIMARY KEY, insertions INTEGER NOT NULL) WITHOUT ROWID;
        CREATE TABLE items (
            slot INTEGER CHECK (slot >= 0), content BLOB, size INTEGER AS (length(content)),
            owner TEXT REFERENCES owners ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
            PRIMARY KEY (owner, slot)) WITHOUT ROWID;
        CREATE INDEX by_size ON items (size);
        CREATE TRIGGER counting AFTER INSERT ON items BEGIN
            INSERT INTO owners VALUES (new.owner, 1)
            ON CONFLICT DO UPDATE SET insertions = insertions + 1;
        END;
        """
    static let keyColumns = ["owners": "name", "items": "owner"]

    enum Command: Codable, BinaryCodable {
        /// Inserts all or none.
        case put(String, slots: [Int], content: [UInt8])
        case drop(String)
    }
    struct Shelf: Equatable {
        var insertions = 0
        var items: [Int: [UInt8]] = [:]
    }

    static func key(of command: Command) -> String {
        switch command {
        case .put(let owner, _, _), .drop(let owner): owner
        }
    }
    static func key(of query: Void) -> String? { nil }

    func apply(_ command: Command, at context: ApplyContext, in db: Database) throws -> Int {
        switch command {
        case .put(let owner, let slots, let content):
            for slot in slots {
                try db.execute(
                    "INSERT INTO items (owner, slot, content) VALUES (?, ?, ?)", owner, slot,
                    content)
            }
            return slots.count
        case .drop(let owner): return try db.execute("DELETE FROM owners WHERE name = ?", owner)
        }
    }

    func answer(_ query: Void, in db: Database) throws -> [String: Shelf] {
        var shelves: [String: Shelf] = [:]
        for (name, count) in try db.rows("SELECT * FROM owners", as: (String, Int).self) {
            shelves[name] = Shelf(insertions: count)
        }
        try db.forEachRow("SELECT owner, slot, content FROM items", as: (String, Int, [UInt8]).self)
        {
            owner, slot, content in shelves[owner, default: Shelf()].items[slot] = content
        }
        return shelves
    }
}

extension Shelves.Command {
    static func random(using dice: inout some RandomNumberGenerator) -> Self {
        let owner = ["", "é", "a\0b"].randomElement(using: &dice)! + "\(dice.next() % 12)"
        if dice.next() % 8 == 0 { return .drop(owner) }
        return .put(
            owner, slots: (0...dice.next() % 3).map { _ in .random(in: -1...20, using: &dice) },
            content: Array(repeating: 7, count: [0, 9, 5_000].randomElement(using: &dice)!))
    }

    /// The same without SQL. Nil if it is refused.
    func apply(to shelves: inout [String: Shelves.Shelf]) -> Int? {
        switch self {
        case .drop(let owner): return shelves.removeValue(forKey: owner) == nil ? 0 : 1
        case .put(let owner, let slots, let content):
            var shelf = shelves[owner] ?? Shelves.Shelf()
            for slot in slots {
                guard slot >= 0, shelf.items.updateValue(content, forKey: slot) == nil else {
                    return nil
                }
                shelf.insertions += 1
            }
            shelves[owner] = shelf
            return slots.count
        }
    }
}

/// Runs any statements. Its reply is the first value of the last one.
struct Console: SQLiteModel {
    static let schema = """
        CREATE TABLE t (k BLOB PRIMARY KEY, v) WITHOUT ROWID; -- no ROLLBACK here
        CREATE TABLE stamped (k TEXT PRIMARY KEY, at DEFAULT CURRENT_TIMESTAMP) WITHOUT ROWID;
        CREATE TABLE child (k BLOB PRIMARY KEY REFERENCES t DEFERRABLE INITIALLY DEFERRED) WITHOUT ROWID;
        """
    static let keyColumns = ["t": "k", "stamped": "k", "child": "k"]
    static let partitionKey = PartitionKey.wholeKeyspace
    var ignoresErrors = false
    var repliesWithErrors = false

    static func key(of statements: [String]) -> String { "" }

    func apply(_ statements: [String], at context: ApplyContext, in db: Database) throws -> String {
        var reply = ""
        for sql in statements {
            do { reply = try answer(sql, in: db) } catch  where ignoresErrors {}
        }
        return reply
    }

    func reply(to statements: [String], refusedWith error: any Error) -> String? {
        repliesWithErrors ? "\(error)" : nil
    }

    func answer(_ sql: String, in db: Database) throws -> String {
        try db.row(sql, as: DatabaseValue.self).map { "\($0)" } ?? ""
    }
}

/// A temporary folder, removed with this object.
final class Scratch {
    private let root = NSTemporaryDirectory() + "kraft-sqlite-\(UUID().uuidString)"

    deinit { try? FileManager.default.removeItem(atPath: root) }

    func folder(_ name: String = "a") throws -> String {
        try FileManager.default.createDirectory(
            atPath: "\(root)/\(name)", withIntermediateDirectories: true)
        return "\(root)/\(name)"
    }

    func parts(in name: String = "a") throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: folder(name)).count {
            $0.hasPrefix("part-")
        }
    }

    func open<Model: SQLiteModel>(_ model: Model, _ name: String = "a") throws -> SQLiteMachine<
        Model
    > {
        // So small that uncommitted pages reach the file.
        let machine = SQLiteMachine(model, cacheSizeBytes: 0)
        _ = try machine.open(in: folder(name))
        return machine
    }
}

func checkpoint(_ index: Int) -> DiskCheckpoint {
    DiskCheckpoint(index: LogIndex(UInt64(index)), bytes: Array(repeating: 3, count: index % 5))
}

extension SQLiteSnapshot {
    func pieces() throws -> [[UInt8]] {
        var (pieces, writer) = ([[UInt8]](), ByteWriter())
        while writePiece(into: &writer) {
            pieces.append(writer.bytes)
            writer.removeAll()
        }
        if let failure { throw failure }
        return pieces
    }
}

extension SQLiteMachine {
    func restore(_ pieces: [[UInt8]]) throws {
        var writer = ByteWriter()
        for piece in pieces { writer.writeBlob(piece) }
        try writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var pieces = SnapshotPieces { reader.remaining == 0 ? nil : try reader.readBlob() }
            try restore(from: &pieces)
        }
    }

    /// Applies one batch, as Kraft does.
    func replies(to commands: [Command]) -> ReplyBuffer {
        var writer = ByteWriter()
        let ranges = commands.map { command in
            let start = writer.count
            command.encode(into: &writer)
            return start..<writer.count
        }
        var replies = ReplyBuffer()
        writer.bytes.withUnsafeBytes { bytes in
            ranges.map {
                CommittedBatch.Entry(
                    context: ApplyContext(index: LogIndex(1)), bytes: .init(rebasing: bytes[$0]))
            }.withUnsafeBufferPointer { apply(CommittedBatch($0), replies: &replies) }
        }
        return replies
    }
}

struct SeededGenerator: RandomNumberGenerator {
    var source: SeededRandom
    mutating func next() -> UInt64 { source.next() }
}
