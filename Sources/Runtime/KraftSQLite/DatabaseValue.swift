/// A value as SQLite stores it.
public enum DatabaseValue: Hashable, Sendable {
    /// SQL's `NULL`.
    case null
    /// A signed integer of 64 bits: SQLite's `INTEGER`.
    case integer(Int64)
    /// A floating-point number of 64 bits: SQLite's `REAL`.
    case real(Double)
    /// A string: SQLite's `TEXT`.
    case text(String)
    /// Bytes that are stored as they are: SQLite's `BLOB`.
    case blob([UInt8])
}

/// A type that can be an argument of a statement, and a column of a row.
///
/// `Int`, `Int64`, `Double`, `Bool`, `String`, `[UInt8]`, `DatabaseValue` and their optionals are
/// such types. An enum with one of them as its raw value only has to declare the conformance.
/// `GroupTime`, `Date`, `UUID` and `Data` need none. If a program declares one, its form counts.
public protocol DatabaseValueConvertible {
    /// The value as it is bound to a statement's parameter.
    var databaseValue: DatabaseValue { get }
    /// Nil if the value is of another type.
    init?(databaseValue: DatabaseValue)
}

extension DatabaseValue: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { self }
    public init(databaseValue: DatabaseValue) { self = databaseValue }
}

extension Int64: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .integer(self) }
    public init?(databaseValue: DatabaseValue) {
        guard case .integer(let value) = databaseValue else { return nil }
        self = value
    }
}

extension Int: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .integer(Int64(self)) }
    public init?(databaseValue: DatabaseValue) {
        guard case .integer(let value) = databaseValue else { return nil }
        self.init(exactly: value)
    }
}

extension Bool: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .integer(self ? 1 : 0) }
    public init?(databaseValue: DatabaseValue) {
        guard case .integer(let value) = databaseValue else { return nil }
        self = value != 0
    }
}

extension Double: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .real(self) }
    public init?(databaseValue: DatabaseValue) {
        switch databaseValue {
        case .real(let value): self = value
        case .integer(let value): self = Double(value)
        default: return nil
        }
    }
}

extension String: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .text(self) }
    public init?(databaseValue: DatabaseValue) {
        guard case .text(let value) = databaseValue else { return nil }
        self = value
    }
}

extension [UInt8]: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .blob(self) }
    public init?(databaseValue: DatabaseValue) {
        guard case .blob(let value) = databaseValue else { return nil }
        self = value
    }
}

extension Optional: DatabaseValueConvertible where Wrapped: DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { self?.databaseValue ?? .null }
    public init?(databaseValue: DatabaseValue) {
        if databaseValue == .null {
            self = .none
        } else if let value = Wrapped(databaseValue: databaseValue) {
            self = .some(value)
        } else {
            return nil
        }
    }
}

extension DatabaseValueConvertible
where Self: RawRepresentable, RawValue: DatabaseValueConvertible {
    /// The stored form of the raw value.
    public var databaseValue: DatabaseValue { rawValue.databaseValue }
    public init?(databaseValue: DatabaseValue) {
        guard let raw = RawValue(databaseValue: databaseValue) else { return nil }
        self.init(rawValue: raw)
    }
}
