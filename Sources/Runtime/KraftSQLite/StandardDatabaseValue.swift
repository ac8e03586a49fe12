import Foundation
import KraftBase

/// Lets `GroupTime`, `Date`, `UUID` or `Data` be an argument of a statement, and a column of a row.
///
/// These types have the members already, so a program only declares the conformance:
/// `extension Date: @retroactive StandardDatabaseValue {}`. Kraft doesn't declare it, because that would
/// replace a program's own conformance to `DatabaseValueConvertible`, and misread the rows that it has stored.
public protocol StandardDatabaseValue: DatabaseValueConvertible {
    /// The value as Kraft stores this type.
    var standardDatabaseValue: DatabaseValue { get }
    /// Nil if the value isn't in that form.
    init?(standardDatabaseValue: DatabaseValue)
}

extension StandardDatabaseValue {
    public var databaseValue: DatabaseValue { standardDatabaseValue }
    public init?(databaseValue: DatabaseValue) { self.init(standardDatabaseValue: databaseValue) }
}

extension GroupTime {
    /// An integer of milliseconds since 1970. The largest one stands for `never`.
    public var standardDatabaseValue: DatabaseValue { .integer(Int64(clamping: milliseconds)) }
    public init?(standardDatabaseValue: DatabaseValue) {
        guard case .integer(let value) = standardDatabaseValue, value >= 0 else { return nil }
        self = value == .max ? .never : GroupTime(milliseconds: UInt64(value))
    }
}

extension Date {
    /// An integer of milliseconds since 1970, rounded to the nearest. `NULL` if no integer holds it.
    public var standardDatabaseValue: DatabaseValue {
        Int64(exactly: (timeIntervalSince1970 * 1_000).rounded()).databaseValue
    }
    public init?(standardDatabaseValue: DatabaseValue) {
        guard case .integer(let value) = standardDatabaseValue else { return nil }
        self.init(timeIntervalSince1970: Double(value) / 1_000)
    }
}

extension UUID {
    /// The text of `uuidString`.
    public var standardDatabaseValue: DatabaseValue { .text(uuidString) }
    public init?(standardDatabaseValue: DatabaseValue) {
        guard case .text(let text) = standardDatabaseValue else { return nil }
        self.init(uuidString: text)
    }
}

extension Data {
    /// A blob.
    public var standardDatabaseValue: DatabaseValue { .blob(Array(self)) }
    public init?(standardDatabaseValue: DatabaseValue) {
        guard case .blob(let bytes) = standardDatabaseValue else { return nil }
        self.init(bytes)
    }
}
