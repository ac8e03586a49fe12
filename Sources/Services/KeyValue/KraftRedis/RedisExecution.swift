/// Adds the commands of an `EXEC` to its transaction. Thousands of them take several steps, between which
/// the node serves others. Nothing is sent before the transaction is whole.
final class RedisExecution {
    private static let stepArgumentCount: Int = 8_192

    private var queued: RedisReader
    private var run: RedisRun

    /// - Parameter empty: A run with the connection's settings.
    init(_ queue: RedisQueue, _ queued: consuming RedisReader, like empty: RedisRun) {
        self.queued = queued
        run = empty
        run.begin(queue)
    }

    /// Takes one step. The last one returns the run.
    func advance(_ session: inout RedisSession, facts: () -> RedisFacts) -> RedisRun? {
        var argumentCount: Int = 0
        while argumentCount < RedisExecution.stepArgumentCount {
            guard queued.next() == .command else { return run }
            argumentCount += queued.count
            guard let command = queued.withArgument(0, RedisCommand.init(name:)) else { continue }
            if command.keys.first > 0 {
                run.add(queued: command, queued)
            } else {
                run.add { session.answer(command, queued, &$0, facts: facts) }
            }
        }
        return nil
    }
}
