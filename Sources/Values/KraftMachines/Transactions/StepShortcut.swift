import KraftRouting

/// Applies a usual step of a transaction to a group's records, straight from the bytes of its entry. It allocates
/// only what a lock or a decision keeps.
///
/// It takes a step only if the step succeeds. For any other step it changes nothing, and `TransactionalState`
/// finds the reply. So this type refuses nothing, and must do exactly what the rules there do.
final class StepShortcut {
    /// Runs `commands` on a machine that has only the `scratch` records, and calls `endCommand` after each.
    /// Returns false as soon as a command fails.
    typealias Run = () -> Bool

    // Exclusivity is unchecked, because accesses can't overlap and each step makes many.
    @exclusivity(unchecked) var scratch = ScratchRecords()
    /// The reply to the command that has just run.
    @exclusivity(unchecked) var reply = ByteWriter()
    @exclusivity(unchecked) private var share = EncodedShare()
    /// While commands run, those from `replyCount` on are left from the last share, and lend their memory.
    @exclusivity(unchecked) private var replies: [[UInt8]] = []
    @exclusivity(unchecked) private var replyCount: Int = 0
    @exclusivity(unchecked) private var replySizeBytes: Int = 0

    var commands: UnsafeBufferPointer<EncodedShare.Command> { share.commands }

    /// Whether only locks can hold a step back, and the group's transactions copy its records directly.
    @inline(__always)
    static func suits(_ state: borrowing KeyedGroupState) -> Bool {
        state.isInJudgedBatch && state.cache.hasDefaultParts == true
            && !state.admission.partitionKey.isDeclared && state.admission.hasAtMostLocks
            && state.admission.drain.endMilliseconds == nil && !state.admission.hasFailedExpiries
    }

    /// Applies a marked entry to a group that the shortcut `suits`, and appends the reply.
    ///
    /// - Parameter records: The group's records, which no copy of the machine shares. They have no earlier forms.
    /// - Returns: False if the entry must take the long way.
    func apply(
        _ entry: CommittedBatch.Entry, to state: inout KeyedGroupState, _ records: RecordStorage,
        _ forms: RecordForms, isExpiring: Bool, replies buffer: inout ReplyBuffer, run: Run
    ) -> Bool {
        var reader = ByteReader(entry.bytes)
        guard records.unreadable.isEmpty, reader.skipTransactionMark(),
            let tag = (try? reader.read(UInt8.self)).flatMap(TransactionCommand.Tag.init)
        else { return false }
        let hasShare: Bool = tag != .finish && tag != .settle
        defer { if hasShare { endShare() } }
        let isDone: Bool? =
            switch tag {
            case .atomic: try? atomic(&reader, entry, &state, records, run)
            case .prepare:
                try? prepare(&reader, entry, &state, records, isExpiring: isExpiring, run)
            case .decide: try? decide(&reader, entry, &state, records, run)
            case .finish: try? finish(&reader, entry, &state, records, forms)
            case .settle: try? settle(&reader, entry, &state)
            case .refuse, .conclude, .seal, .enlist: false
            }
        guard isDone == true else { return false }
        // The records of the keys that were unlocked may be due.
        if tag == .finish, isExpiring { records.tree.quietUntil = .zero }
        TransactionMark.write(to: &buffer.writer)
        buffer.append(hasShare ? TransactionReply.done(replies) : .finished)
        buffer.extraWriteCount += (hasShare ? commands.count : 0) - 1
        return true
    }

    // MARK: Steps

    private func atomic(
        _ reader: inout ByteReader, _ entry: CommittedBatch.Entry, _ state: inout KeyedGroupState,
        _ records: RecordStorage, _ run: Run
    ) throws(ByteReader.Malformed) -> Bool {
        guard try share.read(from: &reader), share.closureKey == nil,
            attempt(on: records, beside: state.admission.transactions, run)
        else { return false }
        state.beginStep(at: entry.time)
        scratch.commit(share.keys, to: records)
        return true
    }

    private func prepare(
        _ reader: inout ByteReader, _ entry: CommittedBatch.Entry, _ state: inout KeyedGroupState,
        _ records: RecordStorage, isExpiring: Bool, _ run: Run
    ) throws(ByteReader.Malformed) -> Bool {
        let head: TransactionHead = try reader.readHead()
        guard try share.read(from: &reader), !state.admission.transactions.isFull(for: head.id)
        else { return false }
        // A closure may renew its locks, and waits for the records that are due.
        if let key = share.closureKey, isExpiring || state.admission.transactions.isLocked(key) {
            return false
        }
        func isPrimary(_ key: UnsafeRawBufferPointer) -> Bool {
            head.primary.bytes.withUnsafeBytes { isSame($0, key) }
        }
        guard
            max(state.time, entry.time) <= head.deadline || !share.keys.contains(where: isPrimary),
            attempt(on: records, beside: state.admission.transactions, run)
        else { return false }
        state.beginStep(at: entry.time)
        for bytes in share.keys {
            guard let key = isPrimary(bytes) ? head.primary : KeyBytes(copying: bytes) else {
                preconditionFailure("a key is checked when it is read")
            }
            state.admission.transactions.add(
                TransactionTable.Lock(
                    key: key, head: head, index: entry.index, time: state.time,
                    effect: .record(value: scratch.packed(key), version: entry.index, expiry: nil)))
        }
        // The last reply to a closure's share is empty unless a command is refused.
        if share.closureKey != nil { replies.append([]) }
        return true
    }

