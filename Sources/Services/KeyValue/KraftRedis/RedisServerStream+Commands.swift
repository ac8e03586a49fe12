import KraftBase
import KraftKeyValue
import RaftCore

// How the stream reads a command, authorizes it, and adds it to the run.

extension RedisServerStream {
    /// The database of the next command.
    private var database: Int { queue.database ?? session.database }

    /// Reads the next command. Returns false if there is none.
    mutating func readCommand() -> Bool {
        while true {
            switch reader.next() {
            case .none:
                if isInDoubt, reader.isEmpty { isInDoubt = false }
                return false
            case .command:
                run.counts.commands += 1
                restartCount = 0
                if database > 0, let command = reader.withArgument(0, RedisCommand.init(name:)) {
                    reader.qualify(command, by: KeyDatabase.prefix(of: database))
                }
                return true
            case .tooLarge:
                queue.markForAbort()
                let problem: RedisProblem = reader.hasTooLargeArgument ? .valueSize : .commandSize
                run.add { $0.error(problem.text) }
            case .malformed(let reason):
                run.add { $0.error("ERR Protocol error: \(reason)") }
                session.end()
                return false
            }
        }
    }

    /// Adds the reader's command to the run. Returns false if it has to wait for the next one.
    mutating func add(
        _ route: (UnsafeRawBufferPointer) -> Int?, _ groups: () -> RedisGroups?,
        _ facts: () -> RedisFacts
    ) -> Bool {
        let known = reader.withArgument(0, RedisCommand.init(name:))
        if run.kind == nil { firstCommand = known }
        if known == nil, reader.withArgument(0, RedisCommand.isHTTP) {
            run.add { $0.error("ERR this is not an HTTP port") }
            session.end()
            return true
        }
        if let authorizer, let isDone = refuse(known, authorizer) { return isDone }
        guard let command = known else {
            queue.markForAbort()
            run.add { $0.unknownCommand(reader) }
            return true
        }
        guard command.accepts(reader.count) else {
            refuseArity(of: command)
            return true
        }
        if isInDoubt, queue.isOpen { queue.markForAbort() }
        switch command {
        case .memory where reader.word(1) != "usage" || reader.count < 3:
            queue.markForAbort()
            run.add { $0.error("ERR not_implemented MEMORY has only USAGE key") }
        case .object where reader.word(1) != "encoding" || reader.count != 3:
            queue.markForAbort()
            run.add { $0.error("ERR not_implemented OBJECT has only ENCODING key") }
        case .client where queue.isOpen && reader.word(1) == "list",
            .command where queue.isOpen && reader.count > 1 && reader.word(1) == "docs":
            // These answers are long, and `EXEC` would hold thousands of them at once.
            queue.markForAbort()
            let name: String = "\(command.rawValue) \(reader.word(1))".uppercased()
            run.add { $0.error("ERR not_implemented \(name) inside MULTI") }
        case .multi, .discard: addStartOrEnd(command)
        case .exec: return execute(facts)
        case .watch: return watch(route)
        case .quit, .reset: return answer(command, facts)
        default:
            guard queue.isOpen else { return addAtOnce(command, route, groups, facts) }
            enqueue(command)
        }
        return true
    }

    /// Authorizes the reader's command. Returns nil if it may be executed, true if it was answered
    /// with an error, and false if it must wait for its token to be looked up.
    mutating func refuse(_ command: RedisCommand?, _ authorizer: any RedisAuthorizer)
        -> Bool?
    {
        var refusal: String?
        if command == .auth, queue.isOpen {
            refusal = "ERR not_implemented AUTH inside MULTI"
        } else if let command, !queue.isOpen, let token = reader.token(of: command) {
            guard let isValid = authorizer.signIn(token) else { return false }
            if !isValid { refusal = RedisSession.wrongPassword }
        } else if command == .exec, let key = queue.writtenKey {
            refusal = authorizer.refusal(ofKey: key, isWrite: true)
        }
        guard let refusal = refusal ?? authorizer.refusal(of: command, reader) else { return nil }
        if command == .exec { queue = RedisQueue() } else { queue.markForAbort() }
        run.add { $0.error(refusal) }
        return true
    }

    /// Adds a command that isn't queued by `MULTI`. Returns false if it has to wait for the next
    /// run.
    private mutating func addAtOnce(
        _ command: RedisCommand, _ route: (UnsafeRawBufferPointer) -> Int?,
        _ groups: () -> RedisGroups?, _ facts: () -> RedisFacts
    ) -> Bool {
        if isInDoubt, command.keys.first > 0 || command.isOnAllKeys || command.isComputed {
            run.add { $0.error(RedisProblem.behindUnknownOutcome.text) }
            return true
        }
        if isClientGone, command.keys.first > 0 || command.isOnAllKeys, !command.isWrite,
            !command.isComputed
        {
            run.add { $0.null() }
            return true
        }
        guard command.keyCount(among: reader.count) <= RedisRun.keyLimit else {
            run.add {
                $0.error("ERR too_large a command may have \(RedisRun.keyLimit) keys")
            }
            return true
        }
        // The queue must see this read, so it can't go into an entry of writes.
        if queue.watchesMissingKeys, !command.isWrite, run.kind == .writes { return false }
        switch command {
        case .mget, .exists, .touch: return read(command, after: RedisRounds(), route)
        case .info: return inform(groups, facts)
        case .copy, .eval, .evalsha, .rename, .renamenx, .script:
            guard run.isEmpty else { return false }
            let item = RedisComputation.Item.command(command, reader.words, database: database)
            compute(RedisComputation(items: [item], version: run.version, time: facts().wallTime))
            return true
        default: break
        }
        if reader.count > RedisRun.quickArgumentLimit, let write = RedisLongWrite(command, reader) {
            if run.isEmpty { operation = .longWrite(write) }
            return run.isEmpty
        }
        guard command.keys.first == 0 else { return run.add(command, reader, route: route) }
        if command.isOnAllKeys { return add(onAllKeys: command, groups) }
        return answer(command, facts)
    }

