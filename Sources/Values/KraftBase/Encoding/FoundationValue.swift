/// Lets a module that links Foundation give `Data` a faster way in and out than generic code has.
package protocol ByteString: SendableMetatype {
    init(copying bytes: UnsafeRawBufferPointer)
    func lendBytes(to body: (UnsafeRawBufferPointer) -> Void)
}

/// Shortcuts for the types of Foundation whose own `Codable` conformance is slow. They give the same
/// bytes and values as that conformance, and leave all unusual input to it.
///
/// This module doesn't link Foundation, so it finds the types by their mangled names. A type that
/// isn't found has no shortcut.
enum FoundationValue {
    /// Sharing it is safe, because `Data`'s conformance is isolated to no actor.
    private nonisolated(unsafe) static let dataType: (any RangeReplaceableCollection<UInt8>.Type)? =
        find("4DataV") as? any RangeReplaceableCollection<UInt8>.Type
    private static let byteStringType: (any ByteString.Type)? =
        find("4DataV") as? any ByteString.Type
    private static let uuidType: Any.Type? = find("4UUIDV")
    private static let uuidTextCount: Int = 36

    private static func find(_ name: String) -> Any.Type? {
        _typeByName("20FoundationEssentials" + name) ?? _typeByName("10Foundation" + name)
    }

    @inline(__always)
    static func isData<Value>(_ type: Value.Type) -> Bool {
        guard !_isPOD(type), type != String.self, let dataType else { return false }
        return type == dataType
    }

    static func data<Value>(_ bytes: UnsafeRawBufferPointer) -> Value {
        func copy<Bytes: ByteString>(_: Bytes.Type) -> Value { sameType(Bytes(copying: bytes)) }
        func make<Bytes: RangeReplaceableCollection<UInt8>>(_: Bytes.Type) -> Value {
            sameType(Bytes(bytes))
        }
        if let byteStringType { return copy(byteStringType) }
        guard let dataType else { preconditionFailure("\(Value.self) isn't Data") }
        return make(dataType)
    }

    /// Returns false, and writes nothing, unless `Data` is a `ByteString`.
    static func write<Value>(data: Value, to output: inout UniqueList<UInt8>) -> Bool {
        func write<Bytes: ByteString>(_: Bytes.Type) {
            (sameType(data) as Bytes).lendBytes { output.write(bytes: $0) }
        }
        guard let byteStringType else { return false }
        write(byteStringType)
        return true
    }

    /// A UUID of this size holds its 16 bytes and nothing else, so a bit cast of it is safe.
    static func isUUID<Value>(_ type: Value.Type) -> Bool {
        MemoryLayout<Value>.size == 16 && type == uuidType
    }

    private static func hasHyphen(before byte: Int) -> Bool {
        byte == 4 || byte == 6 || byte == 8 || byte == 10
    }

    static func write(uuid: SIMD16<UInt8>, to output: inout UniqueList<UInt8>) {
        func digit(_ value: UInt8) -> UInt8 {
            value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10)
        }
        output.write(.text, UInt64(uuidTextCount))
        for index in 0..<16 {
            if hasHyphen(before: index) { output.append(UInt8(ascii: "-")) }
            output.append(digit(uuid[index] >> 4))
            output.append(digit(uuid[index] & 0xF))
        }
    }

    /// Nil unless `write(uuid:to:)` writes exactly this text.
    static func uuid(_ text: String) -> SIMD16<UInt8>? {
        func value(_ digit: UInt8) -> UInt8? {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
            case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
            default: nil
            }
        }
        var text: String = text
        return text.withUTF8 { utf8 in
            guard utf8.count == uuidTextCount else { return nil }
            var (uuid, next): (SIMD16<UInt8>, Int) = (.zero, 0)
            for index in 0..<16 {
                if hasHyphen(before: index) {
                    guard utf8[next] == UInt8(ascii: "-") else { return nil }
                    next += 1
                }
                guard let high = value(utf8[next]), let low = value(utf8[next + 1]) else {
                    return nil
                }
                uuid[index] = high << 4 | low
                next += 2
            }
            return uuid
        }
    }
}