    private func decide(
        _ reader: inout ByteReader, _ entry: CommittedBatch.Entry, _ state: inout KeyedGroupState,
        _ records: RecordStorage, _ run: Run
    ) throws(ByteReader.Malformed) -> Bool {
        var head: TransactionHead = try reader.readHead()
        let others: [KeyBytes] = try reader.readKeys()
        head.deadline = min(head.deadline, state.latestDeadline(at: entry.time))
        guard try share.read(from: &reader), share.closureKey == nil,
            state.admission.transactions.decision(on: head.id) == nil,
            max(state.time, entry.time) <= head.deadline,
            !state.admission.transactions.isFull(for: head.id),
            attempt(on: records, beside: state.admission.transactions, run)
        else { return false }
        state.beginStep(at: entry.time)
        scratch.commit(share.keys, to: records)
        state.admission.transactions.add(
            .init(head: head, time: state.time, outcome: .committed(open: others, replies: replies))
        )
        return true
    }

    /// Takes only a `finish` with one key.
    private func finish(
        _ reader: inout ByteReader, _ entry: CommittedBatch.Entry, _ state: inout KeyedGroupState,
        _ records: RecordStorage, _ forms: RecordForms
    ) throws(ByteReader.Malformed) -> Bool {
        let id: TransactionID = try reader.readTransactionID()
        let isCommitted: Bool = try reader.readFlag()
        guard try reader.read(UInt16.self) == 1 else { return false }
        let key: UnsafeRawBufferPointer = try reader.readKeyInPlace()
        guard reader.remaining == 0 else { return false }
        state.beginStep(at: entry.time)
        if let lock = state.admission.transactions.unlock(key, of: id), isCommitted {
            records.perform(lock.effect, on: lock.key, forms)
        }
        return true
    }

    private func settle(
        _ reader: inout ByteReader, _ entry: CommittedBatch.Entry, _ state: inout KeyedGroupState
    ) throws(ByteReader.Malformed) -> Bool {
        let isOver: Bool = try reader.readFlag()
        let count = Int(try reader.read(UInt16.self))
        guard reader.remaining == 16 * count else { return false }
        state.beginStep(at: entry.time)
        for _ in 0..<count {
            state.admission.transactions.settle(try reader.readTransactionID(), isOver: isOver)
        }
        return true
    }

    // MARK: Commands

    /// Tries the share's commands on a copy of their records, and returns whether they may all take effect.
    private func attempt(
        on records: RecordStorage, beside table: borrowing TransactionTable, _ run: Run
    ) -> Bool {
        defer { replies.removeLast(replies.count - replyCount) }
        guard !commands.isEmpty else { return true }
        for key in share.keys where table.isLocked(key) { return false }
        guard scratch.load(share.keys, of: records), run() else { return false }
        // Half of the limit leaves ample room for the headers of the locks' snapshots.
        return scratch.sizeBytes(of: share.keys) <= Transaction.valueLimitBytes / 2
    }

    /// Keeps the `reply` to a command, and returns whether the share may go on.
    ///
    /// - Parameter checkedForms: Set if the key's value must be decoded on trial.
    func endCommand(
        on key: UnsafeRawBufferPointer, in copy: RecordStorage, checkedForms: RecordForms?
    ) -> Bool {
        replySizeBytes += reply.count
        if replyCount == replies.count { replies.append([]) }
        replies[replyCount].removeAll(keepingCapacity: true)
        replies[replyCount].append(contentsOf: reply.bytes)
        replyCount += 1
        reply.removeAll()
        guard copy.isPlain, replySizeBytes <= Transaction.sizeLimitBytes else { return false }
        guard let checkedForms, let record = copy.tree.search(key).record else { return true }
        return checkedForms.canDecode(record)
    }

    private func endShare() {
        scratch.removeAll()
        if replySizeBytes > RecordStorage.keptBytes { (reply, replies) = (ByteWriter(), []) }
        replyCount = 0
        replySizeBytes = 0
    }
}

extension KeyedGroupState {
    /// What `TransactionalState` does at the start of each step. Forgetting only makes room, so a step that
    /// would succeed without it succeeds after it too.
    @inline(__always)
    fileprivate mutating func beginStep(at now: GroupTime) {
        time = max(time, now)
        admission.transactions.forget(at: time)
    }
}
