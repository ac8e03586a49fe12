import KraftRouting

/// A state machine whose commands are about one key each, so that a `Keyspace` can divide its keys among
/// groups.
///
/// Commands on several keys can be carried out together: see `Keyspace.transaction`. Only these need the methods
/// below, which have defaults. A `RecordStateMachine` is the short way to write one.
public protocol KeyedStateMachine: SplittableStateMachine, KeyspaceSchema {
    /// Whether the reply says that the command was refused. Then the whole transaction that it is part of has no
    /// effect. False by default.
    static func isRefusal(_ reply: Reply) -> Bool

    /// Takes the records of a few keys out of the state, like `split(off:)` for a part. Each entry of a transaction
    /// needs this once or twice. The default looks at all keys of the group, which limits the rate of transactions
    /// from a few thousand keys on.
    mutating func split(off keys: [[UInt8]]) -> Self

    /// Applies a command of a transaction to a machine that has only the transaction's records. Nil
    /// if the command uses a record other than its key's; then the transaction fails. The default
    /// can't tell, and calls `apply`.
    mutating func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply?

    /// How long the answer to a query should wait for the state to change, as a worker waits for a job. Nil, the
    /// default, answers now.
    ///
    /// The replica that has the query asks again whenever it has applied commands. It answers in any case after the
    /// first span that this has returned, and before the request's timeout. Waiting writes nothing to the log.
    func patience(for query: Query) -> Duration?
}

extension KeyedStateMachine {
    public static func isRefusal(_ reply: Reply) -> Bool { false }
    public func patience(for query: Query) -> Duration? { nil }

    public mutating func split(off keys: [[UInt8]]) -> Self { split(off: KeyPart(only: keys)) }

    public mutating func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply?
    {
        apply(command, at: context)
    }
}
