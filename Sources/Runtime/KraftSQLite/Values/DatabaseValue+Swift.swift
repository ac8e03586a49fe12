import CKraftSQLite
import Foundation
import KraftBase

/// Converts the types that are arguments and columns without a conformance to `DatabaseValueConvertible`.
///
/// Kraft can't declare that conformance for them. It would replace the one that a program has declared itself,
/// and misread the rows which that program has stored. So a conformance comes first here.
extension DatabaseValue {
    /// - Throws: `DatabaseError` if SQLite has no form for the value.
    static func storing(_ value: Any) throws -> any DatabaseValueConvertible {
        // The casts look through optionals.
        switch value {
        case let own as any DatabaseValueConvertible: return own
        case let optional as any OptionalColumn: return try optional.wrapped.map(storing) ?? null
        case let time as GroupTime:
            // Times must compare with dates, also in a program that has its own form for those.
            let timestamp = Timestamp(time)
            return timestamp.date as Any as? any DatabaseValueConvertible ?? timestamp.text
        case let date as Date:
            if let timestamp = Timestamp(date) { return timestamp.text }
            throw mismatch("a Date must be in the years 0000 to 9999")
        case let id as UUID: return id.uuidString
        case let data as Data: return Array(data)
        case let number as Float: return Double(number)
        case let number as any BinaryInteger:
            if let integer = Int64(exactly: number) { return integer }
            throw mismatch("\(number) is too large for SQLite's integers")
        case let raw as any RawRepresentable: return try storing(raw.rawValue)
        default:
            let remedy: String =
                value is any Sequence
                ? "wrap it in a DatabaseList for IN ?" : "conform it to DatabaseValueConvertible"
            throw mismatch("\(type(of: value)) can't be an argument: \(remedy)")
        }
    }

    /// Converts a column's value, and returns nil if that has another form.
    typealias Conversion = (DatabaseValue) -> Any?

    /// Nil unless the type fits into one column.
    static func conversion(to type: Any.Type) -> Conversion? {
        switch type {
        case let own as any DatabaseValueConvertible.Type: { own.init(databaseValue: $0) as Any? }
        case let optional as any OptionalColumn.Type: optional.conversion
        case is GroupTime.Type:
            conversion(to: Date.self).map { convert in
                { (convert($0) as? Date).flatMap { Timestamp($0) }?.groupTime }
            }
        case is Date.Type: { $0.timestamp?.date }
        case is UUID.Type: { String(databaseValue: $0).flatMap(UUID.init(uuidString:)) }
        case is Data.Type: { [UInt8](databaseValue: $0).map { Data($0) } }
        case is Float.Type:
            {
                Double(databaseValue: $0).flatMap {
                    Float($0).isFinite == $0.isFinite ? Float($0) : nil
                }
            }
        case let number as any BinaryInteger.Type:
            { Int64(databaseValue: $0).flatMap { number.init(exactly: $0) } }
        case let raw as any RawRepresentable.Type: raw.conversion
        default: nil
        }
    }

    private var timestamp: Timestamp? { String(databaseValue: self).flatMap(Timestamp.init(text:)) }

    static func mismatch(_ message: String) -> DatabaseError {
        DatabaseError(message, code: SQLITE_MISMATCH)
    }
}

private protocol OptionalColumn {
    var wrapped: Any? { get }
    static var conversion: DatabaseValue.Conversion? { get }
}

extension Optional: OptionalColumn {
    fileprivate var wrapped: Any? { map { $0 } }

    fileprivate static var conversion: DatabaseValue.Conversion? {
        DatabaseValue.conversion(to: Wrapped.self).map { convert in
            { $0 == .null ? .some(Self.none as Any) : convert($0) }
        }
    }
}

extension RawRepresentable {
    fileprivate static var conversion: DatabaseValue.Conversion? {
        DatabaseValue.conversion(to: RawValue.self).map { convert in
            { convert($0).flatMap { $0 as? RawValue }.flatMap(Self.init(rawValue:)) }
        }
    }
}
