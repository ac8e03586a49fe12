import Foundation
import Testing

@testable import KraftBase

@Suite("A thread's coders serve one value after another")
struct ReusedCoderTests {
    private enum Keys: String, CodingKey { case a }
    private struct Field<Value: Codable & Equatable & Sendable>: Codable, BinaryCodable, Equatable {
        var a: Value
    }

    /// Unchecked, because these stay on the test's thread.
    private struct Kept: Codable, BinaryCodable, @unchecked Sendable {
        let fields: KeyedDecodingContainer<Keys>
        init(from decoder: any Decoder) throws {
            fields = try decoder.container(keyedBy: Keys.self)
        }
        func encode(to encoder: any Encoder) {}
    }

    private final class Scribbler: Codable, BinaryCodable, @unchecked Sendable {
        var fields: KeyedEncodingContainer<Keys>?
        init() {}
        init(from decoder: any Decoder) {}
        func encode(to encoder: any Encoder) throws {
            try fields?.encode("late", forKey: .a)
            fields = encoder.container(keyedBy: Keys.self)
            try fields?.encode(1, forKey: .a)
        }
    }

    private struct Spy: Codable, BinaryCodable, @unchecked Sendable {
        weak var parts: ValueParts?
        init(from decoder: any Decoder) throws {
            _ = try decoder.container(keyedBy: Keys.self).decode(Int.self, forKey: .a)
            parts = (decoder as? ValueDecoder)?.parts
        }
        func encode(to encoder: any Encoder) {}
    }

    /// Codes another value while it is being coded.
    private struct Envelope: Codable, BinaryCodable, Equatable {
        var inner: Field<Int>
        init(_ number: Int) { inner = Field(a: number) }
        init(from decoder: any Decoder) throws {
            inner = try decoded(Field<[UInt8]>(from: decoder).a)
        }
        func encode(to encoder: any Encoder) throws {
            try Field(a: encoded(inner)).encode(to: encoder)
        }
    }

    @Test func theDecoderIsReusedAndFreedOnceItIsGivenUp() throws {
        let bytes = encoded(Field(a: 1))
        let spies: [Spy] = try [decoded(bytes), decoded(bytes)]
        #expect(spies[0].parts != nil && spies[0].parts === spies[1].parts)
        _ = try decoded(Kept.self, bytes, as: .reply)
        #expect(spies[0].parts == nil)
    }

    @Test func aKeptContainerKeepsItsOwnValue() throws {
        let contents = (0..<4).map { [UInt8](repeating: $0, count: 100) }
        let kept: [Kept] = try contents.map { content in
            _ = try decoded(Spy.self, encoded(Field(a: 1)))
            return try decoded(encoded(Field(a: content)), as: .reply)
        }
        #expect(try kept.map { try $0.fields.decode([UInt8].self, forKey: .a) } == contents)
    }

    @Test func aKeptContainerWritesIntoNoLaterValue() {
        let scribbler = Scribbler()
        for _ in 0..<3 { #expect(encoded(scribbler) == encoded(Field(a: 1))) }
    }

    @Test func failuresAndNestedUsesLeaveNothingBehind() throws {
        for number in 0..<50 {
            let long = Field(a: (0..<number * 20).map { Field(a: Data(count: $0 % 30)) })
            #expect(try decoded(encoded(long)) == long)
            #expect((try? decoded(Field<Int>.self, encoded(long))) == nil)
            #expect((try? decoded(type(of: long), encoded(long).dropLast())) == nil)
            #expect(try decoded(encoded(Envelope(number))) == Envelope(number))
        }
    }
}
