/// A run of a batch's commands. They have one range of a session's numbers.
///
/// A command that fails or meets a lock leaves the run with its ticket. From then on it is a call
/// that has made the same attempt alone.
///
/// `@unchecked Sendable`: loop-confined.
final class CommandRun: CallRun, @unchecked Sendable {
    private let batch: CallBatch
    /// The commands' indexes in the batch.
    let indexes: [Int]
    /// The positions in `indexes` of the commands that have left.
    private var leavers: [Int] = []

    init(_ indexes: [Int], of batch: CallBatch) {
        (self.batch, self.indexes) = (batch, indexes)
        super.init(.write)
        open(count: indexes.count)
    }

    override func withCommands(_ body: (UnsafeBufferPointer<Command>) -> Void) {
        // The run takes its tickets only when it has been admitted.
        let first: SessionPool.Ticket? = progress.ticket
        precondition(first != nil || !progress.isInFlight, "a run is proposed with tickets")
        batch.requests.withAll { request in
            withUnsafeTemporaryAllocation(of: Command.self, capacity: indexes.count) { commands in
                for position in indexes.indices {
                    commands.initializeElement(
                        at: position,
                        to: (first?.advanced(by: position).tag, request(indexes[position])))
                }
                body(UnsafeBufferPointer(rebasing: commands[..<indexes.count]))
            }
        }
    }

    override func answered(_ position: Int, _ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        if batch.keyspace.table.isLocked(reply) {
            leave(position).answered(reply, at: index)
        } else {
            batch.succeeded(indexes[position], reply)
        }
        if end(position) { finish() }
    }

    override func refused(_ position: Int, _ error: KraftError, prepare: (GroupCall) -> Void) {
        let call: GroupCall = leave(position)
        prepare(call)
        call.refused(error)
        if end(position) { finish() }
    }

    private func leave(_ position: Int) -> GroupCall {
        leavers.append(position)
        let call = BatchedCall(indexes[position], of: batch)
        let ticket: SessionPool.Ticket? = progress.ticket?.advanced(by: position)
        call.progress = progress
        (call.progress.key, call.progress.isCancelled) = (
            call.key, !batch.isAwaited(indexes[position])
        )
        (call.progress.ticket, call.attempt.tag) = (ticket, ticket?.tag)
        (call.attempt.contact, call.attempt.epoch) = (attempt.contact, attempt.epoch)
        call.trace = trace
        call.trace.slot = nil
        return call
    }

    private func finish() {
        guard let first = progress.ticket else { return }
        attempt.contact?.sessions.giveBack(executed: first, count: indexes.count, except: leavers)
        if leavers.count < indexes.count { finishTrace(nil) }
    }
}
