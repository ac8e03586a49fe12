/// How a node serves the Raft groups of one keyspace: the part that depends on the type of their
/// state machine. It finds a command's keys, runs queries, and exposes the locks of transactions.
///
/// `GroupService` and `TransactionSweeper` see machines only as type-erased `MachineBox`es, and
/// call this class for the rest. The subclasses below know the type.
///
/// `@unchecked Sendable`: nothing in it changes.
package class HostedKeyspace: @unchecked Sendable {
    /// Passes a box's machine to a closure, if the machine holds locks or decisions of
    /// transactions.
    typealias Visit = (MachineBox, (any TransactionalState) -> Void) -> Void

    package let table: KeyspaceTable
    /// The adapter (event loop) that the keyspace's groups are on.
    package let adapterIndex: Int
    let boxType: ObjectIdentifier
    /// What else the node keeps for the keyspace.
    package let attachment: (any Sendable)?
    /// Those of the machine in each box.
    package let traits: MachineTraits
    /// Whether `CommandTrials` can try the machine's commands.
    let hasTrials: Bool
    /// The bytes that precede a transaction's command in the log, and its reply. They distinguish
    /// these from ordinary commands and replies.
    let transactionPrefix: [UInt8]
    /// Nil if the machine has no transactions. Looked up once, because each sweep needs it for each
    /// group.
    private let visit: Visit?

    init<Boxed: StateMachine & Sendable>(
        _ table: KeyspaceTable, adapterIndex: Int, of _: Boxed.Type, transactionPrefix: [UInt8],
        attachment: (any Sendable)?
    ) {
        (self.table, self.adapterIndex) = (table, adapterIndex)
        boxType = ObjectIdentifier(TypedMachineBox<Boxed>.self)
        traits = Boxed.traits
        hasTrials = traits.isAudited && (traits.isRelational || !traits.isObject)
        visit = traits.keyspaceState?.visit
        self.transactionPrefix = transactionPrefix
        self.attachment = attachment
    }

    /// Whether programs outside the cluster may use the keyspace.
    package var acceptsClients: Bool { true }
    /// Whether a group's name tells that the group belongs to this keyspace.
    package var namesItsGroups: Bool { true }
    /// The keyspace's wrapped machine; nil if it can't migrate.
    package final var migratingType: (any MigratingState.Type)? { traits.wrapper }
    /// Nil unless the machine is Kraft's own.
    package final var builtInType: (any BuiltInStateMachine.Type)? { traits.program.builtIn }

    /// Whether the box contains this keyspace's type of state machine.
    package final func holds(_ box: MachineBox) -> Bool {
        ObjectIdentifier(type(of: box)) == boxType
    }

    /// Whether a group on this node is one of the keyspace, even if the table doesn't list it yet.
    ///
    /// - Parameter box: Nil if the group isn't open.
    func contains(_ group: GroupName, _ box: @autoclosure () -> MachineBox?) -> Bool {
        table.contains(group)
    }

    /// Throws if a command from another node or a client must not get into the group's log.
    func validate(_ attempt: Attempt, for group: GroupName, on service: GroupService)
        throws(KraftError)
    {
        try service.checkKeys(attempt, group, self)
    }

    /// The machine's `longPollMark`, if it has one. `holds(box)` must be true.
    func longPollMark(of box: MachineBox) -> UInt64? { nil }

    /// The key of a command from another node or a client; nil if it can't be decoded.
    package func key(ofCommand bytes: [UInt8]) -> [UInt8]? { nil }
    /// The keys whose locks would refuse a command, each once; nil if they aren't known.
    func keys(of command: [UInt8]) -> [KeyBytes]? {
        key(ofCommand: command).flatMap { KeyBytes($0) }.map { [$0] }
    }
    /// The key of an encoded query; nil if it can't be decoded, or is about all keys.
    package func key(ofQuery bytes: [UInt8]) -> [UInt8]? { nil }

    /// See `TransactionalMachine.keeps`. Call it on the thread that owns the machine.
    func keeps(
        _ command: [UInt8], within prefixes: [[UInt8]], in box: MachineBox, at context: ApplyContext
    ) -> Bool { true }

    /// See `TransactionalMachine.trial`. Call it on the thread that owns the machine.
    func trial(
        of entry: [UInt8], in box: MachineBox, at context: ApplyContext, mayRepeat: () -> Bool
    ) -> TrialFinding? { nil }

    /// A command's kind in words, and whether its type is an enum. Nil if it can't be decoded.
    func describe(command bytes: [UInt8]) -> (words: String, isEnum: Bool)? { nil }

    // For the load of a group. A batch may have a key several times.
    func writtenKeys(of command: [UInt8]) -> [[UInt8]] { keys(of: command)?.map(\.bytes) ?? [] }
    func keys(ofQuery bytes: [UInt8]) -> [[UInt8]] { key(ofQuery: bytes).map { [$0] } ?? [] }

    /// Runs the call's query on a state machine. `holds(box)` must be true.
    func answer(
        _ call: GroupCall, from box: MachineBox, at now: GroupTime, _ keyRules: KeyRuleProposer
    )
        -> EncodedAnswer
    {
        preconditionFailure("abstract")
    }

    final var stepEncoding: StepEncoding {
        visit == nil ? .absent : transactionPrefix.isEmpty ? .plain : .marked
    }

    /// Answers from the present state, and on another thread if the machine allows that.
    func report(
        _ query: [UInt8], from box: MachineBox, at now: GroupTime,
        isLate: @escaping @Sendable () -> Bool
    ) -> EncodedAnswer { .failed(.cannotServe) }

    /// About how long the first change of the machine takes while a copy of it exists. Nil if the
    /// machine can't have a `ReplicaView`.
    func copyTime(of box: MachineBox) -> Nanoseconds? { nil }
    var viewReader: AnyObject? { nil }

    /// Calls `body` unless the machine has no transactions.
    package final func withTransactions(
        in box: MachineBox, _ body: (any TransactionalState) -> Void
    ) {
        visit?(box, body)
    }
}

