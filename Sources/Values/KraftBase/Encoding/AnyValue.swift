// Encodes queries and answers, whose types needn't be `BinaryCodable`.

extension ByteWriter {
    /// The bytes of a value whose type may be `BinaryCodable`; nil if it isn't.
    package static func bytes<Value>(of value: Value) -> [UInt8]? {
        guard let type = Value.self as? any BinaryCodable.Type else { return nil }
        func write<Coded: BinaryCodable>(_: Coded.Type) -> [UInt8]? {
            guard let value = value as? Coded else { return nil }
            var writer = ByteWriter()
            value.encode(into: &writer)
            return writer.bytes
        }
        return write(type)
    }
}

extension ByteReader {
    /// Reads a value that another node has written with `ByteWriter.bytes(of:)`. Nil if these
    /// aren't its bytes.
    package static func value<Value>(
        _: Value.Type, of bytes: [UInt8], as content: ByteReader.Content
    ) -> Value? {
        guard let type = Value.self as? any BinaryCodable.Type else { return nil }
        func read<Coded: BinaryCodable>(_: Coded.Type) -> Value? {
            bytes.withUnsafeBytes { bytes -> Value? in
                var reader = ByteReader(bytes)
                reader.content = content
                guard let value = try? Coded(from: &reader), reader.remaining == 0 else {
                    return nil
                }
                return value as? Value
            }
        }
        return read(type)
    }
}
