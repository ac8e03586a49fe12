import Foundation
import Testing

@testable import KraftBase

@Suite struct CodableValueTests {
    @Test func everyKindOfValueComesBackAsItWas() throws {
        let value = Everything()
        #expect(try decoded(encoded(value)) == value)
        for command in [
            FlagCommand.set(name: "", percent: .min), .remove(name: "a"), .rename("a", to: "b"),
            .clear,
        ] {
            #expect(try decoded(encoded(command)) == command)
        }
        #expect(try decoded(encoded(Everything.Colour.red)) == Everything.Colour.red)
    }

    /// Logs and snapshots have these bytes on disk. Change the code, never the expectation.
    @Test func theFormatStaysAsItIs() {
        #expect(
            hex(FlagCommand.set(name: "dark", percent: 50))
                == "BF 63736574 BF 646E616D65 646461726B 6770657263656E74 1832 FF FF")
        #expect(hex(FlagCommand.rename("a", to: nil)) == "BF 6672656E616D65 BF 625F30 6161 FF FF")
        #expect(hex(FlagCommand.clear) == "BF 65636C656172 BF FF FF")
        #expect(hex(Everything.Colour.red) == "63726564")
        // A name is written once, and then its number.
        #expect(
            hex(Twins(a: .init(), b: .init()))
                == "BF 6161 BF 6178 20 6179 02 FF 6162 BF 01 20 02 02 FF FF")
        #expect(
            hex(Scalars()) == """
                BF 6161 F5 6162 F4 6163 17 6164 1818 6165 190100 6166 1A00010000
                6167 1B0000000100000000 6168 3818 6169 FA3FC00000 616A FBBFF0000000000000
                616B 42 00FF 616C 9F 01 F6 FF
                616D 50 80000000000000000000000000000000 616E 50 FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF FF
                """)
        // In the order of the keys' bytes, whatever Swift's order is.
        #expect(
            hex(Tags(tags: ["b", "a"], counts: ["b": 1, "a": 2, "": 3]))
                == "BF 6474616773 9F 6161 6162 FF 66636F756E7473 9F 60 03 6161 02 6162 01 FF FF")
    }

    @Test func equalValuesHaveEqualBytes() {
        let keys = (0..<200).map { "key \($0)" }
        var forwards = Tags(tags: [], counts: [:])
        var backwards = forwards
        for (number, key) in keys.enumerated() {
            forwards.tags.insert(key)
            forwards.counts[key] = number
        }
        for (number, key) in keys.enumerated().reversed() {
            backwards.tags.insert(key)
            backwards.counts[key] = number
        }
        #expect(encoded(forwards) == encoded(backwards))
        #expect(encoded(forwards.counts) == encoded(backwards.counts))
        #expect(encoded(forwards.tags) == encoded(backwards.tags))
    }

    @Test func moreNamesThanHaveNumbersAreWrittenInFull() throws {
        let value = ManyNames(fields: (0..<100).map { "field \($0)" })
        let pair = [value, value]
        let bytes = encoded(ManyNames.Pair(pair: pair))
        #expect(try decoded(ManyNames.Pair.self, bytes).pair == pair)
    }

    @Test func dataIsWrittenAsBytes() throws {
        #expect(hex(Blob(data: Data([1, 200, 3]))) == "BF 6464617461 43 01C803 FF")
        #expect(hex(Blob(data: Data())) == "BF 6464617461 40 FF")
        for value in [Blob(data: Data([1, 200, 3])), Blob(data: Data())] {
            #expect(try decoded(encoded(value)) == value)
        }
        #expect(hex(Bits(bits: [])) == "9F FF")
        #expect(hex(Bits(bits: [true, false])) == "9F 02 F5 F4 FF")
        #expect(try decoded(encoded(Bits(bits: [true]))) == Bits(bits: [true]))
    }

    @Test func aTypeMayAddTheFieldsOfAnother() throws {
        let value = Merged(inner: .init(x: 5, y: 6), z: 7)
        #expect(hex(value) == "BF 617A 07 6178 05 6179 06 FF")
        #expect(try decoded(encoded(value)) == value)
    }

    @Test func aSubclassWritesWhatItsSuperclassHas() throws {
        let value = Derived()
        (value.a, value.b) = (1, 2)
        let copy = try decoded(Derived.self, encoded(value))
        #expect((copy.a, copy.b) == (1, 2))
    }
}

private struct Twins: Codable, BinaryCodable {
    var a: Everything.Point
    var b: Everything.Point
}

private struct Scalars: Codable, BinaryCodable {
    var a = true, b = false, c = 23, d: UInt8 = 24, e = 256, f = 65_536, g = 1 << 32, h = -25
    var i: Float = 1.5
    var j = -1.0
    var k: [UInt8] = [0, 255]
    var l: [Int?] = [1, nil]
    var m = Int128.min, n = UInt128.max
}

private struct Blob: Codable, BinaryCodable, Hashable { var data: Data }

/// Writes its elements by hand.
private struct Bits: Codable, BinaryCodable, Hashable {
    var bits: [Bool]

    init(bits: [Bool]) { self.bits = bits }
    init(from decoder: any Decoder) throws {
        var container = try decoder.unkeyedContainer()
        bits = []
        guard !container.isAtEnd else { return }
        let count = try container.decode(Int.self)
        #expect(container.count == count + 1)
        while !container.isAtEnd { bits.append(try container.decode(Bool.self)) }
    }
    func encode(to encoder: any Encoder) throws {
        var container = encoder.unkeyedContainer()
        guard !bits.isEmpty else { return }
        try container.encode(bits.count)
        for bit in bits { try container.encode(bit) }
    }
}

private struct Tags: Codable, BinaryCodable {
    var tags: Set<String>
    var counts: [String: Int]
}

/// Has fields whose names are only known while it runs.
private struct ManyNames: Codable, Hashable {
    struct Pair: Codable, BinaryCodable { var pair: [ManyNames] }
    struct Key: CodingKey {
        var stringValue: String
        var intValue: Int? { nil }
        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    var fields: [String]

    init(fields: [String]) { self.fields = fields }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Key.self)
        fields = container.allKeys.map(\.stringValue)
        for (place, key) in container.allKeys.enumerated() {
            #expect(try container.decode(Int.self, forKey: key) == place)
        }
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: Key.self)
        for (place, field) in fields.enumerated() {
            try container.encode(place, forKey: Key(stringValue: field))
        }
    }
}

private struct Merged: Codable, BinaryCodable, Hashable {
    var inner: Everything.Point
    var z: Int
    enum CodingKeys: CodingKey { case z }

    init(inner: Everything.Point, z: Int) { (self.inner, self.z) = (inner, z) }
    init(from decoder: any Decoder) throws {
        inner = try Everything.Point(from: decoder)
        z = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .z)
    }
    func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(z, forKey: .z)
        try inner.encode(to: encoder)
    }
}

private class Base: Codable {
    var a = 0
}

private final class Derived: Base, BinaryCodable, @unchecked Sendable {
    var b = 0
    enum CodingKeys: CodingKey { case b }

    override init() { super.init() }
    required init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        b = try container.decode(Int.self, forKey: .b)
        try super.init(from: container.superDecoder())
    }
    override func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(b, forKey: .b)
        try super.encode(to: container.superEncoder())
    }
}
