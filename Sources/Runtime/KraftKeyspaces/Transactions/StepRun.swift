/// Steps of different transactions for one group. They belong to no session, and don't queue for locks.
///
/// A step that is refused has had no effect, so it is sent again as an ordinary call, which knows what to do about it.
///
/// `@unchecked Sendable`: loop-confined.
final class StepRun: CallRun, @unchecked Sendable {
    private struct Step {
        /// Nil if nobody needs the answer.
        var owner: TransactionRun?
        /// The coordinator's number for the step.
        var number: Int
        /// Where the step's entry ends in `entries`.
        var end: Int
        /// The keys that it unlocks.
        var keys: [KeyBytes]
    }

    private static let sizeLimitBytes: Int = 64 << 10

    private let caller: Caller
    let lane: Lane
    let route: Route
    /// What each entry and each reply begins with.
    private let prefix: [UInt8]
    let leader: NodeID?
    // Unchecked: accesses can't overlap, and each step makes several.
    @exclusivity(unchecked) private var steps: [Step] = []
    @exclusivity(unchecked) private var entries = ByteWriter(capacity: 992)
    /// Whether a transaction's caller waits for one of the steps.
    @exclusivity(unchecked) var isUrgent: Bool = false
    /// Whether the run has waited long enough for company.
    var isOverdue: Bool = false

    init(
        to contact: GroupContact, _ route: Route, in lane: Lane, prefix: [UInt8], by caller: Caller
    ) {
        self.caller = caller
        self.lane = lane
        self.route = route
        self.prefix = prefix
        leader = caller.network.leader(of: contact)
        super.init(.transact)
        steps.reserveCapacity(16)
        (attempt.contact, attempt.epoch) = (contact, route.epoch)
    }

    var isFull: Bool { steps.count == Self.limit || entries.count > Self.sizeLimitBytes }

    func add(_ command: TransactionCommand, for owner: TransactionRun?, number: Int) {
        entries.write(raw: prefix)
        command.encode(into: &entries)
        let keys: [KeyBytes] = if case .finish(_, _, let keys) = command { keys } else { [] }
        steps.append(Step(owner: owner, number: number, end: entries.count, keys: keys))
    }

    /// Whether a step unlocks this key. Nil stands for any key.
    func concerns(_ key: [UInt8]?) -> Bool {
        guard let key else { return true }
        return steps.indices.contains { steps[$0].keys.contains { $0.bytes == key } }
    }

    /// Proposes the steps together if the replica here can take them at once, and otherwise one by one.
    func start() {
        let now: Instant = caller.network.now
        attempt.deadline = now + caller.voteTimeout
        guard caller.blockingError(to: self) == nil, caller.network.admits(self) else {
            return steps.indices.forEach(sendAlone)
        }
        open(count: steps.count)
        trace.role = .part
        trace.whole = steps.first { $0.owner?.trace.isOpen == true }?.owner
        beginTrace(by: caller.observer, at: now)
        caller.network.propose(self)
    }

    private func range(of position: Int) -> Range<Int> {
        (position == 0 ? 0 : steps[position - 1].end)..<steps[position].end
    }

    override func withCommands(_ body: (UnsafeBufferPointer<Command>) -> Void) {
        entries.bytes.withUnsafeBytes { bytes in
            withUnsafeTemporaryAllocation(of: Command.self, capacity: Self.limit) { commands in
                for position in steps.indices {
                    commands.initializeElement(
                        at: position, to: (nil, .init(rebasing: bytes[range(of: position)])))
                }
                body(UnsafeBufferPointer(rebasing: commands[..<steps.count]))
            }
        }
    }

    override func answered(_ position: Int, _ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        let content = UnsafeRawBufferPointer(rebasing: reply.dropFirst(prefix.count))
        end(position, with: .success((content, index)))
    }

    override func refused(_ position: Int, _ error: KraftError, prepare: (GroupCall) -> Void) {
        guard error.code != .outcomeUnknown, caller.network.now < attempt.deadline else {
            return end(position, with: .failure(error))
        }
        end(position)
        sendAlone(position)
    }

    private func end(_ position: Int, with outcome: ClosureCall.Outcome) {
        end(position)
        guard let owner = steps[position].owner.take() else { return }
        if owner.trace.isOpen { owner.trace.add(part: trace) }
        let (answer, number) = (
            TransactionCoordinator.Answer(outcome, group: route.group), steps[position].number
        )
        guard answer.mayRecur else { return owner.handle(answer, for: number) }
        caller.network.after(Caller.retryPause) { owner.handle(answer, for: number) }
    }

    private func sendAlone(_ position: Int) {
        let payload = Array(entries.bytes[range(of: position).dropFirst(prefix.count)])
        let rest: Nanoseconds = attempt.deadline - caller.network.now
        guard let owner = steps[position].owner.take() else {
            return caller.send(payload, to: route, of: lane, timeout: rest) { _ in }
        }
        owner.send(payload, number: steps[position].number, to: route, of: lane, timeout: rest)
    }
}
