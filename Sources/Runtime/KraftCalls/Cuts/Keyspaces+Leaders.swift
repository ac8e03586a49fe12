/// Runs the steps of a `PauseService` on all adapters of a node, for a backup. A report's steps come as
/// calls to single groups instead.
extension Keyspaces {
    /// One try of a step. The index is that of the last answer `locked`.
    typealias PauseStep = @Sendable (PauseService, LedReplica, LogIndex) -> EncodedAnswer

    /// Repeats a step for each of some groups that this node leads, until all have answered.
    ///
    /// - Parameter lateError: Thrown if a group hasn't answered by the deadline.
    func askLeaders(
        of service: BackupService,
        until deadline: ContinuousClock.Instant,
        lateError: KraftError, _ step: @escaping PauseStep
    ) async throws(KraftError) -> [GroupName: [UInt8]] {
        var answers: [GroupName: [UInt8]] = [:]
        var lastLocks: [GroupName: LogIndex] = [:]
        return try await Backoff(upTo: .milliseconds(10)).retry(until: deadline) {
            () async throws(KraftError) in
            var isDone: Bool = true
            for calls in adapterCalls {
                let found: [(GroupName, EncodedAnswer)] = await calls.run(or: []) {
                    [self, answers, lastLocks] then in
                    let replicas: [LedReplica] = ledReplicas(of: service, on: calls.host).filter {
                        answers[$0.name] == nil
                    }
                    calls.service.pauses.ask(replicas, on: calls.host, until: deadline, then: then)
                    {
                        step(calls.service.pauses, $0, lastLocks[$0.name] ?? LogIndex(.max))
                    }
                }
                for (group, answer) in found {
                    switch answer {
                    case .bytes(let bytes): answers[group] = bytes
                    case .failed(let error): throw error
                    case .locked(let lock):
                        lastLocks[group] = lock
                        isDone = false
                    case .slow, .waiting: preconditionFailure("a step of a pause ends on the loop")
                    }
                }
            }
            return isDone ? .done(answers) : .retry(after: lateError)
        }
    }

    /// Ends the share that `id` has in the pauses of some groups.
    func resume(groupsIn contains: @escaping @Sendable (GroupName) -> Bool, id: UInt64) async {
        for calls in adapterCalls {
            await calls.run(or: ()) { $0(calls.service.pauses.resume(groupsIn: contains, id: id)) }
        }
    }

    private func ledReplicas(of service: BackupService, on host: any CallHost)
        -> [LedReplica]
    {
        let slots: [GroupSlot] = host.inspect { engine in
            service.slots(in: engine).filter { engine.cutMark(of: $0) != nil }
        }
        return slots.compactMap { slot in
            guard let open = host.openReplica(at: slot), open.box.readiness == .ready else {
                return nil
            }
            return LedReplica(
                name: open.name, slot: slot, box: open.box,
                keyspace: self.host(of: open.name, open.box))
        }
    }
}

extension NodeCalls {
    /// Runs `body` on the loop, and returns the value that it passes on. Returns `ended` if the adapter
    /// serves no more.
    fileprivate func run<Value: Sendable>(
        or ended: Value, _ body: @escaping @Sendable (@escaping (Value) -> Void) -> Void
    ) async -> Value {
        await withUnsafeContinuation { continuation in
            let isTaken: Bool = execute { [host] in
                guard host.acceptsRequests else { return continuation.resume(returning: ended) }
                body { continuation.resume(returning: $0) }
            }
            if !isTaken { continuation.resume(returning: ended) }
        }
    }
}

extension PauseService {
    /// Runs a step for each replica, and its slow part on the replica's worker.
    fileprivate func ask(
        _ replicas: [LedReplica], on host: any CallHost, until deadline: ContinuousClock.Instant,
        then: @escaping ([(GroupName, EncodedAnswer)]) -> Void,
        _ step: (LedReplica) -> EncodedAnswer
    ) {
        var answers: [(GroupName, EncodedAnswer)] = []
        func add(_ answer: EncodedAnswer, of group: GroupName) {
            answers.append((group, answer))
            if answers.count == replicas.count { then(answers) }
        }
        guard !replicas.isEmpty else { return then([]) }
        for replica in replicas {
            let answer: EncodedAnswer = step(replica)
            guard case .slow(let work) = answer else {
                add(answer, of: replica.name)
                continue
            }
            host.offload(
                for: replica.box, deadline: host.now + Nanoseconds(deadline.timeLeft), work
            ) {
                switch $0 {
                case .success(let finish): add(finish(), of: replica.name)
                case .failure(let error): add(.failed(error), of: replica.name)
                }
            }
        }
    }
}
