import KraftControl
import KraftTestKit

/// A set and a dictionary inside a record.
protocol Labels: Codable, BinaryCodable {
    init(tags: Set<String>, scores: [String: Int])
    var tags: Set<String> { get }
    var scores: [String: Int] { get }
    /// The type that the next process uses.
    static var next: any Labels.Type { get }
    static var salt: UInt64 { get }
}

/// Leaves the order to Kraft, so equal values have equal bytes.
struct SortedLabels: Labels {
    static var next: any Labels.Type { Self.self }
    static let salt: UInt64 = 0
    var tags: Set<String>, scores: [String: Int]
}

/// Writes its elements in hash order. Each level of nesting in `Previous` gives another order,
/// as each real process has another hash seed.
struct HashedLabels<Previous: Labels>: Labels {
    static var next: any Labels.Type { HashedLabels<Self>.self }
    static var salt: UInt64 { Previous.salt + 1 }
    var tags: Set<String>, scores: [String: Int]
}

extension HashedLabels {
    private func inHashOrder(_ keys: some Sequence<String>) -> [String] {
        keys.map { key in
            var random = SeededRandom(seed: key.utf8.reduce(Self.salt) { $0 &* 257 &+ UInt64($1) })
            return (random.next(), key)
        }.sorted(by: <).map(\.1)
    }

    func encode(to encoder: any Encoder) throws {
        var parts = encoder.unkeyedContainer()
        var elements = parts.nestedUnkeyedContainer()
        try elements.encode(contentsOf: inHashOrder(tags))
        var pairs = parts.nestedUnkeyedContainer()
        for key in inHashOrder(scores.keys) {
            try pairs.encode(key)
            try pairs.encode(scores[key, default: 0])
        }
    }

    init(from decoder: any Decoder) throws {
        var parts = try decoder.unkeyedContainer()
        self.init(tags: Set(try parts.decode([String].self)), scores: [:])
        var pairs = try parts.nestedUnkeyedContainer()
        while !pairs.isAtEnd {
            let key = try pairs.decode(String.self)
            scores[key] = try pairs.decode(Int.self)
        }
    }

    func encode(into writer: inout ByteWriter) {
        let keys: [String] = inHashOrder(scores.keys)
        inHashOrder(tags).encode(into: &writer)
        keys.encode(into: &writer)
        for key in keys { scores[key, default: 0].encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(tags: Set(try [String](from: &reader)), scores: [:])
        for key in try [String](from: &reader) { scores[key] = try Int(from: &reader) }
    }
}
