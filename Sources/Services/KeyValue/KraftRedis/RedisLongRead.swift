import KraftKeyValue

/// Executes an `MGET`, `EXISTS` or `TOUCH` of many thousands of keys, in steps between which the node
/// serves others. The reader keeps the command meanwhile.
///
/// The steps build one call for each group, and later the answer. A group answers its call from one
/// state, so keys of one group take one round. Keys of several are read until two rounds agree,
/// or else in a transaction: see `RedisRounds`.
final class RedisLongRead {
    static let stepKeyCount: Int = 8_192

    private let command: RedisCommand
    /// The routing under which `request` was built. A group's number means nothing under another one.
    private var routing: RedisGroups?
    /// The calls that each round sends, and the index of each key's call.
    private var request: RedisRun = RedisRun()
    private var callIndexes: [Int] = []
    /// Whether the keys are in several groups, so that their stamps are read too.
    private var hasStamps: Bool = false
    private var lastRound: RedisRun = RedisRun()
    private var roundCount: Int = 0
    private var restartCount: Int = 0
    /// Whether `lastRound` has the replies for the answer.
    private var isSettled: Bool = false
    private var answer: RedisWriter = RedisWriter()
    private var answeredCount: Int = 0
    private var foundCount: Int = 0

    /// Nil unless the reader's command is that long, and valid.
    init?(_ command: RedisCommand, _ reader: borrowing RedisReader) {
        guard reader.count - 1 > RedisLongRead.stepKeyCount,
            case .success = RedisRun.group(command, reader, { _ in 0 })
        else { return nil }
        self.command = command
    }

    /// The answer counts before it is built, so that other clients don't take its room meanwhile.
    var heldBytes: Int {
        lastRound.heldBytes + max(answer.bytes.count, isSettled ? lastRound.heldBytes : 0)
    }

    var needsAnotherRound: Bool { roundCount > 0 && !isSettled }

    /// The builder of the transaction that replaces this read, once too many rounds have differed.
    var lockingRead: RedisLongWrite? {
        isSettled || roundCount < RedisRounds.limit ? nil : RedisLongWrite(reading: command)
    }

    /// Takes one step, which may put a round into the empty `run`. The last one writes the answer, and
    /// returns true.
    func advance(
        _ reader: borrowing RedisReader, _ run: inout RedisRun, _ out: inout RedisWriter,
        route: (UnsafeRawBufferPointer) -> Int?, groups: () -> RedisGroups?
    ) -> Bool {
        do throws(RedisProblem) {
            if isSettled { return try continueAnswer(&out, &run.counts) }
            guard roundCount < RedisRounds.longLimit, restartCount < RedisServerStream.restartLimit
            else {
                throw .changingKeys
            }
            let current: RedisGroups? = groups()
            if current != routing, !callIndexes.isEmpty { restart(withStamps: false) }
            routing = current
            if callIndexes.count < reader.count - 1 {
                try continueRequest(reader, route)
            } else {
                beginRound(&run)
            }
            return false
        } catch {
            out.error(error.text)
            return true
        }
    }

    /// Takes the replies of a complete round, and empties the run.
    func endRound(_ run: inout RedisRun) {
        isSettled =
            !hasStamps || run.calls.contains { $0.error != nil }
            || run.calls.elementsEqual(lastRound.calls) { $0.replies.bytes == $1.replies.bytes }
        (lastRound, roundCount) = (run, roundCount + 1)
        run.removeAll()
    }

    private func restart(withStamps: Bool) {
        (request, callIndexes, lastRound) = (RedisRun(), [], RedisRun())
        (hasStamps, restartCount) = (withStamps, restartCount + 1)
    }

    private func continueRequest(
        _ reader: borrowing RedisReader, _ route: (UnsafeRawBufferPointer) -> Int?
    ) throws(RedisProblem) {
        let keys: Range<Int> = (1 + callIndexes.count..<reader.count).prefix(Self.stepKeyCount)
        let part: StoreReads.Part = command == .mget ? .value : .presence
        let parts: [StoreReads.Part] = hasStamps ? [.stamp, part] : [part]
        var isRouted: Bool = true
        callIndexes += request.add(keysOf: reader, in: keys, reading: parts) { key in
            let group: Int? = route(key)
            if group == nil { isRouted = false }
            return group
        }
        guard isRouted else { throw .unknownGroupOfKey }
        if request.calls.count > 1, !hasStamps { restart(withStamps: true) }
    }

    private func beginRound(_ run: inout RedisRun) {
        run.begin(.reads, nil)
        for call in request.calls { run.addCall(of: call.group) { $0 = call } }
        // After two rounds that differ, the groups are being written. With pauses, no two might agree.
        run.isPaced = roundCount < 2
    }

    private func continueAnswer(
        _ out: inout RedisWriter, _ counts: inout RedisCounts
    ) throws(RedisProblem) -> Bool {
        if answeredCount == 0, command == .mget {
            answer.version = out.version
            answer.array(callIndexes.count)
        }
        let indexes: ArraySlice<Int> = callIndexes[answeredCount...].prefix(Self.stepKeyCount)
        foundCount += try lastRound.takeReplies(to: command, indexes, hasStamps: hasStamps, &answer)
        answeredCount += indexes.count
        guard answeredCount == callIndexes.count else { return false }
        if command == .mget {
            counts.hits += foundCount
            counts.misses += answeredCount - foundCount
        } else {
            answer.number(Int64(foundCount))
        }
        if out.bytes.isEmpty { out.bytes = answer.bytes } else { out.bytes += answer.bytes }
        return true
    }
}
