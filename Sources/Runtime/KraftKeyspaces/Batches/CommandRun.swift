/// The first attempt of a batch's commands for one group that has a replica on this node. They share
/// a route, a deadline, a trace, and one range of a session's numbers. Each is an entry of its own.
///
/// A command that fails or meets a lock leaves the run with its ticket. From then on it is a call
/// that has made the same attempt alone.
///
/// `@unchecked Sendable`: loop-confined.
package final class CommandRun: GroupCall, @unchecked Sendable {
    /// The most commands. Several runs fit into a session's window.
    static let limit: Int = SessionNumbers.limit / 4

    private let batch: CallBatch
    /// The commands' indexes in the batch.
    let indexes: [Int]
    /// Exclusivity is unchecked, because accesses can't overlap and each command makes several.
    @exclusivity(unchecked) package private(set) var openCount: Int
    /// The positions in `indexes` of the commands that have left.
    private var leavers: [Int] = []
    /// One bit for each position whose attempt has ended.
    @exclusivity(unchecked) private var ended: UInt64 = 0

    init(_ indexes: [Int], of batch: CallBatch) {
        precondition(indexes.count <= UInt64.bitWidth, "a run is too long")
        (self.batch, self.indexes, openCount) = (batch, indexes, indexes.count)
    }

    package typealias Command = (tag: SessionTag, bytes: UnsafeRawBufferPointer)

    /// Lends the commands in the order of their positions.
    package func withCommands(_ body: (UnsafeBufferPointer<Command>) -> Void) {
        guard let first = progress.ticket else { preconditionFailure("a run has tickets") }
        batch.requests.withAll { request in
            withUnsafeTemporaryAllocation(of: Command.self, capacity: indexes.count) { commands in
                for position in indexes.indices {
                    commands.initializeElement(
                        at: position,
                        to: (first.advanced(by: position).tag, request(indexes[position])))
                }
                body(UnsafeBufferPointer(rebasing: commands[..<indexes.count]))
            }
        }
    }

    package func answered(_ position: Int, _ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        if batch.keyspace.table.isLocked(reply) {
            leave(position).answered(reply, at: index)
        } else {
            batch.succeeded(indexes[position], reply)
        }
        end(position)
    }

    /// - Parameter prepare: Gets the command's own call, before that learns of the error.
    package func refused(
        _ position: Int, _ error: KraftError, prepare: (GroupCall) -> Void = { _ in }
    ) {
        let call: GroupCall = leave(position)
        prepare(call)
        call.refused(error)
        end(position)
    }

    /// Ends the attempts that the engine will never complete.
    package func abandon(_ error: KraftError) {
        for position in indexes.indices where ended & 1 << position == 0 {
            refused(position, error)
        }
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

    private func end(_ position: Int) {
        precondition(ended & 1 << position == 0, "a command of a run has ended twice")
        ended |= 1 << position
        openCount -= 1
        guard openCount == 0, let first = progress.ticket else { return }
        attempt.contact?.sessions.giveBack(executed: first, count: indexes.count, except: leavers)
        if leavers.count < indexes.count { finishTrace(nil) }
    }
}
