import KraftRouting

/// A hash of what a caller asks for, by which a session tells a repetition from another command.
///
/// A repetition may be built anew, even by another process, and must still have the same hash. Equal
/// values usually have equal bytes. Where they may not, the hash leaves out what can differ.
///
/// Logs contain these hashes, so the calculation must never change.
package struct Fingerprint: Hashable, Sendable {
    package private(set) var value: UInt64 = 0

    package init() {}

    package mutating func add(number: UInt64) {
        withUnsafeBytes(of: number.littleEndian) { value = keyHash($0, seed: value) }
    }

    package mutating func add(bytes: [UInt8]) {
        bytes.withUnsafeBytes { value = keyHash($0, seed: value) }
    }

    /// Adds bytes. If they contain JSON, the order of its members and elements doesn't count.
    package mutating func add(content bytes: [UInt8]) {
        guard bytes.hasJSON else { return add(bytes: bytes) }
        let separators: [UInt8] = Array("{}[],".utf8)
        let pieces: [ArraySlice<UInt8>] = bytes.split { separators.contains($0) }
        add(number: pieces.reduce(0) { sum, piece in sum &+ piece.withUnsafeBytes { keyHash($0) } })
    }

    /// Adds a command, without the order in which it encodes a set, a dictionary or JSON.
    package mutating func add(command: some BinaryCodable) {
        let sortedBefore: UInt64 = EncodingCounts.sortedElements
        var writer = ByteWriter()
        command.encode(into: &writer)
        let sorted: UInt64 = EncodingCounts.sortedElements &- sortedBefore
        var (counting, hashing): (Reflection, Reflection) = (Reflection(), Reflection())
        guard counting.unorderedElements(in: command) > sorted else {
            return add(content: writer.bytes)
        }
        // A hand-written encoding may follow the order of a hash table.
        add(number: hashing.hash(of: command))
    }
}

/// One walk through the properties of a value.
private struct Reflection {
    private var seenObjects: Set<ObjectIdentifier> = []  // ordered: looked up only

    /// As `EncodingCounts.sortedElements`, for all sets and dictionaries.
    mutating func unorderedElements(in value: Any) -> UInt64 {
        guard Self.content(of: value) == nil, let mirror = mirror(of: value) else { return 0 }
        let own: Int = mirror.isUnordered ? max(0, mirror.children.count - 1) : 0
        return mirror.children.reduce(UInt64(own)) { $0 + unorderedElements(in: $1.value) }
    }

    /// A hash that doesn't depend on the order of sets and dictionaries.
    mutating func hash(of value: Any) -> UInt64 {
        var whole = Fingerprint()
        if let bytes = Self.content(of: value) {
            whole.add(content: Array(bytes))
        } else if let mirror = mirror(of: value) {
            if mirror.isUnordered {
                whole.add(number: mirror.children.reduce(0) { $0 &+ hash(of: $1.value) })
            } else if mirror.children.isEmpty {
                whole.add(bytes: Array("\(value)".utf8))
            } else {
                for child in mirror.children {
                    whole.add(bytes: Array((child.label ?? "").utf8))
                    whole.add(number: hash(of: child.value))
                }
            }
            // An object counts wherever it stands, except inside itself.
            if mirror.displayStyle == .class {
                seenObjects.remove(ObjectIdentifier(value as AnyObject))
            }
        }
        return whole.value
    }

    private static func content(of value: Any) -> (any BidirectionalCollection<UInt8>)? {
        (value as? String)?.utf8 ?? value as? any BidirectionalCollection<UInt8>
    }

    /// Nil for an object that was seen before, or that may be a cache which other threads use.
    private mutating func mirror(of value: Any) -> Mirror? {
        let mirror = Mirror(reflecting: value)
        guard mirror.displayStyle == .class else { return mirror }
        guard value is any Encodable || value is any BinaryCodable else { return nil }
        return seenObjects.insert(ObjectIdentifier(value as AnyObject)).inserted ? mirror : nil
    }
}

extension Mirror {
    fileprivate var isUnordered: Bool { displayStyle == .set || displayStyle == .dictionary }
}

extension [UInt8] {
    /// Whether the bytes have a name in quotes before a colon. Numbers hardly ever look like that.
    package var hasJSON: Bool {
        let quote = UInt8(ascii: "\"")
        return indices.contains { index in
            guard self[index] == UInt8(ascii: "{") else { return false }
            let rest: ArraySlice<UInt8> = self[(index + 1)...].prefix(100).drop {
                $0 == 0x20 || $0 == 0x0A
            }
            let afterName: ArraySlice<UInt8> = rest.dropFirst().drop { $0 != quote && $0 >= 0x20 }
            return rest.first == quote && afterName.first == quote
                && afterName.dropFirst().first { $0 != 0x20 } == UInt8(ascii: ":")
        }
    }
}