/// A keyspace of a `KeyedStateMachine`. Each group's machine is wrapped in a
/// `TransactionalMachine`, which keeps the locks.
package final class KeyedKeyspace<Machine: KeyedStateMachine & Sendable>: HostedKeyspace,
    @unchecked Sendable
{
    private typealias Wrapper = TransactionalMachine<Machine>
    private typealias Box = TypedMachineBox<Wrapper>

    private let readType: GroupCall.Type = KeyspaceRead<Machine>.self
    private let reader: ViewReader<Machine> = Wrapper.viewReader

    override func longPollMark(of box: MachineBox) -> UInt64? {
        guard box.anyWorker == nil, box.readiness == .ready else { return nil }
        return unsafeDowncast(box, to: Box.self).withMachine {
            builtInType?.recast($0.machine).longPollMark
        }
    }

    override func copyTime(of box: MachineBox) -> Nanoseconds? { traits.hasViews ? .zero : nil }
    override var viewReader: AnyObject? { reader }

    package init(_ table: KeyspaceTable, adapterIndex: Int = 0, attachment: (any Sendable)? = nil) {
        var mark = ByteWriter()
        TransactionMark.write(to: &mark)
        super.init(
            table, adapterIndex: adapterIndex, of: Wrapper.self, transactionPrefix: mark.bytes,
            attachment: attachment)
    }

    package override func key(ofCommand bytes: [UInt8]) -> [UInt8]? {
        ByteReader.value(Machine.Command.self, of: bytes, as: .command).map { Machine.key(of: $0) }
    }

    package override func key(ofQuery bytes: [UInt8]) -> [UInt8]? {
        ByteReader.value(Machine.Query.self, of: bytes, as: .command).flatMap {
            Machine.key(of: $0)
        }
    }

    override func keeps(
        _ command: [UInt8], within prefixes: [[UInt8]], in box: MachineBox, at context: ApplyContext
    ) -> Bool {
        unsafeDowncast(box, to: Box.self).withMachine {
            $0.keeps(command, within: prefixes, at: context)
        }
    }

    override func trial(
        of entry: [UInt8], in box: MachineBox, at context: ApplyContext, mayRepeat: () -> Bool
    ) -> TrialFinding? {
        unsafeDowncast(box, to: Box.self).withMachine {
            $0.trial(of: entry, at: context, mayRepeat: mayRepeat)
        }
    }

    override func describe(command bytes: [UInt8]) -> (words: String, isEnum: Bool)? {
        ByteReader.value(Machine.Command.self, of: bytes, as: .command).map {
            (Machine.words(for: $0), Mirror(reflecting: $0).displayStyle == .enum)
        }
    }

    override func answer(
        _ call: GroupCall, from box: MachineBox, at now: GroupTime, _ keyRules: KeyRuleProposer
    )
        -> EncodedAnswer
    {
        if type(of: call) == readType, box.anyWorker == nil {
            let read: KeyspaceRead<Machine> = unsafeDowncast(call, to: KeyspaceRead<Machine>.self)
            if unsafeDowncast(box, to: Box.self).withMachine({
                $0.answerAtOnce(read, at: now, keyRules)
            }) {
                return .bytes([])
            }
        }
        return answerInSteps(call, from: box, at: now, keyRules)
    }

    /// Not inlined, because a generic function looks up all types that it uses when it begins.
    @inline(never)
    private func answerInSteps(
        _ call: GroupCall, from box: MachineBox, at now: GroupTime, _ keyRules: KeyRuleProposer
    )
        -> EncodedAnswer
    {
        // A query from this node's own `Keyspace` isn't encoded. Its answer is stored in the call,
        // and the reply is empty.
        let typed = call as? KeyspaceRead<Machine>
        // Nobody needs the answer if the task was cancelled.
        if let typed, !typed.isAwaited { return .bytes([]) }
        let own =
            typed?.query
            ?? (try? call.encodedQuery()).flatMap {
                ByteReader.value(Machine.Query.self, of: $0, as: .command)
            }
        guard let own else { return .failed(KraftError(.badRequest, "the query can't be decoded")) }
        // A checked cast would look the type up by name.
        let box = unsafeDowncast(box, to: Box.self)
        var query = Wrapper.Query(own)
        query.lastLock = call.attempt.lastLock
        query.owned = keyRules.ownedKeys(for: call)
        query.closure = call.attempt.closure
        query.allowedPrefixes = call.attempt.allowedPrefixes
        query.stalledTime = call.attempt.stalledTime
        guard box.anyWorker == nil else {
            return .slow { [query, mayWait = call.attempt.mayWait] in
                if mayWait, let span = box.withMachine({ $0.machine.waitTime(for: own) }) {
                    return { .waiting(span) }
                }
                return Self.finishLater(
                    box.withMachine { $0.answer(query, at: now) }, call, typed, keyRules)
            }
        }
        if call.attempt.mayWait,
            let span = box.withMachine({ $0.machine.waitTime(for: own) })
        {
            return .waiting(span)
        }
        // While the loop ran the query of a `readAll`, the pauses of other groups couldn't end.
        guard Machine.needsWorker(own) || call.attempt.reportStep != nil && traits.hasViews else {
            return Self.finish(box.withMachine { $0.answer(query, at: now) }, call, typed, keyRules)
        }
        return .slow { [machine = box.frozen, query] in
            Self.finishLater(machine.answer(query, at: now), call, typed, keyRules)
        }
    }

    override func report(
        _ query: [UInt8], from box: MachineBox, at now: GroupTime,
        isLate: @escaping @Sendable () -> Bool
    ) -> EncodedAnswer {
        guard let own = ByteReader.value(Machine.Query.self, of: query, as: .command) else {
            return .failed(KraftError(.badRequest, "the query can't be decoded"))
        }
        let late = KraftError(.unavailable, "the report's query has taken too long")
        let wrapper: Wrapper = unsafeDowncast(box, to: Box.self).frozen
        if box.anyWorker != nil,
            let detached = wrapper.tables?.detach(query: own, isAbandoned: isLate)
        {
            return .offLoop {
                guard !isLate(), let answer = detached() as? Machine.Answer, !isLate() else {
                    return .failed(late)
                }
                return Self.deliver(answer, to: nil)
            }
        }
        @Sendable func answer() -> EncodedAnswer {
            switch wrapper.answer(Wrapper.Query(own), at: now) {
            case .own(let answer), .reported(let answer, _):
                Self.deliver(answer, to: nil)
            case .locked, .overtaken: .failed(.disturbedReport)
            case .refused(let reason): .failed(KraftError(.badRequest, reason))
            case .stalled(let reason): .failed(KraftError(.unavailable, reason))
            case .forbidden: .failed(.usesOtherKeys)
            }
        }
        return traits.hasViews || !Machine.isOnDisk && Machine.needsWorker(own)
            ? .offLoop { isLate() ? .failed(late) : answer() } : answer()
    }

    /// Runs off the loop. Returns the part of finishing an answer that must run on the loop.
    private static func finishLater(
        _ answer: Wrapper.Answer, _ call: GroupCall, _ typed: KeyspaceRead<Machine>?,
        _ keyRules: KeyRuleProposer
    ) -> @Sendable () -> EncodedAnswer {
        if typed == nil, case .own(let own) = answer {
            let encoded: EncodedAnswer = deliver(own, to: nil)
            return { encoded }
        }
        // A cancelled task may read the call at any time, so write the answer only while the task
        // waits.
        return {
            guard typed?.isAwaited != false else { return .bytes([]) }
            return finish(answer, call, typed, keyRules)
        }
    }

    private static func finish(
        _ answer: Wrapper.Answer, _ call: GroupCall, _ typed: KeyspaceRead<Machine>?,
        _ keyRules: KeyRuleProposer
    ) -> EncodedAnswer {
        switch answer {
        case .own(let own): return deliver(own, to: typed)
        case .reported(let own, var report):
            let encoded: EncodedAnswer = deliver(own, to: nil)
            guard case .bytes(let bytes) = encoded else { return encoded }
            report.time = call.attempt.answerTime
            return .bytes(report.reply(with: bytes))
        case .locked(let lock): return .locked(upTo: lock)
        case .overtaken(let lock, let keys):
            keyRules.reserve(keys, for: call)
            return .locked(upTo: lock)
        case .refused(let reason):
            return .failed(KraftError(.badRequest, reason, group: call.group))
        case .stalled(let reason):
            return .failed(KraftError(.unavailable, reason, group: call.group))
        case .forbidden: return .failed(.usesOtherKeys)
        }
    }

    private static func deliver(_ answer: Machine.Answer, to typed: KeyspaceRead<Machine>?)
        -> EncodedAnswer
    {
        typed?.answer = answer
        guard typed == nil else { return .bytes([]) }
        return ByteWriter.bytes(of: answer).map { .bytes($0) }
            ?? .failed(KraftError(.badRequest, "the answer can't be encoded"))
    }
}

