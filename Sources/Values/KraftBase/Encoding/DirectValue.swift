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

/// Whether the type is small enough to be a scalar or a collection. Most structs aren't, and this
/// saves them the search for a conformance.
@inline(__always)
func mayBeDirect<Value>(_: Value.Type) -> Bool { MemoryLayout<Value>.size <= 16 }

/// The type as a scalar. The most common ones need no search for the conformance.
private func scalarType(_ type: Any.Type) -> (any ScalarValue.Type)? {
    if type == String.self { return String.self }
    if type == Int.self { return Int.self }
    return type as? any ScalarValue.Type
}

/// Converts between two names of one type, without the cost of a dynamic cast.
@inline(__always)
func sameType<Value, Same>(_ value: Value) -> Same { _identityCast(value, to: Same.self) }

/// `[UInt8]` is written as one byte string, and other arrays element by element. The bit casts are
/// safe because both element types are the same. A checked cast would visit each element.
extension Array: DirectEncodable where Element: Encodable {
    var tag: ItemMark? { Element.self == UInt8.self ? nil : .listTag }

    func write(to writer: ValueWriter) throws {
        func write<Scalar: ScalarValue>(_: Scalar.Type) {
            Scalar.write(unsafeBitCast(self, to: [Scalar].self), to: &writer.output)
        }
        if Element.self == UInt8.self {
            writer.output.write(bytes: unsafeBitCast(self, to: [UInt8].self))
        } else if let scalar = scalarType(Element.self) {
            writer.writeElements { write(scalar) }
        } else {
            try writer.writeElements { for element in self { try writer.write(element) } }
        }
    }
}

extension Array: DirectDecodable where Element: Decodable {
    init(decoding value: ValueDecoder) throws {
        // The bit casts are safe because both element types are the same.
        func read<Scalar: ScalarValue>(_: Scalar.Type) -> [Element]? {
            unsafeBitCast(Scalar.elements(of: value), to: [Element]?.self)
        }
        if Element.self == UInt8.self, case .bytes(let index) = value.item {
            self = unsafeBitCast(value.parts.bytes(index), to: [Element].self)
        } else if let scalar = scalarType(Element.self), let elements = read(scalar) {
            self = elements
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
