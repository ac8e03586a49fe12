/// The types of a state machine's requests and their results. Both `StateMachine` and the
/// client-side `KeyspaceSchema` refine this protocol.
@_documentation(visibility: internal)
public protocol RequestTypes {
    /// A write. It goes through the Raft log, and every replica applies it.
    associatedtype Command: BinaryCodable
    /// The result of a command.
    associatedtype Reply: BinaryCodable
    /// A read. One replica answers it, and nothing is logged.
    associatedtype Query: Sendable
    /// The result of a query.
    associatedtype Answer: Sendable
}
