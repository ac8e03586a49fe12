import Foundation
import RaftCore
import Testing

@testable import KraftMachines

/// Stands for the hash seed of a process.
private protocol Process: Sendable { static var isAscending: Bool { get } }
private enum First: Process { static let isAscending = true }
private enum Second: Process { static let isAscending = false }

private protocol Bag: BinaryCodable { init(_ all: [String]) }

extension Process {
    fileprivate static func order(_ all: some Collection<String>) -> [String] {
        all.sorted { isAscending ? $0 < $1 : $0 > $1 }
    }
}

private struct Listed<P: Process>: Codable, Bag {
    var all: Set<String>
    init(_ all: [String]) { self.all = Set(all) }
    init(from decoder: any Decoder) throws { self.init(try [String](from: decoder)) }
    func encode(to encoder: any Encoder) throws { try P.order(all).encode(to: encoder) }
}

/// Reflection shows only an array.
private struct Hidden<P: Process>: Codable, Bag {
    var all: [String]
    init(_ all: [String]) { self.all = all.sorted() }
    init(from decoder: any Decoder) throws { self.init(try [String](from: decoder)) }
    func encode(to encoder: any Encoder) throws { try P.order(all).encode(to: encoder) }
}

private struct Joined<P: Process>: Bag {
    var all: Set<String>
    /// It isn't stored.
    let instance = UUID()
    init(_ all: [String]) { self.all = Set(all) }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(try String(from: &reader).split(separator: ",").map(String.init))
    }
    func encode(into writer: inout ByteWriter) {
        P.order(all).joined(separator: ",").encode(into: &writer)
    }
}

private struct Guest: Codable, BinaryCodable { var name: String }
private struct Line<Guest: Codable & Sendable>: Codable, BinaryCodable {
    var guests: [Guest] = []
    var price = Decimal(12.5), day = Date(timeIntervalSince1970: 1), seats = ["a": 1, "b": 2]
    var tags: Set<Int> = [1, 2], photo = Data([1, 2]), kind = Kind.open
    enum Kind: String, Codable { case open, closed }
}

private struct Flagged: Codable { var name: String, isMember = false }
extension Flagged {
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        name = try fields.decode(String.self, forKey: .name)
        isMember = try fields.decodeIfPresent(Bool.self, forKey: .isMember) ?? false
    }
}

private struct Table<Value: BinaryCodable>: RecordStateMachine {
    var records = Records<Value>()

    /// One odd record among many. No note samples it unless it was written last.
    init(_ odd: Value, among usual: Value, isLast: Bool) {
        for key in 100..<170 { records["\(key)"] = usual }
        records["odd"] = odd
        if isLast { records.storage.recentKeys = ["odd".keyBytes] }
    }

    static func key(of command: Int) -> String { "\(command)" }
    func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
    func answer(_ key: String) -> Value? { records[key] }
}

private struct Streamed: StateMachine, StateSnapshot {
    var pieces = 5
    func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
    func answer(_ query: Void) -> Int { pieces }
    func digest() -> UInt64 { 1 }
    func snapshot() -> Streamed { self }
    func restore(from pieces: inout SnapshotPieces) {}
    mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        pieces -= 1
        if pieces >= 0 { writer.write(raw: [UInt8](repeating: 0, count: 1 << 20)) }
        return pieces >= 0
    }
}

@Suite struct ValueComparisonTests {
    private func replay(_ old: some StateMachine, _ new: some StateMachine, format: Int = 7) throws
        -> StateVerdict
    {
        var note = try #require(old.fingerprint(comparableTo: nil))
        #expect(note.evidence.count <= ReplayFingerprint.evidenceLimitBytes)
        if format < 7 { note = try note.inFormat6() }
        return new.fingerprint(comparableTo: note).map { $0.hash == note.hash ? .same : .different }
            ?? .unproven
    }

    private func replicas(_ old: some StateMachine, _ new: some StateMachine) throws -> StateVerdict
    {
        let sent = try #require(old.outline(round: 1)).storedBytes
        let one = try #require(StateOutline.restored(from: sent) as? StateOutline)
        let other = try #require(new.outline(round: 1))
        #expect(one.verdict(against: other) == other.verdict(against: one))
        return one.verdict(against: other)
    }

    private func names(_ length: Int) -> [String] {
        ["ada", "bob", "cy"].map { String(repeating: $0, count: length) }
    }

