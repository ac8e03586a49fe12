/// A state machine that keeps the locks of transactions itself and reads its own encoded queries, like the key-value
/// store. See `KraftMultiRaft.adoptKeyspace`.
public protocol LockingStateMachine: StateMachine, Sendable {
    /// The whole reply to a command that had no effect, because a transaction has locked one of its keys.
    static var lockedReply: [UInt8] { get }

    /// Answers a query. May rearrange the machine's memory, but must not change its state.
    ///
    /// - `lastLock`: locks that were taken by later entries don't matter.
    mutating func answer(
        encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex
    ) -> EncodedAnswer

    /// The keys whose locks would refuse a command, each once. Then it can wait in line for them. Nil, as by default,
    /// if they aren't known.
    static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]?
}

extension LockingStateMachine {
    public static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]? { nil }
}

public enum EncodedAnswer: Sendable {
    case bytes([UInt8])
    /// A transaction that may already be committed hasn't reached a key yet. The query is asked again soon, with this
    /// as its `lastLock`.
    case locked(upTo: LogIndex)
    case failed(KraftError)
    /// See `KeyedStateMachine.patience(for:)`. The machine is asked again when it has changed.
    case waiting(Duration)
    /// See `StateMachine.isSlow`. This runs on a worker, and what it returns on the loop.
    case slow(@Sendable () -> @Sendable () -> EncodedAnswer)
}

/// A query that looks at a `LockingStateMachine` itself if the replica is on this node, so that nothing is encoded.
open class MachineRead<Machine: LockingStateMachine>: GroupCall, @unchecked Sendable {
    /// If it returns true, the call succeeds with an empty reply. Otherwise its `encodedQuery` is answered.
    open func read(_ machine: borrowing Machine, at now: GroupTime) -> Bool { false }
}
