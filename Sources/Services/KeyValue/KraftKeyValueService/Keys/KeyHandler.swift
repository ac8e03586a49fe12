import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// Carries out requests about keys: finds the group, proposes or reads, and answers.
struct KeyHandler: Sendable {
    let manager: KraftMultiRaft
    let directory: RoutingDirectory
    let book: AddressBook
    let sessions: SessionKeeper

    /// - `session`: the session that a write belongs to; nil for reads.
    func handle(
        _ request: KeyRequest, session: SessionUse?, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        switch request {
        case .read(let key, let consistency):
            let (group, result) = try await perform(key, deadline: deadline, isRead: true) {
                group, epoch, _ throws(KraftError) in
                try await KeyHandler.read(
                    key, group, consistency, route: epoch, deadline: deadline)
            }
            return try KeyRequest.answer(result.answer, group: group, index: result.index)
        case .write(let command):
            return try await write(command, request.key, session: session, deadline: deadline)
        case .guardedWrite(let command):
            // Before the group is looked for, because a node of format 3 would ignore the condition.
            guard let objection = await manager.onDriver({ $0.objectionToGuards }) else {
                throw HTTPFault(.unavailable, "the node is starting or shutting down")
            }
            if let objection { throw HTTPFault(objection) { _ in nil } }
            return try await write(command, request.key, session: session, deadline: deadline)
        }
    }

    private func write(
        _ command: some BinaryCodable, _ key: KeyValueStore.Key, session: SessionUse?,
        deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let (group, result) = try await perform(key, deadline: deadline, isRead: false) {
            group, epoch, timeout throws(KraftError) in
            guard let session else {
                return try await KeyHandler.propose(
                    command, group, route: epoch, deadline: deadline)
            }
            let result = try await group.proposeIndexed(
                command, as: session.tag, route: epoch, timeout: timeout)
            sessions.used(session.token)
            return result
        }
        return try KeyRequest.answer(result.reply, group: group, index: result.index)
    }

    /// Waits until a transaction that may already be committed has reached the key.
    private static func read(
        _ key: KeyValueStore.Key, _ group: Group<KeyValueStore>, _ consistency: ReadConsistency,
        route: Epoch, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> (index: LogIndex, answer: KeyValueStore.Answer) {
        var query = KeyValueStore.Query.get(key)
        if consistency == .local { query = .getPast(key, locksAfter: .zero) }
        while true {
            let result = try await group.readIndexed(
                query, consistency, route: route, timeout: max(.zero, deadline - .now))
            guard case .locked(let lock) = result.answer else { return result }
            try await pause(lockPause, group.name, until: deadline)
            query = .getPast(key, locksAfter: lock)
        }
    }

    private static func propose(
        _ command: some BinaryCodable, _ group: Group<KeyValueStore>, route: Epoch,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> (index: LogIndex, reply: KeyValueStore.Reply) {
        var pauses = LockPauses()
        while true {
            let result = try await group.proposeIndexed(
                encoding: command, route: route, timeout: max(.zero, deadline - .now))
            guard result.reply == .locked else { return result }
            try await pause(
                .milliseconds(Int64(pauses.next())), group.name, until: deadline)
        }
    }

    /// How long a read waits for a key that a transaction has locked, before the next look.
    private static let lockPause = Duration.milliseconds(3)

    private static func pause(
        _ pause: Duration, _ group: GroupName, until deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        let rest = deadline - .now
        guard rest > lockPause, !Task.isCancelled else {
            throw KraftError(
                .unavailable, "a transaction has locked the key for too long", group: group)
        }
        try? await Task.sleep(for: min(pause, rest - lockPause))
    }

    private func perform<Answer>(
        _ key: KeyValueStore.Key, deadline: ContinuousClock.Instant, isRead: Bool,
        _ body: (Group<KeyValueStore>, Epoch, Duration) async throws(KraftError) -> Answer
    ) async throws(HTTPFault) -> (GroupName, Answer) {
        do throws(KraftError) {
            return try await withFreshRoute(
                deadline: deadline,
                route: { () throws(KraftError) in try directory.route(key.bytes) },
                refresh: { await refresh() },
                attempt: { route, timeout throws(KraftError) in
                    let group = try manager.group(route.group.string, of: KeyValueStore.self)
                    return (route.group, try await body(group, route.epoch, timeout))
                })
        } catch {
            throw await fault(
                error, group: error.group ?? (try? directory.route(key.bytes).group),
                isRead: isRead)
        }
    }

    private func fault(
        _ error: KraftError, group: GroupName?, isRead: Bool
    ) async -> HTTPFault {
        var leader: String?
        if let node = error.leader { leader = await book.address(of: node) }
        var fault = HTTPFault.ofKey(error, group: group, isRead: isRead) { _ in leader }
        // A witness has no data to read.
        if isRead, error.code == .unavailable, let group,
            let status = try? await manager.status(of: group.string), status.role == .witness
        {
            fault.elsewhere = .anyHolder
        }
        return fault
    }

    /// Asks this node's groups for their keys. They may lag behind the leader that refused the
    /// route, so if nothing is new, it waits a moment before the next try.
    private func refresh() async {
        if !directory.learn(await manager.claims()) {
            try? await Task.sleep(for: .milliseconds(10))
        }
    }
}
