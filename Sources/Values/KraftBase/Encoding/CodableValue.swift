/// A type that is `Codable` needs nothing else:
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
    /// Traps if the type's own `encode(to:)` throws. The one that the compiler synthesises doesn't.
    public func encode(into writer: inout ByteWriter) {
        do {
            try ValueWriter.write(self, to: &writer)
        } catch {
            preconditionFailure("\(Self.self) can't be encoded: \(error)")
        }
    }

    /// Also throws `Malformed` for anything that this version of the type doesn't know, unless it
    /// reads a reply. Ignoring it would let replicas diverge.
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let parts = try ValueParts(from: &reader)
        do {
            self = try ValueDecoder(parts: parts, partIndex: 0).decode(Self.self)
        } catch {
            throw ByteReader.Malformed()
        }
        guard reader.content == .reply || parts.unreadCount == 0 else {
            throw ByteReader.Malformed()
        }
    }
}
