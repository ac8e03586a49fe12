/// What a `ChangeReader` delivers at once, still encoded.
package struct EncodedChanges: Sendable {
    package enum Segment: Sendable {
        case reset, synced
        /// `ChangeRecord`s.
        case records([UInt8])
    }

    package var segments: [Segment] = []
    package var cursor: ChangeCursor = .now

    package var sizeBytes: Int {
        segments.reduce(0) { if case .records(let bytes) = $1 { $0 + bytes.count } else { $0 } }
    }

    /// Calls `body` with each record of a segment, without copying its key or value.
    package static func forEachRecord(
        in records: [UInt8], _ body: (ChangeRecord) throws(KraftError) -> Void
    ) throws(KraftError) {
        try records.withUnsafeBufferPointer { bytes throws(KraftError) in
            var reader: ByteReader = ByteReader(UnsafeRawBufferPointer(bytes))
            while reader.remaining > 0 {
                guard let record = try? ChangeRecord(from: &reader) else {
                    throw KraftError(.unavailable, "a node's changes can't be read")
                }
                try body(record)
            }
        }
    }
}

/// Follows the changes of some keys over all groups of a keyspace. Nodes, clients and the simulator
/// run this same code.
///
/// The reader pulls. It starts polls only while its owner waits in `next`, at most one for each
/// group. So a reader that stalls holds one reply for each group, and nothing on a server. A reply
/// moves the cursor only when it is delivered.
///
/// The first call of `next` asks all groups, and waits for all of them. So it has every change that
/// was acknowledged before, up to its limit. Later calls return as soon as any group has news.
///
/// Groups take turns when batches are full. Replies are used in the order of their polls, and the cursor
/// begins with the group that has waited longest. So the turns go on in a reader that is made from it.
///
/// `@unchecked Sendable`: loop-confined, except where a method says otherwise.
package final class ChangeReader: @unchecked Sendable {
    package static let sizeLimitBytes: Int = 4 << 20
    /// How long a replica holds a poll at most, and how often an idle feed reports its cursor.
    private static let waitLimit: Nanoseconds = .seconds(5)
    /// How often a reader that waits for memory asks for it.
    private static let memoryRetryInterval: Duration = .milliseconds(50)

    private typealias Outcome = Result<EncodedChanges, KraftError>

    /// One call of `next`.
    private struct Demand {
        var then: (Outcome) -> Void
        var begun: Instant
        /// When an empty batch is delivered.
        var end: Instant
        var segments: [EncodedChanges.Segment] = []
        var count: Int = 0
        var sizeBytes: Int = 0
        var isFull: Bool = false
    }

    private let caller: Caller
    private let scope: FeedScope
    private let limit: Int
    private let batchLimitBytes: Int
    private let timeout: Nanoseconds
    private var cursor: CursorTable
    private var owesReset: Bool
    private var demand: Demand?
    private var isFirstDemand: Bool = true
    private var polls: [PollCall] = []
    /// The groups whose last reply had all that they knew.
    private var current: Set<ChangeSource> = []
    /// The groups that wait at an arrival of keys: see `CursorTable.pass`.
    private var held: [(source: ChangeSource, move: KeyMoveRecord)] = []
    /// The arrivals that were found, and wait for other keys: see `CursorTable.follow`.
    private var located: [(move: KeyMoveRecord, source: ChangeSource, owned: KeyPart)] = []
    /// The version of the routing with which the reader finds its first versions.
    private var startRouting: Epoch?
    private var isPumping: Bool = false
    private var failure: KraftError?
    private var memory: ReaderMemory?
    private var hasMemoryTimer: Bool = false

    /// Can be called from any thread.
    ///
    /// - Parameter limit: The most changes in a batch. One log entry's changes may exceed it.
    /// - Parameter timeout: How long a group may be out of reach before `next` throws.
    /// - Throws: `badRequest` for an empty interval, or a cursor of other keys.
    package init(
        _ keyspace: LoopKeyspace, _ interval: KeyInterval, after start: ChangeCursor?, limit: Int,
        timeout: Duration, batchLimitBytes: Int = ChangeReader.sizeLimitBytes,
        memory: ReaderMemory? = nil
    ) throws(KraftError) {
        let scope: FeedScope = try FeedScope(keyspace.table, interval)
        var known: CursorTable?
        if let text = start?.description {
            known =
                text == ChangeCursor.now.description
                ? scope.firstCursor(readsState: false) : try scope.cursor(from: text)
            if known == nil { FeedResets.add() }
        }
        (caller, self.scope, self.limit) = (keyspace.caller, scope, limit)
        self.timeout = Nanoseconds(timeout)
        (self.batchLimitBytes, self.memory) = (batchLimitBytes, memory)
        (cursor, owesReset) = (known ?? scope.firstCursor(readsState: true), known == nil)
    }

    /// A short cursor after which a feed of these keys begins with a reset. Any thread may read it.
    package var resetCursor: ChangeCursor { ChangeCursor(scope.resetText) }

    /// Returns the next changes, from any thread and one call at a time. After an error or a
    /// cancellation, the reader is closed.
    ///
    /// - Parameter wait: How long to wait for a change before an empty batch is returned. Nil means
    ///   not at all in the first call, and some seconds in later calls.
    package func next(wait: Duration? = nil) async throws(KraftError) -> EncodedChanges {
        try await next(wait: wait) { $0 }
    }

    /// Like `next(wait:)`, but passes the changes through `onLoop` in the turn that brings them.
    package func next<Value: Sendable>(
        wait: Duration? = nil, onLoop: @escaping @Sendable (EncodedChanges) -> Value
    ) async throws(KraftError) -> Value {
        try await withTaskCancellationHandler {
            await caller.onLoop(or: Result<Value, KraftError>.failure(.loopHasEnded)) {
                [self] then in
                let now: Instant = caller.network.now
                let span: Nanoseconds =
                    wait.map { Nanoseconds($0) } ?? (isFirstDemand ? .zero : ChangeReader.waitLimit)
                demand = Demand(then: { then($0.map(onLoop)) }, begun: now, end: now + span)
                releaseMemory(deliveredBytes: 0)
                pump()
            }
        } onCancel: {
            close()
        }.get()
    }

    /// Cancels the polls. Can be called from any thread.
    package func close() {
        _ = caller.network.execute { [self] in
            failure = failure ?? .cancelled()
            pump()
        }
    }

    // MARK: Deciding

    /// Uses the replies that have come, and then ends the demand or starts further polls.
    private func pump() {
        guard !isPumping else { return }
        isPumping = true
        var outcome: Outcome?
        while demand != nil, failure == nil, outcome == nil {
            useReplies()
            reserveMemory()
            guard failure == nil else { break }
            startRouting = isFindingNow ? startRouting ?? routingVersion : nil
            let wanted: [ChangePoll.Request] = idleRequests()
            if isSatisfied(wanted) {
                let segments: [EncodedChanges.Segment] = demand?.segments ?? []
                outcome = .success(.init(segments: segments, cursor: deliveredCursor))
                break
            }
            if memory?.isWaiting == true { break }
            start(wanted)
            // A replica on this node may have answered at once.
            guard nextReplyIndex != nil else { break }
        }
        if let failure {
            cancelPolls { _ in true }
            outcome = .failure(failure)
        }
        isPumping = false
        guard let outcome else { return awaitMemory() }
        let ended: Demand? = demand.take()
        releaseMemory(deliveredBytes: failure == nil ? ended?.sizeBytes ?? 0 : 0)
        guard let then = ended?.then else { return }
        isFirstDemand = false
        then(outcome)
    }

    /// Only this copy is rotated, because the polls in flight rely on the order of their pieces.
    private var deliveredCursor: ChangeCursor {
        guard demand?.isFull == true, let next = polls.first?.poll.parts.first else {
            return ChangeCursor(cursor, scope)
        }
        return ChangeCursor(cursor.rotated(to: next), scope)
    }

    /// Whether the first demand must wait for the answer to a request.
    private func isUrgent(_ request: ChangePoll.Request) -> Bool {
        guard case .read(let source, _) = request else { return isFirstDemand }
        return isFirstDemand && !current.contains(source)
    }

    private func isSatisfied(_ wanted: [ChangePoll.Request]) -> Bool {
        guard let demand, !isFindingNow else { return false }
        if demand.isFull { return true }
        if wanted.contains(where: isUrgent) || polls.contains(where: { isUrgent($0.poll.request) })
        {
            // A group may need many polls, for example to sort its keys. After a while the caller gets
            // the progress, but only if all groups answer.
            return !polls.contains { isUrgent($0.poll.request) } && isOverdue
        }
        return !demand.segments.isEmpty || caller.network.now >= demand.end
    }

    /// Whether the demand has used half of its time.
    private var isOverdue: Bool {
        demand.map { caller.network.now >= $0.begun + Nanoseconds(timeout.rawValue / 2) } ?? false
    }

    /// Whether the reader doesn't know its first version of all groups yet. Its cursor would then stand
    /// for a later "now".
    private var isFindingNow: Bool { cursor.pieces.contains { $0.location == .unstarted } }

    private var routingVersion: Epoch { caller.lane(of: scope.table).router.version }

    /// The requests for the keys that no poll is about.
    private func idleRequests() -> [ChangePoll.Request] {
        var busy: Set<ChangeSource> = Set(polls.compactMap(\.source) + held.map(\.source))
        var requests: [ChangePoll.Request] = []
        let mayRead: Bool = !isFindingNow
        for piece in cursor.pieces {
            if case .group(let source) = piece.location {
                guard mayRead, busy.insert(source).inserted else { continue }
                requests.append(.read(source, cursor.pieces(of: source)))
                continue
            }
            var rest: KeyPart = polls.filter { $0.source == nil }.flatMap(\.poll.parts)
                .reduce(piece.part) { $0.subtracting($1) }
            for (move, _, _) in located where move.kind == .arrived(from: piece.version) {
                rest = rest.subtracting(move.part)
            }
            var parts: [KeyPart] = []
            for claim in caller.lane(of: scope.table).claims where !rest.isEmpty {
                parts.append(rest.intersection(claim.part))
                rest = rest.subtracting(claim.part)
            }
            requests += (parts + [rest]).filter { !$0.isEmpty }.map {
                piece.location == .unstarted ? .start($0) : .locate($0, version: piece.version)
            }
        }
        return requests
    }

    private func start(_ requests: [ChangePoll.Request]) {
        guard let demand else { return }
        let now: Instant = caller.network.now
        let isGathering: Bool =
            requests.contains(where: isUrgent) || polls.contains { isUrgent($0.poll.request) }
        // The polls in flight must end before `isSatisfied` can end an overdue demand.
        if isOverdue, !isFindingNow, polls.contains(where: { isUrgent($0.poll.request) }) { return }
        let share: Int = max(1, requests.count + polls.count)
        let room: Int = limit - demand.count
        for request in requests where isUrgent(request) || !isGathering {
            var poll: ChangePoll = ChangePoll(
                id: caller.network.randomNumber(), request: request, interval: scope.interval)
            poll.limit = max(room / share, min(room, 32))
            poll.sizeLimitBytes = max(batchLimitBytes / share, 16 << 10)
            if case .read = request, !isGathering {
                let rest: Nanoseconds = demand.end - now
                poll.wait = min(max(rest, .milliseconds(1)), ChangeReader.waitLimit)
            }
            let call: PollCall = PollCall(poll, in: scope.table, by: caller, timeout: timeout)
            polls.append(call)
            call.start { [self] in received(call) }
        }
    }

    // MARK: Memory

    /// The size of the records that haven't been delivered.
    private var heldBytes: Int { polls.reduce(demand?.sizeBytes ?? 0) { $0 + $1.replyBytes } }

    private func received(_ call: PollCall) {
        if call.replyBytes > 0,
            memory?.admit(replyBytes: call.replyBytes, heldBytes: heldBytes) == false
        {
            polls.removeAll { $0 === call }
        }
        pump()
    }

    /// Reserves memory for a dropped reply. If there is none, the batch ends with what it has.
    private func reserveMemory() {
        guard memory?.isWaiting == true else { return }
        if heldBytes == 0, isFirstDemand, isOverdue {
            // An empty first batch would say that nothing has changed.
            failure = KraftError(.overloaded, "the answers to all clients take too much memory")
            return
        }
        memory?.reserve(heldBytes: heldBytes)
        if memory?.isWaiting == true, demand?.sizeBytes != 0 { demand?.isFull = true }
    }

    private func awaitMemory() {
        guard memory?.isWaiting == true, demand != nil, !hasMemoryTimer else { return }
        hasMemoryTimer = true
        caller.network.after(ChangeReader.memoryRetryInterval) { [self] in
            hasMemoryTimer = false
            pump()
        }
    }

    private func releaseMemory(deliveredBytes: Int) {
        memory?.release(heldBytes: heldBytes, deliveredBytes: deliveredBytes)
    }

    // MARK: Replies

    /// The poll whose reply is used next. No reply overtakes an urgent poll, or else the nearest busy
    /// group would fill every first batch.
    private var nextReplyIndex: Int? {
        polls.firstIndex { $0.result != nil || isUrgent($0.poll.request) }
            .flatMap { polls[$0].result == nil ? nil : $0 }
    }

    private func useReplies() {
        while true {
            if owesReset, let old = demand {
                // The reset replaces the undelivered changes, too.
                demand = Demand(
                    then: old.then, begun: old.begun, end: old.end, segments: [.reset], count: 1,
                    isFull: limit == 1)
                owesReset = false
            }
            passMoves()
            guard let index = nextReplyIndex,
                let result = polls[index].result
            else { return }
            if case .success(.changes(let changes)) = result, !reserveRoom(for: changes) { return }
            let call: PollCall = polls.remove(at: index)
            switch result {
            case .success(let reply): use(reply, to: call.poll.request)
            case .failure(let error):
                failure = error
                return
            }
        }
    }

    /// Counts the changes against the batch's limits. False if they must wait for the next batch.
    private func reserveRoom(for changes: ChangeReply.Changes) -> Bool {
        guard var demand else { return false }
        defer { self.demand = demand }
        // A last page may be followed by `synced`.
        let isLastPage: Bool = changes.page != nil && changes.page?.next == nil
        let count: Int = demand.count + changes.count + (isLastPage ? 1 : 0)
        let sizeBytes: Int = demand.sizeBytes + changes.records.count
        demand.isFull = demand.isFull || count >= limit || sizeBytes >= batchLimitBytes
        guard demand.count == 0 || count <= limit && sizeBytes <= batchLimitBytes
        else { return false }
        (demand.count, demand.sizeBytes) = (count, sizeBytes)
        return true
    }

    private func use(_ reply: ChangeReply, to request: ChangePoll.Request) {
        switch (reply, request) {
        case (.joined, .start) where startRouting != routingVersion:
            // Keys that have begun in one group may since have joined keys that begin later. The
            // reader would miss their arrival, and get halves of transactions.
            cancelPolls { _ in true }
            (cursor, startRouting) = (scope.firstCursor(readsState: cursor.isLoading), nil)
        case (.joined(let part, let source, let version, let mark), .start):
            cursor.join(part, source, at: version, mark, leftAt: nil)
            changed(source)
        case (.located(let move, let source, let owned), .locate):
            located.append((move, source, owned))
        case (.changes(let changes), .read(let source, _)):
            let wasLoading: Bool = changes.page != nil
            cursor.advance(source, to: changes.version, changes.mark, page: changes.page)
            if changes.count > 0 { demand?.segments.append(.records(changes.records)) }
            if wasLoading, !cursor.isLoading { demand?.segments.append(.synced) }
            if let move = changes.move { held.append((source, move)) }
            let isLoading: Bool = cursor.pieces(of: source).contains { $0.loadedBefore != nil }
            if changes.hasMore || isLoading {
                current.remove(source)
            } else {
                current.insert(source)
            }
        default:
            cancelPolls { _ in true }
            if !owesReset { FeedResets.add() }
            (cursor, owesReset, current, held) = (scope.firstCursor(readsState: true), true, [], [])
            (located, startRouting) = ([], nil)
        }
    }

    private func passMoves() {
        while true {
            if let index = held.firstIndex(where: { cursor.pass($0.move, of: $0.source) }) {
                let (source, move): (ChangeSource, KeyMoveRecord) = held.remove(at: index)
                changed(source)
                if case .split(let child) = move.kind { changed(child) }
            } else if let index = located.firstIndex(where: {
                cursor.follow($0.move, into: $0.source, owned: $0.owned)
            }) {
                changed(located.remove(at: index).source)
            } else {
                return
            }
        }
    }

    /// A group has other pieces now. Its poll is made again, because one poll must read all of them.
    private func changed(_ source: ChangeSource) {
        cancelPolls { $0.source == source }
        held.removeAll { $0.source == source }
        current.remove(source)
    }

    private func cancelPolls(where isObsolete: (PollCall) -> Bool) {
        let obsolete: [PollCall] = polls.filter(isObsolete)
        polls.removeAll(where: isObsolete)
        for call in obsolete { call.cancel() }
    }
}