    /// Answers a command that needs no group.
    private mutating func answer(_ command: RedisCommand, _ facts: () -> RedisFacts) -> Bool {
        if command.waitsForOthers, !run.isEmpty { return false }
        if command == .reset {
            queue = RedisQueue()
            authorizer?.signOut()
        }
        if command == .unwatch { queue.unwatch() }
        run.add { session.answer(command, reader, &$0, facts: facts) }
        out.version = run.version
        return true
    }

    /// Adds `INFO`. It asks the groups only if it needs their key counts, and the client may see
    /// them.
    private mutating func inform(_ groups: () -> RedisGroups?, _ facts: () -> RedisFacts) -> Bool {
        guard run.isEmpty else { return false }
        guard authorizer?.hidesKeys != true, reader.asksFor(section: "keyspace"),
            let groups = groups()
        else {
            return answer(.info, facts)
        }
        run.add(information: facts().information(reader), groups)
        return true
    }

    private mutating func add(
        onAllKeys command: RedisCommand, _ groups: () -> RedisGroups?
    ) -> Bool {
        guard run.isEmpty else { return false }
        guard let groups = groups() else {
            run.add { $0.error(RedisProblem.unknownGroups.text) }
            return true
        }
        guard command == .scan || command == .keys else {
            random = StateEncoder.mix(random)
            if command.isWrite, groups.numbers.count > 1, reader.isValidFlush {
                let only: Int? = command == .flushall ? nil : database
                operation = .flush(RedisFlush(id: random, database: only, groups))
                return true
            }
            return run.add(onAllKeys: command, reader, groups, database: database, random: random)
        }
        do throws(RedisProblem) {
            let walk = try RedisWalk(command, reader, groups, database: database)
            walk.answerLimitBytes = min(
                RedisWalk.answerLimitBytes,
                (answerLimitBytes < RedisRun.replyLimitBytes ? 2 : 4) * answerLimitBytes)
            walk.isFiltered = authorizer?.hidesKeys == true
            if walk.isOver { run.add { walk.write(to: &$0) } } else { operation = .walk(walk) }
        } catch {
            run.add { $0.error(error.text) }
        }
        return true
    }

    /// Adds the next step of the `SCAN` or `KEYS` in progress, or its answer if it is over.
    mutating func addStep(of walk: RedisWalk, _ groups: () -> RedisGroups?) {
        if let groups = groups() { walk.checkRouting(groups) }
        guard walk.isOver else { return run.add(walk) }
        operation = nil
        run.add { walk.write(to: &$0) }
    }

    /// Adds a command that only reads keys. Returns false if it has to wait for the next run.
    mutating func read(
        _ command: RedisCommand, after earlier: RedisRounds,
        _ route: (UnsafeRawBufferPointer) -> Int?
    ) -> Bool {
        if let read = RedisLongRead(command, reader) {
            if run.isEmpty { operation = .longRead(read) }
            return run.isEmpty
        }
        let isLong: Bool = earlier.replies.contains { $0.count > Transaction.sizeLimitBytes }
        let limit = isLong ? RedisRounds.longLimit : RedisRounds.limit
        let found: Result<Int?, RedisProblem> = RedisRun.group(command, reader, route)
        guard earlier.count < limit, case .success(nil) = found else {
            let onlyGroup: Int? = try? found.get()
            let isGivenUp = isLong && earlier.count == limit
            guard isGivenUp else { return run.add(command, reader) { onlyGroup ?? route($0) } }
            run.add { $0.error(RedisProblem.changingKeys.text) }
            return true
        }
        guard run.isEmpty else { return false }
        let part: StoreReads.Part = command == .mget ? .value : .presence
        let indexes = run.add(keysOf: reader, reading: [.stamp, part], route: route)
        operation = .read(command, indexes, earlier: earlier)
        return true
    }

    mutating func endRound(
        _ command: RedisCommand, _ indexes: [Int], after earlier: RedisRounds
    ) {
        let replies: [[UInt8]] = run.calls.map(\.replies.bytes)
        if replies == earlier.replies || run.calls.contains(where: { $0.error != nil }) {
            operation = nil
            return run.finish(command, indexes, &out)
        }
        let bytes: Int = replies.reduce(0) { $0 + $1.count }
        let rounds = RedisRounds(count: earlier.count + 1, replies: replies, heldBytes: bytes)
        operation = .read(command, [], earlier: rounds)
        run.removeAll()
    }
}
