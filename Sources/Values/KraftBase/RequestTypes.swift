/// The requests that a state machine understands, and what it says to them.
public protocol RequestTypes {
    /// Changes the state. Goes into the log.
    associatedtype Command: BinaryCodable
    associatedtype Reply: BinaryCodable
    /// Only looks at the state.
    associatedtype Query: Sendable
    associatedtype Answer: Sendable
}
