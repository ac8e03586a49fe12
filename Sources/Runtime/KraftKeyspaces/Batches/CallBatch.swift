/// Commands or queries that cross to the loop together. Each succeeds or fails on its own. This class
/// is abstract: its subclasses know who waits.
///
/// The commands for a group on this node travel as a `CommandRun`. Any other request, and any that
/// must be retried, gets a `BatchedCall`, and so the `Caller`'s one retry policy.
///
/// `@unchecked Sendable`: its methods are loop-confined.
package class CallBatch: @unchecked Sendable {
    final let requests: EncodedRequests
    final let keyspace: LoopKeyspace
    /// Nil for commands.
    final let consistency: ReadConsistency?
    /// The time for all attempts of one request.
    final let timeout: Nanoseconds
    final let parent: TraceContext?

    init(
        _ requests: EncodedRequests, _ consistency: ReadConsistency?, in keyspace: LoopKeyspace,
        timeout: Nanoseconds, parent: TraceContext?
    ) {
        (self.requests, self.consistency, self.parent) = (requests, consistency, parent)
        (self.keyspace, self.timeout) = (keyspace, timeout)
    }

    /// False once the request's task was resumed. Then it gets no further attempt.
    func isAwaited(_ index: Int) -> Bool { preconditionFailure("abstract") }
    /// The request is now part of this run or call.
    func began(_ index: Int, in call: GroupCall) { preconditionFailure("abstract") }
    func succeeded(_ index: Int, _ reply: UnsafeRawBufferPointer) {
        preconditionFailure("abstract")
    }
    func failed(_ index: Int, _ error: KraftError) { preconditionFailure("abstract") }
}

/// One request of a `CallBatch` that goes its own way.
///
/// `@unchecked Sendable`: loop-confined.
final class BatchedCall: GroupCall, @unchecked Sendable {
    private let batch: CallBatch
    private let position: Int
    let key: [UInt8]

    init(_ index: Int, of batch: CallBatch) {
        (self.batch, position) = (batch, index)
        key = batch.requests.with(index) { key, _ in Array(key) }
        super.init()
        attempt.payload = batch.requests.with(index) { Array($1) }
        (keepsRetrying, trace.parent) = (true, batch.parent)
        batch.began(index, in: self)
    }

    override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        batch.succeeded(position, reply)
    }

    override func failed(_ error: KraftError) { batch.failed(position, error) }
}
