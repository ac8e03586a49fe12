/// Names the encoding of a type whose bytes don't say what they are, such as `Int64` or `[Double]`.
/// States store these names, so they never change.
enum ValueKind {
    private static let scalars: [(type: any BinaryCodable.Type, name: String)] = [
        (Int.self, "Int"), (Int64.self, "Int"), (UInt.self, "UInt"), (UInt64.self, "UInt"),
        (Int8.self, "Int8"), (Int16.self, "Int16"), (Int32.self, "Int32"), (Int128.self, "Int128"),
        (UInt8.self, "UInt8"), (UInt16.self, "UInt16"), (UInt32.self, "UInt32"),
        (UInt128.self, "UInt128"), (Bool.self, "Bool"), (Float.self, "Float"),
        (Double.self, "Double"), (String.self, "String"),
    ]

    /// A program's own types share one name, because they may be renamed. Their decoders check them.
    static func name(of type: Any.Type) -> String {
        (type as? any ContainerKind.Type)?.kindName ?? scalars.first { $0.type == type }?.name
            ?? "a custom type"
    }

    /// Whether Kraft does all the coding of this type, so that equal values have equal bytes.
    static func isStandard(_ type: Any.Type) -> Bool {
        (type as? any ContainerKind.Type)?.elementTypes.allSatisfy(isStandard)
            ?? scalars.contains { $0.type == type }
    }

    static func isContainer(_ type: Any.Type) -> Bool { type is any ContainerKind.Type }

    /// Whether this is a collection of collections or of optionals, as in a hash table.
    static func hasBuckets(_ type: Any.Type) -> Bool {
        (type as? any ContainerKind.Type)?.elementTypes.contains(where: isContainer) ?? false
    }

    /// The values of a program's own types that this value is, or that its collections hold.
    static func customParts<Value>(of value: Value) -> [any BinaryCodable] {
        guard !isStandard(Value.self) else { return [] }
        if let container = value as? any ContainerKind { return container.customParts }
        return (value as? any BinaryCodable).map { [$0] } ?? []
    }
}

private protocol ContainerKind {
    static var kindName: String { get }
    static var elementTypes: [Any.Type] { get }
    var customParts: [any BinaryCodable] { get }
}

extension Optional: ContainerKind {
    fileprivate static var kindName: String { "\(ValueKind.name(of: Wrapped.self))?" }
    fileprivate static var elementTypes: [Any.Type] { [Wrapped.self] }
    fileprivate var customParts: [any BinaryCodable] { map { ValueKind.customParts(of: $0) } ?? [] }
}

extension Array: ContainerKind {
    fileprivate static var kindName: String { "[\(ValueKind.name(of: Element.self))]" }
    fileprivate static var elementTypes: [Any.Type] { [Element.self] }
    fileprivate var customParts: [any BinaryCodable] { flatMap { ValueKind.customParts(of: $0) } }
}

extension Set: ContainerKind {  // ordered: only the type is named
    // ordered: only the type is named
    fileprivate static var kindName: String { "Set<\(ValueKind.name(of: Element.self))>" }
    fileprivate static var elementTypes: [Any.Type] { [Element.self] }
    fileprivate var customParts: [any BinaryCodable] { flatMap { ValueKind.customParts(of: $0) } }
}

extension Dictionary: ContainerKind {  // ordered: only the type is named
    fileprivate static var kindName: String {
        "[" + ValueKind.name(of: Key.self) + ": " + ValueKind.name(of: Value.self) + "]"
    }
    fileprivate static var elementTypes: [Any.Type] { [Key.self, Value.self] }
    fileprivate var customParts: [any BinaryCodable] {
        keys.flatMap { ValueKind.customParts(of: $0) }
            + values.flatMap { ValueKind.customParts(of: $0) }
    }
}
