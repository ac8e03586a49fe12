import KraftRouting

/// Tells which borders could part keys that one call has used together, up to format 8.
///
/// A border between two keys begins with the prefix that they share. So it is enough to remember
/// what all such prefixes have in common. The separators tell tenants with long names apart, although
/// another tenant's name is short.
struct KeyLinks: Equatable, Codable, Sendable {
    private static let separatorLimit: Int = 16

    /// The length of the shortest prefix.
    private var length: Int
    /// Each prefix has at least these bytes that are neither letters nor digits. Ascending.
    private var separators: [UInt8]
    /// No higher byte has followed a prefix. Less than 255 only if each prefix was a key itself, such
    /// as `acme` beside `acme/7`.
    private var highestNext: UInt8

    /// Links two different keys, and those between them.
    init(_ lowest: [UInt8], _ highest: [UInt8]) {
        length = zip(lowest, highest).prefix { $0 == $1 }.count
        separators = lowest[..<length].filter(KeyLinks.isSeparator)
            .suffix(KeyLinks.separatorLimit).sorted()
        let next: UInt8 = highest[length]
        highestNext = length == lowest.count && KeyLinks.isSeparator(next) ? next : .max
    }

    /// Links keys that have nothing in common, such as those with different hashes.
    static var all: KeyLinks { KeyLinks([0], [1]) }

    static func isSeparator(_ byte: UInt8) -> Bool {
        byte < 128 && !(0x30...0x39).contains(byte) && !(0x61...0x7A).contains(byte | 0x20)
    }

    func union(_ other: KeyLinks?) -> KeyLinks {
        guard var other, other != self else { return self }
        var rest: [UInt8] = other.separators
        other.separators = separators.filter { byte in
            rest.firstIndex(of: byte).map { rest.remove(at: $0) } != nil
        }
        other.length = min(length, other.length)
        other.highestNext = max(highestNext, other.highestNext)
        return other
    }

    /// Whether these links reach over keys that have less in common.
    func isWider(than other: KeyLinks) -> Bool { length < other.length }

    /// Whether a border between ranges of keys may part linked keys.
    func parts(at border: [UInt8]) -> Bool { self.border(upTo: border, in: .key) != border }

    /// The longest prefix of a position that parts no linked keys. Nil if there is none.
    private func border(upTo position: [UInt8], in placement: KeyPart.Placement) -> [UInt8]? {
        guard placement == .key else { return length > 0 ? position : nil }
        var missing: [UInt8] = separators
        for (count, byte) in position.enumerated() {
            if count >= length, missing.isEmpty, byte <= highestNext {
                return count > 0 ? Array(position[..<count]) : nil
            }
            if let index = missing.firstIndex(of: byte) { missing.remove(at: index) }
        }
        return position
    }

    /// Whether a border may part linked keys, if a group that owns some keys gives this part of them away.
    func areParted(by part: KeyPart, of owned: KeyPart) -> Bool {
        part.placement == owned.placement
            && owned.subtracting(part).borders.contains {
                part.borders.contains($0) && border(upTo: $0, in: part.placement) != $0
            }
    }
}
