import KraftRouting

/// The keys that commands and keyed queries have named together, and that no split may part.
package struct KeyBinding: Equatable, Codable, Sendable {
    private(set) var links: KeyLinks
    /// The two linked keys that have the least in common, quoted for messages.
    private(set) var keys: [String]

    init(_ links: KeyLinks, keys: [[UInt8]]) {
        self.links = links
        self.keys = keys.map(KeyAudit.quoted)
    }

    func union(_ other: KeyBinding?) -> KeyBinding {
        guard let other else { return self }
        var both: KeyBinding = links.isWider(than: other.links) ? self : other
        both.links = links.union(other.links)
        return both
    }
}

/// The lowest and the highest of the keys that one call has named, by their positions.
struct KeySpan {
    private typealias End = (key: [UInt8], position: [UInt8])

    private let owned: KeyPart
    private var lowest: End
    private var highest: End

    init(_ key: [UInt8], in owned: KeyPart) {
        self.owned = owned
        lowest = (key, key.withUnsafeBytes(owned.position(ofKey:)))
        highest = lowest
    }

    /// - Parameter position: Nil for that of the key.
    mutating func add(_ key: [UInt8], at position: [UInt8]? = nil) {
        let position: [UInt8] = position ?? key.withUnsafeBytes(owned.position(ofKey:))
        if precedes(position, lowest.position) { lowest = (key, position) }
        if precedes(highest.position, position) { highest = (key, position) }
    }

    /// Nil if all keys have one position.
    var links: KeyLinks? {
        guard lowest.position != highest.position else { return nil }
        return owned.placement == .key ? KeyLinks(lowest.position, highest.position) : .all
    }

    /// Nil if `known` keeps these keys together already.
    func binding(beyond known: KeyBinding?) -> KeyBinding? {
        guard let links, links.union(known?.links) != known?.links else { return nil }
        return KeyBinding(links, keys: [lowest.key, highest.key])
    }
}
