/// What a program must know about a keyspace to use it: the requests, the answers, and the keys that these are
/// about.
///
/// Each `KeyedStateMachine` is one. Programs outside the cluster don't need the state machine: give them a type
/// that has only this, and share its types with the servers.
///
/// ```swift
/// enum Bank: KeyspaceSchema {
///     struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
///     typealias Command = Deposit
///     typealias Reply = Int
///     typealias Query = String
///     typealias Answer = Int
///
///     static func key(of deposit: Deposit) -> [UInt8] { Array(deposit.account.utf8) }
///     static func key(of account: String) -> [UInt8]? { Array(account.utf8) }
/// }
/// ```
public protocol KeyspaceSchema: RequestTypes, Sendable {
    /// The only key whose records the command reads and changes. A state machine's `split(off:)` must put them
    /// into the part that contains it.
    static func key(of command: Command) -> [UInt8]

    /// The key that the query is about. Nil if it is about all keys: then only `Keyspace.readAll` answers it.
    static func key(of query: Query) -> [UInt8]?
}
