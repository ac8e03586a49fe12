import KraftKeyValue

// `MULTI`, `EXEC`, `DISCARD` and `WATCH`.

extension RedisServerStream {
    mutating func refuseArity(of command: RedisCommand) {
        queue.markForAbort()
        guard command == .exec else { return run.add { $0.wrongArity(command) } }
        queue = RedisQueue()
        run.add {
            $0.error(
                "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "
                    + "command")
        }
    }

    /// Answers `MULTI` or `DISCARD`.
    mutating func addStartOrEnd(_ command: RedisCommand) {
        switch (command, queue.isOpen) {
        case (.multi, true): run.add { $0.error("ERR MULTI calls can not be nested") }
        case (.multi, false):
            queue.open()
            run.add { $0.simple("OK") }
        case (_, true):
            queue = RedisQueue()
            run.add { $0.simple("OK") }
        case (_, false): run.add { $0.error("ERR DISCARD without MULTI") }
        }
    }

    mutating func enqueue(_ command: RedisCommand) {
        guard command.canBeQueued else {
            queue.markForAbort()
            let name = command.rawValue.uppercased()
            return run.add { $0.error("ERR not_implemented \(name) inside MULTI") }
        }
        guard queue.add(command, reader) else {
            queue.markForAbort()
            return refuseSize()
        }
        run.add { $0.simple("QUEUED") }
    }

    private mutating func refuseSize() {
        run.add { $0.error(RedisProblem.tooLargeTransaction.text) }
    }

    /// Adds the queued commands to the run. Returns false if `EXEC` has to wait for the next one.
    mutating func execute(_ facts: () -> RedisFacts) -> Bool {
        guard queue.isOpen else {
            run.add { $0.error("ERR EXEC without MULTI") }
            return true
        }
        guard run.isEmpty else { return false }
        let ended = queue
        queue = RedisQueue()
        guard !ended.mustAbort else {
            run.add { $0.error("EXECABORT Transaction discarded because of previous errors.") }
            return true
        }
        if ended.database != nil { databaseBeforeExec = session.database }
        var queued = RedisReader()
        ended.bytes.withUnsafeBytes { queued.receive($0) }
        guard !ended.isComputed else {
            compute(ended, &queued, facts)
            return true
        }
        advance(RedisExecution(ended, queued, like: run), facts)
        return true
    }

    mutating func advance(_ execution: RedisExecution, _ facts: () -> RedisFacts) {
        operation = .execution(execution)
        guard var whole = execution.advance(&session, facts: facts) else { return }
        whole.counts = run.counts
        (run, operation) = (whole, nil)
    }

    /// Begins to read the versions of the watched keys. Returns false if `WATCH` has to wait for
    /// the next run.
    mutating func watch(_ route: (UnsafeRawBufferPointer) -> Int?) -> Bool {
        guard !queue.isOpen else {
            run.add { $0.error("ERR WATCH inside MULTI is not allowed") }
            return true
        }
        guard run.isEmpty else { return false }
        guard queue.hasRoom(for: reader.count - 1) else {
            refuseSize()
            return true
        }
        if case .failure(let problem) = RedisRun.group(.watch, reader, route) {
            run.add { $0.error(problem.text) }
            return true
        }
        operation = .watch(run.add(keysOf: reader, reading: [.fingerprint], route: route))
        return true
    }

    mutating func endWatch(_ indexes: [Int]) {
        operation = nil
        do throws(RedisProblem) {
            for (number, version) in try run.finishWatch(indexes).enumerated() {
                // The reader still has the command.
                guard let key = KeyValueStore.Key(reader[number + 1]) else { continue }
                queue.watch(key, version: version)
            }
            out.simple("OK")
        } catch {
            out.error(error.text)
        }
    }
}
