/// Many values as the one argument of `IN ?`, which has no parentheses.
///
/// <!-- snippet:
/// func use(_ db: Database, _ names: [String]) throws {
///     …
/// }
/// -->
/// ```swift
/// for name in try db.rows("SELECT name FROM accounts WHERE name IN ?", DatabaseList(names), as: String.self) {
///     print(name)
/// }
/// ```
///
/// The statement is prepared once for lists of any length, from 0 to 100,000 values. If the column is a key
/// column, the statement names each value as a key. A list can't be stored or read: any other use of it throws.
public struct DatabaseList: DatabaseValueConvertible, Sendable {
    static let countLimit: Int = 100_000

    let values: [DatabaseValue]

    /// Takes the values of an array, a set or any other sequence.
    public init(_ values: some Sequence<some DatabaseValueConvertible>) {
        self.values = values.map(\.databaseValue)
    }

    /// Takes values that need no conformance to be arguments, such as `UUID`s.
    ///
    /// - Throws: `DatabaseError` for values of any other type.
    @_disfavoredOverload
    public init(_ values: some Sequence<some Sendable>) throws {
        self.values = try values.map { try DatabaseValue.storing($0).databaseValue }
    }

    /// Always `null`, because SQLite has no value for a list.
    public var databaseValue: DatabaseValue { .null }

    /// Always nil.
    public init?(databaseValue: DatabaseValue) { nil }
}
