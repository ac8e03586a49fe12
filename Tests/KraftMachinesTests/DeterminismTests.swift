import Foundation
import KraftMachines
import KraftRouting
import RaftCore
import Testing

/// Encodes its dictionary in the order of the hash table.
private struct Tags: BinaryCodable {
    var counts: [String: Int] = [:]
    var first: String = ""

    init() {}

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        first = try String(from: &reader)
        for _ in 0..<(try Int(from: &reader)) {
            let name = try String(from: &reader)
            counts[name] = try Int(from: &reader)
        }
    }

    func encode(into writer: inout ByteWriter) {
        first.encode(into: &writer)
        counts.count.encode(into: &writer)
        for (name, count) in counts {
            name.encode(into: &writer)
            count.encode(into: &writer)
        }
    }
}

private struct Tagger: RecordStateMachine {
    enum Command: Codable, BinaryCodable {
        case fill, json, throwInHashOrder, listStored, listOwn, storeUUID, storeDate
    }
    struct Missing: Error { var names: Set<String> }

    private static let names = (0..<12).map { "tag \($0)" }
    var records = Records<Tags>()

    static func key(of command: Command) -> String { "tags" }
    mutating func apply(_ command: Command, at context: ApplyContext) throws -> [String] {
        var tags = records["tags"] ?? Tags()
        switch command {
        case .fill: for name in Self.names { tags.counts[name, default: 0] += 1 }
        case .json:
            tags.first = String(decoding: try JSONEncoder().encode(tags.counts), as: UTF8.self)
        case .throwInHashOrder: throw Missing(names: Set(Self.names))
        case .listStored: return Array(tags.counts.keys)
        case .listOwn: return Array(Set(Self.names))
        case .storeUUID: tags.first = UUID().uuidString
        case .storeDate:
            tags.first = "\(Date().timeIntervalSinceReferenceDate)"
            // Some clocks are coarse.
            Thread.sleep(forTimeInterval: 0.002)
        }
        records["tags"] = tags
        return []
    }
    func answer(_ key: String) -> Int { records[key]?.counts.count ?? 0 }
}

/// Each record expires three times, and keeps an id of each expiry.
private struct Reminders: ExpiringStateMachine {
    static let partitionKey = PartitionKey.wholeKey
    var records = Records<[String]>()

    static func key(of key: String) -> String { key }
    static func deadline(of ids: [String]) -> GroupTime? {
        ids.count < 3 ? GroupTime(milliseconds: UInt64(1 + ids.count)) : nil
    }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key] = []
        return true
    }
    mutating func expire(_ key: String, at context: ApplyContext) {
        records[key]?.append(context.makeID())
    }
    func answer(_ key: String) -> [String] { records[key] ?? [] }
}

/// A class conforms only if it has an `absorb` of its own.
private final class SharedCounter: RecordStateMachine, @unchecked Sendable {
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    func apply(_ key: String, at context: ApplyContext) -> Int {
        records[key, default: 0] += 1
        return records[key, default: 0]
    }
    func answer(_ key: String) -> Int? { records[key] }
    func absorb(_ part: SharedCounter) { records.absorb(part.records) }
}

private struct Dice: RecordStateMachine {
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        context.random(in: 0...Int.max)
    }
    func answer(_ key: String) -> Int? { nil }
}

@Suite struct DeterminismTests {
    @Test func `a machine that is a class gets no trial, which would change it`() throws {
        var counter = SharedCounter()
        #expect(try (0..<2).map { _ in try counter.applyInPartition("a") } == [1, 2])
    }

    @Test func `a unit test draws other numbers for each command, and the same in each run`() throws
    {
        func roll() throws -> [Int] {
            var dice = Dice()
            return try (0..<5).map { _ in try dice.applyInPartition("a") }
        }
        let numbers = try roll()
        #expect(try Set(numbers).count == 5 && roll() == numbers)
    }

    @Test func `a trial lets all pass that differs only in the order of an encoding`() throws {
        var tagger = Tagger()
        for _ in 0..<20 {
            for command in [Tagger.Command.fill, .json] { _ = try tagger.applyInPartition(command) }
            #expect(throws: Tagger.Missing.self) { try tagger.applyInPartition(.throwInHashOrder) }
        }
        #expect(tagger.records["tags"]?.counts["tag 0"] == 20)
    }

    @Test func `a trial finds ids, clocks, and loops over stored and new hash tables`() throws {
        var tagger = Tagger()
        _ = try tagger.applyInPartition(.fill)
        let digest = tagger.digest()
        for command in [Tagger.Command.listStored, .listOwn, .storeUUID, .storeDate] {
            let error = #expect(throws: KraftError.self) { try tagger.applyInPartition(command) }
            #expect(error?.message.contains("Command.\(command) of Tagger aren't") == true)
        }
        #expect(tagger.digest() == digest)
    }

    @Test func `expiries of one entry get different ids`() throws {
        var reminders = Reminders()
        for key in ["a", "b"] { _ = try reminders.applyInPartition(key) }
        let late = ApplyContext(index: 1, time: GroupTime(milliseconds: 10))
        try reminders.expireRecords(until: late.time, from: late)
        #expect(Set(reminders.answer("a") + reminders.answer("b")).count == 6)
    }

    @Test func `ids are UUIDs, and numbers cover their range evenly`() {
        let context = ApplyContext(index: 7, time: GroupTime(milliseconds: 9)).beginning(run: 0)
        let ids = (0..<200).map { _ in context.makeID() }
        #expect(Set(ids).count == 200 && ids.allSatisfy { UUID(uuidString: $0)?.uuidString == $0 })
        #expect(ids.allSatisfy { $0.dropFirst(14).first == "4" })
        var counts = [Int](repeating: 0, count: 6)
        for _ in 0..<6_000 { counts[context.random(in: -2..<4) + 2] += 1 }
        #expect(counts.allSatisfy { (850...1_150).contains($0) })
        #expect(context.random(in: 5...5) == 5)
        #expect(Set((0..<9).map { _ in context.random(in: .min ... .max) }).count == 9)
    }

    /// Programs store these, so a replay must make the same.
    @Test func `the numbers of a context never change`() {
        var context = ApplyContext(index: 7, time: GroupTime(milliseconds: 9)).beginning(run: 2)
        context.origin = 5
        #expect(context.makeID() == "2CBC614E-A4CF-4982-9B07-6BAE90C740BE")
        #expect(context.random(in: 0..<1_000_000) == 873_007)
    }
}