/// A keyspace of machines that keep their own locks, like the key-value store. Unless its table has
/// a `division`, the program has opened and named the groups itself.
package final class AdoptedKeyspace<Machine: LockingStateMachine>: HostedKeyspace,
    @unchecked Sendable
{
    private typealias Box = TypedMachineBox<Machine>

    package init(_ table: KeyspaceTable, attachment: (any Sendable)? = nil) {
        super.init(
            table, adapterIndex: 0, of: Machine.self, transactionPrefix: [], attachment: attachment)
    }

    package override var acceptsClients: Bool { false }
    package override var namesItsGroups: Bool { table.division != nil }

    /// Only a cache asks for views. Its store copies the whole index of its keys.
    override func copyTime(of box: MachineBox) -> Nanoseconds? {
        box.measure().map { Nanoseconds(10 * UInt64($0.keyCount)) }
    }

    /// Its commands come only from nodes, which agree about their keys.
    override func validate(_ attempt: Attempt, for group: GroupName, on service: GroupService) {}

    override func contains(_ group: GroupName, _ box: @autoclosure () -> MachineBox?) -> Bool {
        table.division == nil ? box().map(holds) ?? false : table.contains(group)
    }

    override func keys(of command: [UInt8]) -> [KeyBytes]? {
        command.withUnsafeBytes { Machine.keys(ofEncoded: $0) }
    }

    private let batching: (any BatchingStateMachine.Type)? =
        Machine.self as? any BatchingStateMachine.Type

    override func writtenKeys(of command: [UInt8]) -> [[UInt8]] {
        guard let batching else { return super.writtenKeys(of: command) }
        var keys: [[UInt8]] = []
        command.withUnsafeBytes { batching.visitKeys(ofCommand: $0) { keys.append(Array($0)) } }
        return keys
    }

    override func keys(ofQuery bytes: [UInt8]) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        bytes.withUnsafeBytes { batching?.visitKeys(ofQuery: $0) { keys.append(Array($0)) } }
        return keys
    }

    override func answer(
        _ call: GroupCall, from box: MachineBox, at now: GroupTime, _ keyRules: KeyRuleProposer
    )
        -> EncodedAnswer
    {
        let box = unsafeDowncast(box, to: Box.self)
        if box.anyWorker == nil, let direct = call as? MachineRead<Machine>,
            box.withMachine({ direct.read($0, at: now) })
        {
            return .bytes([])
        }
        do throws(KraftError) {
            let (query, lastLock) = (try call.encodedQuery(), call.attempt.lastLock)
            var keyCount: Int = 0
            query.withUnsafeBytes { batching?.visitKeys(ofQuery: $0) { _ in keyCount += 1 } }
            call.attempt.readCount = max(1, keyCount)
            guard box.anyWorker != nil else { return Self.answer(query, box, now, lastLock) }
            return .offLoop { Self.answer(query, box, now, lastLock) }
        } catch {
            return .failed(error)
        }
    }

    @inline(__always)
    private static func answer(
        _ query: [UInt8], _ box: Box, _ now: GroupTime, _ lastLock: LogIndex
    ) -> EncodedAnswer {
        query.withUnsafeBytes { query in
            box.withArrangeable { $0.answer(encoded: query, at: now, lastLock: lastLock) }
        }
    }
}

