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
}

private protocol ContainerKind {
    static var kindName: String { get }
}

extension Optional: ContainerKind {
    fileprivate static var kindName: String { "\(ValueKind.name(of: Wrapped.self))?" }
}

extension Array: ContainerKind {
    fileprivate static var kindName: String { "[\(ValueKind.name(of: Element.self))]" }
}

extension Set: ContainerKind {  // ordered: only the type is named
    // ordered: only the type is named
    fileprivate static var kindName: String { "Set<\(ValueKind.name(of: Element.self))>" }
}

extension Dictionary: ContainerKind {  // ordered: only the type is named
    fileprivate static var kindName: String {
        "[" + ValueKind.name(of: Key.self) + ": " + ValueKind.name(of: Value.self) + "]"
    }
}
