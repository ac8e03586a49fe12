import Foundation
import KraftBase
import Testing

/// What makes the round trip through `JSONEncoder` makes it through Kraft.
@Suite struct RoundTripTests {
    private func check<Value: Codable & Equatable>(
        _ value: Value, at place: SourceLocation = #_sourceLocation
    ) {
        // Twice, so that the second value has numbers for its names.
        let box = Box(values: [value, value])
        #expect(throws: Never.self, sourceLocation: place) {
            let json = try JSONDecoder().decode(Box<Value>.self, from: JSONEncoder().encode(box))
            #expect(json == box, "in JSON", sourceLocation: place)
            for content in [ByteReader.Content.command, .reply, .snapshot] {
                #expect(
                    try decoded(encoded(box), as: content) == box, "as \(content)",
                    sourceLocation: place)
            }
        }
    }

    /// Checks a hand-written conformance, which has two numbers to store.
    private func check(
        at place: SourceLocation = #_sourceLocation, write: @escaping Pair.Write,
        read: @escaping Pair.Read
    ) {
        Pair.$coding.withValue((write, read)) { check(Pair(1, 2), at: place) }
    }

    @Test func fieldsThatAreOnlyWrittenAreSkipped() {
        struct Versioned: Codable, Hashable {
            enum CodingKeys: CodingKey { case version, tags, balance }
            let version = 1, tags = ["a": [1]]
            var balance: Int
        }
        check(Versioned(balance: 1))
        check([Versioned(balance: 1): Set([Versioned(balance: 2), Versioned(balance: 3)])])
        check { a, b, encoder in
            try [a, b, a + b].encode(to: encoder)
        } read: {
            var list = try $0.unkeyedContainer()
            return try Pair(list.decode(Int.self), list.decode(Int.self))
        }
    }

    @Test func containersMayBeUsedInAnyOrder() {
        check { a, b, encoder in
            var top = encoder.container(keyedBy: Key.self)
            var (left, right) = (
                top.nestedContainer(keyedBy: Key.self, forKey: .a),
                top.nestedUnkeyedContainer(forKey: .b)
            )
            try right.encode(b)
            try left.encode(a, forKey: .a)
            try left.encodeNil(forKey: .b)
        } read: {
            let top = try $0.container(keyedBy: Key.self)
            return try Pair(
                top.decode(One.self, forKey: .a).a, top.decode([Int].self, forKey: .b)[0])
        }
        check { a, b, encoder in
            var top = encoder.container(keyedBy: Key.self)
            let parent = top.superEncoder()
            try top.encode(b, forKey: .b)
            try One(a: a).encode(to: parent)
        } read: {
            let top = try $0.container(keyedBy: Key.self)
            return try Pair(One(from: top.superDecoder()).a, top.decode(Int.self, forKey: .b))
        }
        check { a, b, encoder in
            var single = encoder.singleValueContainer()
            try single.encode(One(a: a))
            try ["b": b].encode(to: encoder)
        } read: {
            try Pair(fields: $0)
        }
        check { a, b, encoder in
            var list = encoder.unkeyedContainer()
            try list.encode(contentsOf: [UInt8(a)])
            try list.encode(contentsOf: [UInt8(b)])
        } read: {
            try Pair([Int](from: $0))
        }
    }

    @Test func aFieldMayBeWrittenTwice() {
        check { a, b, encoder in
            for field in [["a": 0], ["a": a], ["b": b]] { try field.encode(to: encoder) }
        } read: {
            try Pair(fields: $0)
        }
        check { a, b, encoder in
            for list in [[0], [a, b]] { try ["a": list].encode(to: encoder) }
        } read: {
            try Pair($0.container(keyedBy: Key.self).decode([Int].self, forKey: .a))
        }
        check { a, b, encoder in
            var top = encoder.container(keyedBy: Key.self)
            for (key, number) in [(Key.a, a), (.b, b)] {
                var nested = top.nestedContainer(keyedBy: Key.self, forKey: .a)
                try nested.encode(number, forKey: key)
            }
        } read: {
            try Pair(fields: $0.container(keyedBy: Key.self).superDecoder(forKey: .a))
        }
    }

    @Test func aTypeMayReadAnotherKindThanItWrites() {
        check { a, b, encoder in
            try [Double(a), Double(b)].encode(to: encoder)
        } read: {
            try Pair([Int](from: $0))
        }
        check { a, b, encoder in
            try [a, b].encode(to: encoder)
        } read: {
            try Pair([Float](from: $0).map { Int($0) })
        }
        check { a, b, encoder in
            try ["a": a, "b": b].encode(to: encoder)
        } read: {
            try Pair($0.singleValueContainer().decode([String: Int].self).values.sorted())
        }
        check { a, b, encoder in
            var single = encoder.singleValueContainer()
            try single.encode(["a": a, "b": b])
        } read: {
            try Pair(fields: $0)
        }
        check { a, b, encoder in
            try ["a": [UInt8(a), UInt8(b)]].encode(to: encoder)
        } read: {
            try Pair($0.container(keyedBy: Key.self).decode([Int].self, forKey: .a))
        }
    }

    @Test func aDecoderMayTryTypesAndAskWhereItIs() {
        check { a, b, encoder in
            try [a, b].encode(to: encoder)
        } read: {
            var (list, numbers) = (try $0.unkeyedContainer(), [Int]())
            while !list.isAtEnd {
                numbers.append(try (try? list.decode(String.self))?.count ?? list.decode(Int.self))
            }
            return Pair(numbers)
        }
        struct Named: Codable, Equatable {
            var name: String?
            init(_ name: String) { self.name = name }
            init(from decoder: any Decoder) { name = decoder.codingPath.last?.stringValue }
            func encode(to encoder: any Encoder) {}
        }
        check(["x": Named("x"), "y": Named("y")])
    }

    @Test func anEnumTellsItsArraysFromItsDictionaries() {
        let list: Document = .list([.text("a"), .text("b")])
        for triesListFirst in [false, true] {
            Document.$triesListFirst.withValue(triesListFirst) {
                for value in [
                    list, .list([]), .map([:]), .map(["a": list, "b": .map(["c": .text("d")])]),
                ] { check(value) }
            }
        }
        #expect(hex(list) == "9F 6161 6162 FF", "a value that needs no tag has none")
        #expect(hex(Document.map([:])) == "C7 9F FF")
        check((0..<200).reduce(list) { inner, _ in .list([inner]) })
    }

    @Test func theTypesOfSwiftAndFoundationComeBack() {
        check([[1, nil], nil] as [[Int?]?])
        check(["a": nil, "b": .some(1)] as [String: Int??])
        check([Int128.min: UInt128.max, -1: 0])
        check([[true]: [1.5: Set<UInt8>([1, 2])]])
        check([1...2: "a"..<"b"])
        check(ContiguousArray<UInt8>([1, 2]))
        check(Duration.milliseconds(-1_500))
        check([1, 2].difference(from: [2, 3]))
        check([UUID(): Date(timeIntervalSince1970: 1.5)])
        check([Data(): Data([1, 2, 3])[1...]])
        check(URL(string: "https://example.org/a?b=c"))
        check(URLComponents(string: "https://example.org/a?b=c"))
        check(Decimal(string: "-12.345"))
        check(DateInterval(start: .distantPast, duration: 5))
        check(DateComponents(timeZone: .gmt, year: 2_000, day: 3))
        check([Locale(identifier: "de_CH"): Calendar(identifier: .iso8601)])
        check([IndexPath(indexes: [1, 2]): IndexSet([1, 2, 7])])
        check(Measurement(value: 2, unit: UnitLength.meters))
        check(CGRect(x: 1, y: 2.5, width: 3, height: 4))
        check(NSRange(location: 1, length: 2))
    }
}