/// Lets a `ViewReader` capture the wrapper's type, which it would otherwise look up at each read.
private protocol ViewedMachine: Sendable {
    associatedtype Machine: KeyspaceSchema

    func answer(
        copied query: Machine.Query, on key: [UInt8], at now: GroupTime, lastLock: LogIndex,
        into answer: UnsafeMutablePointer<Machine.Answer>, owned: () -> KeyPart?
    ) -> Bool
}

extension ViewedMachine {
    @inline(never)
    static var viewReader: ViewReader<Machine> {
        ViewReader { copy, own, key, now, lastLock, answer in
            // Only this keyspace's boxes fill a view that has this reader.
            let copy: MachineCopy<Self> = unsafeDowncast(copy, to: MachineCopy<Self>.self)
            return copy.machine.answer(
                copied: own, on: key, at: now, lastLock: lastLock, into: answer
            ) { copy.owned }
        }
    }
}

extension TransactionalMachine: ViewedMachine {
    /// Whether a query needs neither a worker nor a long poll.
    @inline(__always)
    fileprivate func isQuick(_ query: Machine.Query) -> Bool {
        !Machine.isSlow(query) && machine.waitTime(for: query) == nil
    }

    /// Answers a quick query that no lock can concern. Returns false for any other.
    fileprivate func answerAtOnce(
        _ read: KeyspaceRead<Machine>, at now: GroupTime, _ keyRules: KeyRuleProposer
    ) -> Bool {
        guard read.isAwaited, !isContended, !hasFailedExpiries, read.attempt.stalledTime == nil,
            let key = read.routingKey, isQuick(read.query)
        else {
            return false
        }
        var isAllowed: Bool = true
        read.answer = answerUnlocked(read.query, on: key, at: now, &isAllowed) {
            keyRules.ownedKeys(for: read)
        }
        if !isAllowed { read.answer = nil }
        return isAllowed
    }

