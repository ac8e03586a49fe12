/// What a program must know about a keyspace (a set of keys that several groups share) to use it:
/// the types of its requests and answers, and the key by which each request is routed.
///
/// Each `KeyedStateMachine` is a schema. Programs outside the cluster don't need the state machine.
/// Give them a type that conforms only to this protocol, and share its request types with the
/// servers.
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
    /// The only key whose records the command reads and changes. A state machine's `split(off:)`
    /// must keep these records together with the key.
    static func key(of command: Command) -> [UInt8]

    /// The key that the query is about. Nil if it is about all keys: then only `Keyspace.readAll`
    /// answers it.
    static func key(of query: Query) -> [UInt8]?
}
