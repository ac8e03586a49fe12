/// The answer to a query of a `SQLiteMachine`: what `SQLiteModel.answer` has returned or thrown. A
/// state machine's query can't throw, so the error travels as a value. Call `get` to unwrap it.
///
/// A client names this type as the `Answer` of its `KeyspaceSchema`, and needs no SQLite for that.
public enum SQLiteAnswer<Value: Sendable>: Sendable {
    case value(Value)
    /// The description of the error.
    case refused(String)

    /// Returns the query's value.
    ///
    /// - Throws: `badRequest` if the query has thrown.
    public func get() throws(KraftError) -> Value {
        switch self {
        case .value(let value): return value
        case .refused(let reason): throw KraftError(.badRequest, reason)
        }
    }
}

extension SQLiteAnswer: Equatable where Value: Equatable {}

extension SQLiteAnswer: BinaryCodable where Value: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .value(let value):
            writer.write(UInt8(0))
            value.encode(into: &writer)
        case .refused(let reason):
            writer.write(UInt8(1))
            reason.encode(into: &writer)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 0: self = .value(try Value(from: &reader))
        case 1: self = .refused(try String(from: &reader))
        default: throw ByteReader.Malformed()
        }
    }
}
