import KraftRouting

/// A state machine whose commands are about one key each, so that a `Keyspace` can divide its keys
/// among groups.
///
/// `Keyspace.transaction` executes commands on several keys atomically. The methods below serve
/// transactions and long polls, and all have defaults. `RecordStateMachine` is the shortest way to
/// write a keyed machine.
public protocol KeyedStateMachine: SplittableStateMachine, KeyspaceSchema {
    /// Which keys belong together, so that one call may use them all. Only a `RecordStateMachine` and a
    /// `SQLiteModel` can declare this. By default, a call may use only its own key.
    /// See docs/guides/choosing-keys.md.
    static var partitionKey: PartitionKey { get }

    /// Whether the reply means that the command was refused. A transaction with a refused command
    /// has no effect at all. False by default.
    static func isRefusal(_ reply: Reply) -> Bool

    /// Takes the records of a few keys out of the state, as `split(off:)` does for a `KeyPart`.
    /// Each log entry of a transaction calls this once or twice. The default scans all keys of the
    /// group, which limits the rate of transactions once a group has a few thousand keys.
    mutating func split(off keys: [[UInt8]]) -> Self

    /// Applies a command of a transaction to a machine that has only the transaction's records.
    ///
    /// - Returns: The reply, or nil if the command used any record other than that of its own key.
    ///   Nil fails the transaction. The default calls `apply`. A transaction whose commands
    ///   leave the state of a further key behind fails too.
    mutating func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply?

    /// Turns a query into a long poll: returns how long the query should wait for the state to
    /// change, for example until a queue has a job. Nil, the default, answers at once.
    ///
    /// The replica that holds the query calls this method again whenever it has applied commands.
    /// It answers at the latest after the first duration that the method returned, and before the
    /// request's timeout. Waiting writes nothing to the log.
    func longPollTimeout(for query: Query) -> Duration?
}

extension KeyedStateMachine {
    public static var partitionKey: PartitionKey { .undeclared }

    public static func isRefusal(_ reply: Reply) -> Bool { false }

    public func longPollTimeout(for query: Query) -> Duration? { nil }

    public mutating func split(off keys: [[UInt8]]) -> Self { split(off: KeyPart(only: keys)) }

    public mutating func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply?
    {
        apply(command, at: context)
    }
}
