// Kraft encodes `Codable` values with its own encoder (`ValueWriter`) and decoder (`ValueDecoder`).
// This file has the types for which they bypass the standard library's conformance. Above all,
// dictionaries and sets must be written in a fixed order, so that equal values have equal bytes on
// every replica.

/// A type that Kraft writes without the type's own `encode(to:)`. This is faster or shorter, or
/// needed because the type's own order differs in every process.
protocol DirectEncodable: Encodable {
    func write(to writer: ValueWriter) throws
    /// Tells the kinds of collections apart. Nil for other types.
    var tag: ItemMark? { get }
}

extension DirectEncodable {
    var tag: ItemMark? { nil }
}

/// A type that Kraft reads without the type's own `init(from:)`.
protocol DirectDecodable: Decodable {
    init(decoding value: ValueDecoder) throws
}

/// `[UInt8]` is written as one byte string, and other arrays element by element. The cast is
/// unchecked because a checked cast would visit each byte.
extension Array: DirectEncodable where Element: Encodable {
    var tag: ItemMark? { Element.self == UInt8.self ? nil : .listTag }

    func write(to writer: ValueWriter) throws {
        if Element.self == UInt8.self {
            writer.write(bytes: unsafeBitCast(self, to: [UInt8].self))
        } else {
            try writer.writeElements { for element in self { try writer.write(element) } }
        }
    }
}

extension Array: DirectDecodable where Element: Decodable {
    init(decoding value: ValueDecoder) throws {
        if Element.self == UInt8.self, case .bytes(let bytes) = value.item {
            self = unsafeBitCast(bytes, to: [Element].self)
        } else {
            self = []
            try value.readElements { append(try $0.decode(Element.self)) }
        }
    }
}

/// Keys and values alternate.
// ordered: by the bytes of the keys
extension Dictionary: DirectEncodable where Key: Encodable, Value: Encodable {
    var tag: ItemMark? { .dictionaryTag }

    func write(to writer: ValueWriter) throws {
        let entries = try byKeyBytes { try ValueWriter.bytes(of: $0.key) }
        try writer.writeElements {
            for (key, value) in entries {
                try writer.write(key)
                try writer.write(value)
            }
        }
    }
}

// ordered: looked up only
extension Dictionary: DirectDecodable where Key: Decodable, Value: Decodable {
    init(decoding value: ValueDecoder) throws {
        if value.parts.isLenient, case .fields = value.item {
            try self.init(from: value)
            return
        }
        self.init()
        try value.readElements(as: .dictionaryTag) { elements in
            let key = try elements.decode(Key.self)
            let element = try elements.decode(Value.self)
            guard updateValue(element, forKey: key) == nil else { throw value.mismatch(Self.self) }
        }
    }
}

// ordered: by their bytes
extension Set: DirectEncodable where Element: Encodable {
    var tag: ItemMark? { .listTag }

    func write(to writer: ValueWriter) throws {
        let elements = try byKeyBytes { try ValueWriter.bytes(of: $0) }
        try writer.writeElements { for element in elements { try writer.write(element) } }
    }
}

// ordered: looked up only
extension Set: DirectDecodable where Element: Decodable {
    init(decoding value: ValueDecoder) throws {
        self.init()
        try value.readElements { elements in
            guard insert(try elements.decode(Element.self)).inserted else {
                throw value.mismatch(Self.self)
            }
        }
    }
}
