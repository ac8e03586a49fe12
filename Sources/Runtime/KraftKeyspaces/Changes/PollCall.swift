/// One `ChangePoll` with its retries. It ends with a reply that the reader can use, with `uncovered`
/// if the changes are gone, or with an error. Loop-confined.
///
/// The poll goes to the group that it reads, or else to the present owner of its keys. That replica
/// says `uncovered` only after a leader has confirmed its state. All nodes are then asked for their
/// journals, because another replica may remember more, and so may the nodes of a merged group.
final class PollCall: GroupCall, @unchecked Sendable {
    /// How long nodes that don't answer are asked again, before changes count as gone.
    private static let searchLimit: Nanoseconds = .seconds(2)

    let poll: ChangePoll
    /// Set when the poll has ended.
    private(set) var result: Result<ChangeReply, KraftError>?

    private let caller: Caller
    private let table: KeyspaceTable
    private let deadline: Instant
    private var backoff: Backoff = Backoff()
    private var searchEnd: Instant?
    /// Nil once the poll has ended or was cancelled.
    private var ended: (() -> Void)?

    init(_ poll: ChangePoll, in table: KeyspaceTable, by caller: Caller, timeout: Nanoseconds) {
        (self.poll, self.table, self.caller) = (poll, table, caller)
        deadline = caller.network.now + poll.wait + timeout
        super.init()
        (attempt.work, keepsRetrying) = (.read, true)
    }

    var source: ChangeSource? {
        if case .read(let source, _) = poll.request { source } else { nil }
    }

    /// The size of the records in `result`.
    var replyBytes: Int {
        if case .success(.changes(let changes))? = result { changes.records.count } else { 0 }
    }

    /// Calls `ended` once `result` is set, perhaps before it returns.
    func start(ended: @escaping () -> Void) {
        self.ended = ended
        attempt.poll = PendingPoll(poll)
        askGroup()
    }

    /// Ends the poll, and frees the replica that holds it.
    func cancel() {
        guard ended.take() != nil else { return }
        let isHeld: Bool = progress.isInFlight && poll.wait > .zero
        _ = caller.cancel(self)
        guard isHeld, let group else { return }
        let order: ChangePoll = ChangePoll(id: poll.id, request: .cancel, interval: poll.interval)
        caller.network.ask(node, request(order, to: group)) { _ in }
    }

    private func askGroup() {
        guard ended != nil else { return }
        let lane: Lane = caller.lane(of: table)
        let owner: Claim? =
            source.flatMap { lane.claim(of: $0.name) }
            ?? lane.claims.first { !$0.part.isDisjoint(with: poll.parts[0]) }
        guard let owner else { return failed(KeyspaceTable.keysInTransit(source?.name)) }
        // The group confirms only the keys that it owns at this epoch.
        if case .start(let part) = poll.request {
            attempt.poll?.poll.request = .start(part.intersection(owner.part))
        }
        caller.start(
            self, to: .route(Route(group: owner.group, epoch: owner.epoch)), in: table,
            timeout: deadline - caller.network.now)
    }

    override func succeeded(_ bytes: UnsafeRawBufferPointer, at index: LogIndex) {
        guard ended != nil else { return }
        guard let reply = decode(bytes) else {
            return end(.failure(KraftError(.unavailable, "a node's changes can't be read")))
        }
        if isUseful(reply, isFromSource: source != nil && group == source?.name) {
            end(.success(reply))
        } else if let group {
            search(naming: group)
        }
    }

    override func failed(_ error: KraftError) {
        guard ended != nil else { return }
        // The caller has retried an unavailable group already. A stale route needs another group, and an
        // overloaded group gets the rest of the time, after which the reader is told `unavailable`.
        guard [.staleRoute, .overloaded].contains(error.code) else { return end(.failure(error)) }
        if error.code == .staleRoute { caller.refresh(caller.lane(of: table)) }
        retry(or: error.with(code: .unavailable))
    }

    private func search(naming group: GroupName) {
        let network: any CallNetwork = caller.network
        let nodes: [NodeID] = network.nodes + (network.roundTime == nil ? [] : [.none])
        let searchEnd: Instant = searchEnd ?? network.now + caller.extended(PollCall.searchLimit)
        self.searchEnd = searchEnd
        var (missing, isComplete): (Int, Bool) = (nodes.count, true)
        for node in nodes {
            network.ask(node, request(poll, to: group)) { [self] answer in
                missing -= 1
                guard ended != nil else { return }
                switch answer.content {
                case .done(let bytes):
                    if let reply = bytes.withUnsafeBytes(decode), isUseful(reply) {
                        return end(.success(reply))
                    }
                case .failed: isComplete = false
                }
                guard missing == 0 else { return }
                let isOver: Bool = network.now >= searchEnd || network.now + .seconds(1) >= deadline
                guard !isComplete, !isOver else { return end(.success(.uncovered)) }
                retry(or: KraftError(.unavailable, "no node has the changes", group: group))
            }
        }
    }

    /// A request that a node answers from its journals alone.
    private func request(_ poll: ChangePoll, to group: GroupName) -> KeyspaceRequest {
        KeyspaceRequest(
            group, .changes(poll: ByteWriter.bytes(of: poll) ?? [], epoch: 0),
            timeout: Duration(caller.extended(.seconds(1))))
    }

    /// Only the group itself can say that nothing has happened. Any other journal may just lag.
    private func isUseful(_ reply: ChangeReply, isFromSource: Bool = false) -> Bool {
        switch (reply, poll.request) {
        case (.joined, .start), (.located, .locate): true
        case (.changes(let changes), .read(_, let pieces)):
            isFromSource || changes.hasNews || pieces.contains { $0.version < changes.version }
        default: false
        }
    }

    private func decode(_ bytes: UnsafeRawBufferPointer) -> ChangeReply? {
        var reader: ByteReader = ByteReader(bytes)
        return try? ChangeReply(from: &reader)
    }

    private func retry(or failure: KraftError) {
        if let error = table.isClosed ? table.deletion : caller.network.errorBlockingCalls {
            return end(.failure(error))
        }
        let rest: Duration = Duration(deadline - caller.network.now)
        guard let pause = backoff.next(within: rest / 2) else { return end(.failure(failure)) }
        caller.network.after(pause) { [self] in askGroup() }
    }

    private func end(_ result: Result<ChangeReply, KraftError>) {
        self.result = result
        ended.take()?()
    }
}