    /// Answers from a view, as `ViewReader.Answering` says.
    fileprivate func answer(
        copied query: Machine.Query, on key: [UInt8], at now: GroupTime, lastLock: LogIndex,
        into answer: UnsafeMutablePointer<Machine.Answer>, owned: () -> KeyPart?
    ) -> Bool {
        guard isQuick(query) else { return false }
        if lastLock > .zero && isContended || hasFailedExpiries {
            return answerUnlessLocked(query, at: now, owned(), into: answer)
        }
        var isAllowed: Bool = true
        answer.initialize(to: answerUnlocked(query, on: key, at: now, &isAllowed, owned: owned))
        if !isAllowed { answer.deinitialize(count: 1) }
        return isAllowed
    }

    @inline(never)
    private func answerUnlessLocked(
        _ own: Machine.Query, at now: GroupTime, _ owned: KeyPart?,
        into result: UnsafeMutablePointer<Machine.Answer>
    ) -> Bool {
        var query = Query(own)
        query.owned = owned
        guard case .own(let answer) = answer(query, at: now) else { return false }
        result.initialize(to: answer)
        return true
    }
}

extension KeyspaceState {
    fileprivate static var visit: HostedKeyspace.Visit {
        { box, body in
            unsafeDowncast(box, to: TypedMachineBox<Self>.self).withMachine {
                if !$0.transactions.isEmpty || $0.isFlushing || $0.isOverdue(KeySet([.all]))
                    || !$0.readingAttempts.isEmpty
                {
                    body($0)
                }
            }
        }
    }
}
