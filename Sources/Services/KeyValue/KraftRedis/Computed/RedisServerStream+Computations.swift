import KraftKeyValue
import RaftCore

// How the stream begins a computation, and what its owner needs to run it.

extension RedisServerStream {
    mutating func compute(_ computation: RedisComputation) {
        var computation = computation
        computation.limitBytes = answerLimitBytes
        random = StateEncoder.mix(random)
        computation.seed = random
        operation = .computation(RedisComputing(computation))
    }

    mutating func compute(
        _ ended: RedisQueue, _ queued: inout RedisReader, _ facts: () -> RedisFacts
    ) {
        var computation = RedisComputation(
            items: [], isExec: true, watched: ended.watched, version: run.version,
            time: facts().wallTime)
        while queued.next() == .command {
            guard let command = queued.withArgument(0, RedisCommand.init(name:)) else { continue }
            if command.keys.first > 0 || command.isComputed {
                computation.items.append(
                    .command(command, queued.words, database: session.database))
                continue
            }
            var answer = RedisWriter()
            answer.version = run.version
            session.answer(command, queued, &answer, facts: facts)
            computation.items.append(.answer(answer.bytes))
        }
        compute(computation)
    }

    var computing: RedisComputing? {
        if case .computation(let computing) = operation { computing } else { nil }
    }

    /// Whether a computation has begun and has no answer yet. Its first run is empty.
    package var isComputing: Bool { computing != nil }
    /// Computations with the same key here would conflict and retry, so the owner should run them one at
    /// a time. The key can change between two runs.
    package var computedKey: [UInt8]? { computing?.key }
    /// Between runs: whether the computation is listing keys, or has run and may commit next.
    package var isListing: Bool { computing?.isListing == true }
    package var isComputed: Bool { computing?.isComputed == true }
    /// The computation to run now, if any. The owner runs it on another thread and calls
    /// `computed`.
    package var computation: RedisComputation? {
        computing?.isRunning == true ? computing?.computation : nil
    }

    /// Lets the computation that has just begun use this hold after conflicts.
    package mutating func allow(_ hold: KeyHold) { computing?.hold = hold }

    package mutating func computed(_ outcome: RedisComputation.Outcome) {
        computing?.ran(outcome)
        finish()
    }

    /// Ends the computation with an error, unless calls are under way or it has its answer.
    package mutating func giveUpComputation(_ error: String) {
        guard computing?.canGiveUp == true else { return }
        computing?.end(&run) { $0.error(error) }
        finish()
    }
}
