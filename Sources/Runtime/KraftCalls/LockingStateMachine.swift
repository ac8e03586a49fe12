/// A state machine that keeps the locks of transactions itself and reads its own encoded queries,
/// like the key-value store. See `KraftMultiRaft.adoptKeyspace`.
@_documentation(visibility: internal)
public protocol LockingStateMachine: StateMachine, Sendable {
    /// The whole reply to a command that had no effect, because a transaction has locked one of its
    /// keys.
    static var lockedReply: [UInt8] { get }

    /// Answers a query. May rearrange the machine's memory, but must not change its state.
    ///
    /// - Parameter query: The encoded query.
    /// - Parameter now: The group's time.
    /// - Parameter lastLock: The query ignores locks that were taken after this log index.
    /// - Returns: The answer, or why there is none yet.
    mutating func answer(
        encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex
    ) -> EncodedAnswer

    /// The keys whose locks would block a command, without duplicates. They let the command queue
    /// for those locks. Nil, the default, means that the keys are unknown.
    static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]?
}

extension LockingStateMachine {
    public static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]? { nil }
}

/// A `LockingStateMachine` whose commands and queries may be batches. Each of their keys counts as load.
package protocol BatchingStateMachine: SendableMetatype {
    /// These visit a key as often as the batch has it.
    static func visitKeys(
        ofCommand command: UnsafeRawBufferPointer, _ visit: (UnsafeRawBufferPointer) -> Void)
    static func visitKeys(
        ofQuery query: UnsafeRawBufferPointer, _ visit: (UnsafeRawBufferPointer) -> Void)
}

/// The result of running an encoded query on a state machine.
@_documentation(visibility: internal)
public enum EncodedAnswer: Sendable {
    case bytes([UInt8])
    /// A key is locked by a transaction that may have committed, but hasn't been applied to the key
    /// yet. The query is repeated soon, with this index as its `lastLock`.
    case locked(upTo: LogIndex)
    case failed(KraftError)
    /// A long poll that may wait this long: see `KeyedStateMachine.longPollTimeout(for:)`. The
    /// machine is asked again when it has changed.
    case waiting(Duration)
    /// A slow query: see `StateMachine.isSlow`. The closure runs off the loop, and the closure that
    /// it returns runs on the loop.
    case slow(@Sendable () -> @Sendable () -> EncodedAnswer)
}

/// A query that reads a `LockingStateMachine` directly if the replica is on this node, so that
/// nothing is encoded.
@_documentation(visibility: internal)
open class MachineRead<Machine: LockingStateMachine>: GroupCall, @unchecked Sendable {
    /// If it returns true, the call succeeds with an empty reply. Otherwise its `encodedQuery` is
    /// answered.
    open func read(_ machine: borrowing Machine, at now: GroupTime) -> Bool { false }
}
