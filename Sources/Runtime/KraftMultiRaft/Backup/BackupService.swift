import KraftLoop

/// A node's share in backups and restores of a set of groups that own keys together.
package final class BackupService: Sendable {
    /// The longest that anybody can make writes wait.
    private static let pauseLimit = Duration.seconds(4)

    private let contains: @Sendable (GroupName) -> Bool
    private let firstPart: @Sendable (GroupName) -> KeyPart?
    private let frozen = FrozenCuts()

    /// - `contains`: whether a group is one of the set.
    /// - `firstPart`: what a group owns that doesn't keep track of its keys.
    package init(
        contains: @escaping @Sendable (GroupName) -> Bool,
        firstPart: @escaping @Sendable (GroupName) -> KeyPart?
    ) {
        (self.contains, self.firstPart) = (contains, firstPart)
    }

    /// Carries out an encoded `BackupRequest`.
    package func answer(
        _ request: [UInt8], on kraft: KraftMultiRaft, timeout: Duration
    ) async -> KeyspaceAnswer {
        do throws(KraftError) {
            let deadline = ContinuousClock.now + timeout
            return .done(try await answer(try BackupRequest(encoded: request), kraft, deadline))
        } catch {
            return KeyspaceAnswer(error)
        }
    }

    private func answer(
        _ request: BackupRequest, _ kraft: KraftMultiRaft, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        guard let node = kraft.running else { throw .notRunning() }
        switch request {
        case .look(let withDigests):
            try await awaitSpanningTransactions(kraft.keyspaces, node, deadline)
            return try await marks(node, withDigests: withDigests).encoded
        case .pause(let milliseconds):
            let length = min(.milliseconds(Int64(clamping: milliseconds)), BackupService.pauseLimit)
            return try await pause(node, for: length).encoded
        case .freeze(let cut, let marks):
            let result = await outcome { () async throws(KraftError) in
                try await freeze(try [BackupMark](encoded: marks), cut, node, deadline)
            }
            await endPause(node)
            try frozen.add(try result.get(), as: cut)
        case .read(let cut, let group, let offset):
            return try await frozen.read(try member(group), of: cut, at: offset)
        case .end(let cut):
            frozen.remove(cut)
            await endPause(node)
        case .close(let group, let backup, let attempt):
            let plan = RestorePlan(backup: backup, attempt: attempt)
            try await order(group, node, deadline, withDigest: true) { plan.closing($0) }
        case .load(let group, let bytes):
            let piece = try RestorePiece(encoded: bytes)
            try await check(piece, try member(group), node)
            try await order(group, node, deadline) { _ in .load(piece) }
        case .open(let group, let backup):
            try await order(group, node, deadline, withDigest: true) {
                .open(backup: backup, digest: $0.digest)
            }
        case .cancel(let group): try await order(group, node, deadline) { _ in .cancel }
        case .list:
            let names = await node.all { [self] driver in
                driver.engine.slots.map { driver.engine.name(of: $0) }.filter(contains)
            }
            guard let names else { throw .notRunning() }
            return names.joined().map(\.string).encoded
        case .reassign(let bytes):
            try await reassign(try Reassignment.Change(encoded: bytes), node, deadline)
        }
        return []
    }

    private func member(_ group: String) throws(KraftError) -> GroupName {
        let name = try GroupName(checking: group)
        guard contains(name) else {
            throw KraftError(.badRequest, "\(name) isn't part of such a backup", group: name)
        }
        return name
    }

    /// The groups of the set on one adapter.
    private func slots(_ driver: NodeDriver) -> [GroupSlot] {
        guard driver.isServing else { return [] }
        return driver.engine.slots.filter { contains(driver.engine.name(of: $0)) }
    }

    private func mark(_ slot: GroupSlot, _ driver: NodeDriver, withDigest: Bool) -> BackupMark? {
        let name = driver.engine.name(of: slot)
        let first = driver.engine.owned(slot) == nil ? firstPart(name) : nil
        guard var mark = driver.engine.backupMark(of: slot, firstPart: first),
            let box = driver.readyBox(of: slot)
        else { return nil }
        if withDigest {
            guard let digest = box.knownDigest else { return nil }
            mark.digest = digest
            mark.isEmpty = mark.digest == driver.machines?.make(name)?.digest()
        }
        return mark
    }

    private func marks(
        _ node: RunningNode, withDigests: Bool
    ) async throws(KraftError) -> [BackupMark] {
        if withDigests {
            for runtime in node.runtimes { await runtime.learnDigests(of: contains) }
        }
        let marks = await node.all { [self] driver in
            slots(driver).compactMap { mark($0, driver, withDigest: withDigests) }
        }
        guard let marks else { throw .notRunning() }
        return Array(marks.joined())
    }

    // MARK: Backups

    /// A restore undoes transactions whose decision is in another keyspace. So those that may have been acknowledged by
    /// now must have reached these groups before the cut.
    private func awaitSpanningTransactions(
        _ keyspaces: Keyspaces, _ node: RunningNode, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        var wait = GrowingPause()
        var open = try await spanningTransactions(keyspaces, node, deadline)
        while !open.isEmpty {
            let failure = KraftError(.unavailable, "a transaction waits for another keyspace")
            try await wait.wait(after: failure, deadline: deadline)
            open.formIntersection(try await spanningTransactions(keyspaces, node, deadline))
        }
    }

    private func spanningTransactions(
        _ keyspaces: Keyspaces, _ node: RunningNode, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Set<TransactionID> {
        let found = await node.all { [self] driver in
            var ids: [Later<[TransactionID]>] = []
            for slot in slots(driver) {
                guard let box = driver.readyBox(of: slot),
                    let host = keyspaces.host(forGroup: driver.name(of: slot).string),
                    host.holds(box)
                else { continue }
                ids.append(
                    box.later(isBounded: false) { box in
                        var ids: [TransactionID] = []
                        host.withTransactions(in: box) { state in
                            ids = state.transactions.locks.filter(\.head.home.isQualified)
                                .map(\.head.id)
                        }
                        return ids
                    })
            }
            return ids
        }
        var all: Set<TransactionID> = []
        for ids in (found ?? []).joined() {
            all.formUnion(try await ids.value(within: deadline.timeLeft))
        }
        return all
    }

    private func pause(
        _ node: RunningNode, for length: Duration
    ) async throws(KraftError) -> [BackupMark] {
        let deadline = ContinuousClock.now + length
        _ = await node.all { [self] driver in
            driver.noteNews()
            let end = driver.now + Nanoseconds(length)
            for slot in slots(driver) { driver.engine.pause(slot, until: end) }
        }
        var wait = GrowingPause()
        while await node.all({ [self] in isAtRest($0) })?.contains(false) == true {
            let failure = KraftError(.unavailable, "a group takes long to apply its writes")
            try await wait.wait(after: failure, deadline: deadline)
        }
        return try await marks(node, withDigests: false)
    }

    /// Groups that this node doesn't lead may keep proposals for long.
    private func isAtRest(_ driver: NodeDriver) -> Bool {
        slots(driver).allSatisfy {
            !driver.engine.isLeadingAtWork($0)
                && (driver.engine.isAtRest($0) || mark($0, driver, withDigest: false) == nil)
        }
    }

    private func endPause(_ node: RunningNode) async {
        _ = await node.all { [self] driver in
            driver.noteNews()
            for slot in slots(driver) { driver.engine.endPause(slot, now: driver.now) }
        }
    }

    private func freeze(
        _ marks: [BackupMark], _ cut: UInt64, _ node: RunningNode,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [(GroupName, FrozenGroup)] {
        guard Set(marks.map(\.name)).count == marks.count else {
            throw KraftError(.badRequest, "marks: a group stands twice")
        }
        return try await marks.map(atOnce: 1_024) { [self] mark throws(KraftError) in
            let name = try member(mark.name.string)
            let runtime = try node.runtime(of: name)
            // Another leader may have gone on without this one's knowledge.
            _ = try await runtime.barrier(name, timeout: deadline.timeLeft)
            let group = try await runtime.onDriver(name) { driver throws(KraftError) in
                try driver.freeze(mark, cut: cut)
            }
            return (name, group)
        }
    }

    // MARK: Restores

    /// Proposes the order that follows from the group's mark, in the same turn.
    private func order(
        _ group: String, _ node: RunningNode, _ deadline: ContinuousClock.Instant,
        withDigest: Bool = false, _ make: @escaping @Sendable (BackupMark) -> RestoreOrder?
    ) async throws(KraftError) {
        let name = try member(group)
        if withDigest { try await node.runtime(of: name).learnDigests { $0 == name } }
        let end = Instant.after(deadline.timeLeft)
        try await node.runtime(of: name).result(of: RestoreCall(group: name)) {
            [self] driver, call in
            guard driver.isServing, let slot = driver.engine.slot(of: name),
                let mark = mark(slot, driver, withDigest: withDigest)
            else { return call.fail(KraftError(.unavailable, "it doesn't lead \(name)")) }
            guard let order = make(mark) else {
                return call.fail(KraftError(.staleRoute, "\(name) has changed meanwhile"))
            }
            driver.order(order, slot, deadline: end, call: call)
        }
    }

    private func reassign(
        _ change: Reassignment.Change, _ node: RunningNode, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        let (name, end) = (try member(change.group.string), Instant.after(deadline.timeLeft))
        try await node.runtime(of: name).result(of: SplitCall(group: name)) { driver, call in
            driver.order(name, call) { slot, token in
                let time = GroupTime(milliseconds: EventLoop.wallClockMilliseconds)
                driver.engine.order(change, slot, token: token, deadline: end, time: time)
            }
        }
    }

    /// Tries a slice on a separate state machine before its last piece goes into the log.
    private func check(
        _ piece: RestorePiece, _ name: GroupName, _ node: RunningNode
    ) async throws(KraftError) {
        let trial = try await node.runtime(of: name).onDriver(name) { driver throws(KraftError) in
            try driver.trial(of: piece, name)
        }
        guard let (machine, content) = trial else { return }
        let isSound = await BackupQueue.run {
            var replies = ReplyBuffer()
            return machine.exchange(.unpack(content), &replies) == nil && !replies.isStopped
        }
        guard isSound else {
            throw KraftError(
                .badRequest, "the state machine of \(name) can't read the backup", group: name)
        }
    }
}