private struct Box<Value: Codable & Equatable>: Codable, BinaryCodable, Equatable,
    @unchecked Sendable
{
    var values: [Value]
}

private enum Key: CodingKey { case a, b }
private struct One: Codable { var a: Int }

private struct Pair: Codable, Equatable {
    typealias Write = @Sendable (Int, Int, any Encoder) throws -> Void
    typealias Read = @Sendable (any Decoder) throws -> Pair
    @TaskLocal static var coding: (write: Write, read: Read)?

    var a: Int, b: Int

    init(_ a: Int, _ b: Int) { (self.a, self.b) = (a, b) }
    init(_ numbers: [Int]) { self.init(numbers.first ?? 0, numbers.last ?? 0) }
    init(fields decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: Key.self)
        try self.init(fields.decode(Int.self, forKey: .a), fields.decode(Int.self, forKey: .b))
    }
    init(from decoder: any Decoder) throws { self = try Self.coding!.read(decoder) }
    func encode(to encoder: any Encoder) throws { try Self.coding!.write(a, b, encoder) }
}

private enum Document: Codable, BinaryCodable, Equatable {
    @TaskLocal static var triesListFirst = true

    case text(String)
    case list([Document])
    case map([String: Document])

    init(from decoder: any Decoder) throws {
        let single = try decoder.singleValueContainer()
        func list() -> Document? { try? .list(single.decode([Document].self)) }
        func map() -> Document? { try? .map(single.decode([String: Document].self)) }
        self =
            try (Self.triesListFirst ? list() ?? map() : map() ?? list())
            ?? .text(single.decode(String.self))
    }

    func encode(to encoder: any Encoder) throws {
        var single = encoder.singleValueContainer()
        switch self {
        case .text(let text): try single.encode(text)
        case .list(let list): try single.encode(list)
        case .map(let map): try single.encode(map)
        }
    }
}