    @Test(arguments: [1, 400], [false, true])
    func `hash order raises no alarm, and hides no other value`(length: Int, isLast: Bool) throws {
        func check<Old: Bag, New: Bag>(_: Old.Type, _: New.Type) throws {
            let old = Table(Old(names(length)), among: Old(["a"]), isLast: isLast)
            let same = Table(New(names(length)), among: New(["a"]), isLast: isLast)
            let wrong = Table(
                New(names(length).map { $0.uppercased() }), among: New(["a"]), isLast: isLast)
            #expect(try replay(old, same) == .unproven, "\(Old.self)")
            #expect(try replay(old, same, format: 6) == .unproven, "\(Old.self)")
            #expect(try replicas(old, same) != .different && replicas(old, wrong) == .different)
            let isProvable = isLast && (length == 1 || Old.self is any Codable.Type)
            #expect(try replay(old, wrong) == (isProvable ? .different : .unproven), "\(Old.self)")
        }
        try check(Listed<First>.self, Listed<Second>.self)
        try check(Hidden<First>.self, Hidden<Second>.self)
        try check(Joined<First>.self, Joined<Second>.self)
    }

    @Test(arguments: [1, 400], [false, true])
    func `a default in a rare type raises no alarm`(length: Int, isLast: Bool) throws {
        let old = Table(Line(guests: names(length).map(Guest.init)), among: Line(), isLast: isLast)
        func new(_ names: [String]) -> Table<Line<Flagged>> {
            Table(Line(guests: names.map { Flagged(name: $0) }), among: Line(), isLast: isLast)
        }
        #expect(try replay(old, new(names(length))) == .unproven)
        #expect(try replay(old, new(names(length)), format: 6) == .unproven)
        #expect(try replicas(old, new(names(length))) == .unproven)
        #expect(try replicas(old, new(names(length).reversed())) == .different)
        if isLast, length == 1 { #expect(try replay(old, new(["eve"])) == .different) }
    }

    @Test(arguments: [1, 400], [false, true])
    func `one other value or order is found in any record`(length: Int, isLast: Bool) throws {
        func table(_ edit: (inout Line<Guest>) -> Void) -> Table<Line<Guest>> {
            var line = Line(guests: names(length).map(Guest.init))
            edit(&line)
            return Table(line, among: Line(guests: [Guest(name: "eve")]), isLast: isLast)
        }
        let old = table { _ in }
        let edits: [(inout Line<Guest>) -> Void] = [
            { $0.guests.swapAt(0, 2) }, { $0.guests.removeLast() }, { $0.price += 1 },
            { $0.day += 1 }, { $0.seats = ["a": 2, "b": 1] }, { $0.tags = [1, 3] },
            { $0.photo[0] = 7 }, { $0.kind = .closed },
        ]
        #expect(try replay(old, old) == .same && replicas(old, old) == .same)
        for (number, edit) in edits.enumerated() {
            #expect(try replay(old, table(edit)) == .different, "edit \(number)")
            #expect(try replicas(old, table(edit)) == .different, "edit \(number)")
        }
    }

    @Test func `an added optional differs once it is filled`() throws {
        struct Noted: Codable, BinaryCodable { var note: String?, name = "a" }
        let old = Table(Guest(name: "a"), among: Guest(name: "a"), isLast: false)
        let filled = Table(Noted(note: "x"), among: Noted(), isLast: false)
        #expect(try replicas(old, Table(Noted(), among: Noted(), isLast: false)) != .different)
        let defaulted = Table(Noted(note: "x"), among: Noted(note: "x"), isLast: false)
        #expect(
            try replicas(old, defaulted) == .unproven && replicas(filled, defaulted) == .unproven)
        #expect(try replicas(old, filled) == .different && replay(old, filled) == .different)
    }

    @Test func `a default below an optional, and a renamed case, prove nothing`() throws {
        enum Plan: Int, Codable { case free, team }
        enum Renamed: Int, Codable { case basic, team }
        func table<Item>(_ item: Item) -> Table<Line<Item?>> {
            Table(Line(guests: [item]), among: Line(), isLast: false)
        }
        #expect(try replicas(table(Guest(name: "a")), table(Flagged(name: "a"))) == .unproven)
        #expect(try replicas(table(Plan.free), table(Renamed.basic)) == .unproven)
        #expect(
            try replicas(table([Plan.free: 1, .team: 2]), table([Plan.free: 2, .team: 1]))
                == .different)
    }

    @Test func `a snapshot that is too large is noted as unproven`() throws {
        #expect(try replay(Streamed(), Streamed()) == .unproven)
        #expect(Streamed().fingerprint(comparableTo: nil)?.contentHash == nil)
    }
}
