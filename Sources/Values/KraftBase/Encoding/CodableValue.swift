/// Gives a `Codable` type the binary encoding that commands, replies and snapshots need. The type
/// only has to declare both conformances:
///
///     enum Command: Codable, BinaryCodable {
///         case set(name: String, percent: Int)
///         case remove(name: String)
///     }
///
/// `docs/value-format.md` describes the bytes, which are the same on every platform. Equal values
/// have equal bytes. How types may change between versions is described in
/// `docs/guides/evolving-commands.md`.
extension BinaryCodable where Self: Codable {
    /// Writes the value. Traps if the type's own `encode(to:)` throws, which a synthesised
    /// `encode(to:)` never does.
    public func encode(into writer: inout ByteWriter) {
        do {
            try ValueWriter.write(self, to: &writer)
        } catch {
            preconditionFailure("\(Self.self) can't be encoded: \(error)")
        }
    }

    /// Reads a value. Throws `Malformed` for damaged bytes, and also for a field that this version
    /// of the type doesn't know, because ignoring the field would let replicas diverge. Unknown
    /// fields are allowed only in replies. A field that the type writes and doesn't read, such as a
    /// constant, is skipped.
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        do {
            self = try ReusableCoder.with(.decoder, or: ValueParts.init) {
                try $0.read(from: &reader)
            }
        } catch { throw error as? ByteReader.Malformed ?? ByteReader.Malformed() }
    }
}

extension ValueParts {
    @inline(never)
    fileprivate func read<Value: Codable>(from reader: inout ByteReader) throws(ByteReader
        .Malformed) -> Value
    {
        let start: UnsafeRawBufferPointer = reader.rest
        try parse(&reader)
        let bytes: Slice<UnsafeRawBufferPointer> = start[..<(start.count - reader.remaining)]
        let value: Value
        do {
            value = try decode(Value.self)
        } catch {
            return try resolve(error: error, bytes: bytes, as: reader.content)
        }
        guard unreadCount != 0 || hasSkippedElement else { return value }
        return try resolve(value: value, bytes: bytes, as: reader.content)
    }
}
