import Testing

@testable import KraftBase

/// Nobody trusts the bytes of a value.
@Suite struct MalformedValueTests {
    private struct One: Codable, BinaryCodable, Hashable { var a: Int }
    private struct Map: Codable, BinaryCodable { var a: [Int: Int] }
    private struct Bag: Codable, BinaryCodable { var a: Set<Int> }
    /// What a client may nest as deep as it likes.
    private indirect enum Tree: Codable, BinaryCodable, Hashable {
        case leaf
        case list([Tree])

        static func nested(_ levels: Int) -> Tree {
            (0..<levels).reduce(.leaf) { tree, _ in .list([tree]) }
        }
    }

    @Test(
        arguments: [
            ("BF6161FF", "a name without a value"),
            ("BF616101", "no end"),
            ("BF61611801FF", "a number in more bytes than it needs"),
            ("BF61611B0000000000000001FF", "a number in more bytes than it needs"),
            ("BF61611CFF", "no such length of a number"),
            ("BF0001FF", "a number that stands for no name"),
            ("BF61FF01FF", "a name that isn't UTF-8"),
            ("BF7FFFFFFFFF01FF", "a text without a length"),
            ("BF7BFFFFFFFFFFFFFFFF01FF", "a text that is longer than memory"),
            ("BF6161F7FF", "no such item"),
            ("BF6161C001FF", "a tag"),
            ("BF61618101FF", "an array with a count"),
            ("BF61616131FF", "a text for a number"),
            ("BF6161F6FF", "no number"),
            ("BF6161016162 02FF", "a field more"),
            ("BF616101616102FF", "a field twice"),
            ("BFFF", "no field"),
            ("9F01FF", "an array for a struct"),
            ("FF", "only an end"),
            ("", "nothing"),
        ] as [(HexBytes, String)])
    func whatNobodyCanHaveWrittenIsRefused(_ bytes: HexBytes, _ what: String) {
        #expect(throws: ByteReader.Malformed.self, "\(what)") {
            try decoded(One.self, bytes.bytes)
        }
    }

    @Test func whatIsThereTwiceIsRefused() {
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Map.self, ("BF61619F01010102FFFF" as HexBytes).bytes)
        }
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Map.self, ("BF61619F0101 02FFFF" as HexBytes).bytes)
        }
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Bag.self, ("BF61619F0101FFFF" as HexBytes).bytes)
        }
    }

    @Test func aDeepValueIsRefusedAndASnapshotMayBeDeeper() throws {
        let deepest = Tree.nested(170)
        #expect(try decoded(encoded(deepest)) == deepest)
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Tree.self, encoded(Tree.nested(171)))
        }
        #expect(try decoded(encoded(Tree.nested(340)), as: .snapshot) == Tree.nested(340))
        #expect(throws: ByteReader.Malformed.self) {
            try decoded(Tree.self, [UInt8](repeating: 0x9F, count: 1 << 20))
        }
    }

    /// Bytes of real values with a few changes: each is refused, or is a value that can be written
    /// and read again.
    @Test func damagedValuesNeverTrap() throws {
        var random = SplitMix(state: 7)
        let originals = [
            encoded(Everything()), encoded(FlagCommand.set(name: "dark", percent: 50)),
            encoded(Tree.nested(10)),
        ]
        var accepted = 0
        for _ in 0..<20_000 {
            var bytes = originals.randomElement(using: &random) ?? []
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let place = Int.random(in: 0..<bytes.count, using: &random)
                switch Int.random(in: 0..<4, using: &random) {
                case 0: bytes[place] = .random(in: 0...255, using: &random)
                case 1: bytes[place] ^= 1 << UInt8.random(in: 0..<8, using: &random)
                case 2: bytes.removeSubrange(place...)
                default: bytes.insert(.random(in: 0...255, using: &random), at: place)
                }
                if bytes.isEmpty { break }
            }
            accepted += try check(Everything.self, bytes) ? 1 : 0
            accepted += try check(FlagCommand.self, bytes) ? 1 : 0
            accepted += try check(Tree.self, bytes) ? 1 : 0
            accepted += try check([String: [Int?]].self, bytes) ? 1 : 0
        }
        #expect(accepted > 100, "a changed letter or number is a value as well")
    }

    /// Whether the bytes are a value.
    private func check<Value: BinaryCodable>(_: Value.Type, _ bytes: [UInt8]) throws -> Bool {
        guard let value = try? decoded(Value.self, bytes) else { return false }
        let again = encoded(value)
        #expect(try encoded(decoded(Value.self, again)) == again)
        return true
    }
}

private struct SplitMix: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var z = state
        z = (z ^ z >> 30) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ z >> 27) &* 0x94D0_49BB_1331_11EB
        return z ^ z >> 31
    }
}
