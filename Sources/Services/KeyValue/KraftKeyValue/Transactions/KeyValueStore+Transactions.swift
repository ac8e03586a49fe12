import KraftMachines
import RaftCore

/// How the store takes part in transactions: it reports locks, checks conditions, tries the steps
/// on a copy of their keys, and applies the resulting changes on commit.
extension KeyValueStore: TransactionalState {
    /// The reply to a command on a key that a transaction has locked. The command has no effect.
    public static let lockedReply: [UInt8] = [lockedMark]
    static let lockedMark: UInt8 = 64

    /// Whether a reply says that a command, or a batch of edits, was refused because of a lock. If
    /// so, propose it again after a short wait.
    public static func isLocked(reply: UnsafeRawBufferPointer) -> Bool {
        reply.count == 1 && reply[0] == lockedMark
    }

    /// Whether any key is locked by a transaction or a flush.
    public var hasLocks: Bool { !unpacked.locks.isEmpty || packed.hasLocks || !flushHolds.isEmpty }

    /// The index of the log entry that locked a key for a transaction. Nil if the key isn't locked,
    /// or was locked after `last`.
    ///
    /// The transaction may already be committed, so a read that must see it has to wait until the
    /// lock is gone. The read needn't wait for locks that are newer than the first lock it met.
    public func lock(
        on key: UnsafeRawBufferPointer, upTo last: LogIndex = LogIndex(.max)
    ) -> LogIndex? {
        guard hasLocks else { return nil }
        let lock: LogIndex? = (packed.lock(on: key) ?? unpacked.lock(on: key)?.index).flatMap {
            $0 <= last ? $0 : nil
        }
        return flushHold(on: key, upTo: last, or: lock)
    }

    /// The index of the newest lock on the keys from `start` (inclusive) to `end` (exclusive),
    /// ignoring locks taken after `last`.
    package func lock(
        from start: [UInt8], before end: [UInt8]?, upTo last: LogIndex
    ) -> LogIndex? {
        let interval = KeyInterval(start: start, end: end)
        let locks: [LogIndex?] = [
            unpacked.lock(from: start, before: end, upTo: last),
            packed.lock(upTo: last, where: interval.contains),
        ]
        return flushHold(on: nil, upTo: last, or: locks.compactMap(\.self).max())
    }

    /// A key's version; 0 if it has no value.
    public func version(of key: UnsafeRawBufferPointer) -> LogIndex {
        guard let location = table.find(key, hash: table.hash(of: key)),
            !table.expiry(at: location).isOver(at: clock)
        else { return .zero }
        return table.version(at: location)
    }

    /// A hash of a key's version and expiry; 0 if the key has no value. A condition may hold a
    /// fingerprint instead of a version. The
    /// fingerprint's highest bit is set, which distinguishes it from a version.
    package func fingerprint(of key: UnsafeRawBufferPointer) -> LogIndex {
        guard let expiry = storedExpiry(of: key) else { return .zero }
        var hash = StableHash(seed: version(of: key).rawValue)
        // A named time on the group's clock changes with the lead.
        hash.combine((expiresAtNamedTime(key) ? wallTime(expiry) : expiry).milliseconds)
        return LogIndex(hash.value | 1 << 63)
    }

    package func meets(_ condition: Transaction.Condition) -> Bool {
        condition.key.bytes.withUnsafeBytes { key in
            let number: UInt64 = condition.version.rawValue
            if number >> 63 == 1 { return condition.version == fingerprint(of: key) }
            guard number & Transaction.claimFlag == 0 else {
                return claims.token(of: key)?.rawValue == number ^ Transaction.claimFlag
            }
            return condition.version == version(of: key)
        }
    }

    /// Whether any edit touches a locked key, or removes all keys. The bytes must be valid edits.
    func areLocked(edits bytes: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
        while reader.remaining > 0, let edit = try? EditView(from: &reader) {
            if edit.isClaim, lock(blockingReadOf: edit.key, upTo: LogIndex(.max)) == nil {
                continue
            }
            if edit.operation == .removeAll || lock(on: edit.key) != nil { return true }
        }
        return false
    }

    /// The distinct keys of an encoded command or batch of edits. Nil for any other bytes, and for
    /// edits that remove all keys.
    public static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [Key]? {
        guard command.first == EditView.mark else {
            let view = CommandView(command) ?? GuardedCommand.view(command)?.1
            return (view?.key ?? ClaimCommand(command)?.key).flatMap { Key(copying: $0) }.map {
                [$0]
            }
        }
        var keys: [Key] = []
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        while reader.remaining > 0 {
            guard let edit = try? EditView(from: &reader), let key = Key(copying: edit.key) else {
                return nil
            }
            keys.append(key)
        }
        return Transaction.distinct(keys)
    }

    // MARK: Execution

    /// The most bytes that a transaction's replies may have, not counting omitted values. The
    /// replies must fit into one message between nodes.
    private static let replyLimitBytes = 6 << 20

    /// Checks the conditions and runs the steps, without changing the store. Returns the replies,
    /// and the changes that a commit must apply.
    package func attempt(
        _ transaction: Transaction, at context: ApplyContext
    ) -> Result<TransactionResult, TransactionReply> {
        guard !isHeldByFlush(transaction) else { return .failure(.locked) }
        for (index, condition) in transaction.conditions.enumerated() where !meets(condition) {
            let actual = condition.key.bytes.withUnsafeBytes { version(of: $0) }
            return .failure(.refused(.condition(index, actual: actual)))
        }
        if let result = transaction.resultOfPlainSets(at: context.index) { return .success(result) }
        // Execute the steps on a copy of their keys, because a later step may fail.
        let keys = Transaction.distinct(transaction.steps.map(\.key))
        var copy = KeyValueStore(tableSeed: table.seed)
        copy.time = time
        copy.clockLeadMilliseconds = clockLeadMilliseconds
        copy.claims = claims
        // Every replica does this work while other groups wait. So the size of the values is
        // limited, as well as the size of the commands.
        var valueSize = 0
        if transaction.allowsBulk {
            prefetch(keys)
            for step in transaction.steps {
                step.key.bytes.withUnsafeBytes { key in
                    guard copy.table.find(key, hash: table.hash(of: key)) == nil else { return }
                    copy.load(key, from: self, withValue: !step.isBlind)
                }
                guard copy.contentSizeBytes <= Transaction.valueLimitBytes else {
                    return .failure(.tooLarge)
                }
            }
            valueSize = copy.contentSizeBytes
        }
        for key in keys where !transaction.allowsBulk {
            key.bytes.withUnsafeBytes { copy.load($0, from: self) }
            valueSize += copy.valueCount(of: key)
            guard valueSize <= Transaction.valueLimitBytes else { return .failure(.tooLarge) }
        }
        var replies: [[UInt8]] = []
        replies.reserveCapacity(transaction.steps.count)
        var (replySize, returnedSize) = (0, 0)
        for (index, step) in transaction.steps.enumerated() {
            var writer = ByteWriter()
            valueSize -= copy.valueCount(of: step.key)
            let refusal = step.command.withUnsafeBytes { copy.perform($0, at: context, &writer) }
            if let refusal { return .failure(.refused(.step(index, refusal))) }
            valueSize += copy.valueCount(of: step.key)
            replySize += writer.count
            guard max(valueSize, replySize) <= Transaction.valueLimitBytes else {
                return .failure(.tooLarge)
            }
            let mayOmit = step.isRead || !transaction.needsReplies
            let isTooLong = replySize > Transaction.sizeLimitBytes
            let reply = isTooLong && mayOmit ? EditReply.omitting(writer.bytes) : writer.bytes
            returnedSize += reply.count
            // A write's reply can't be omitted: the value that `GETDEL` removed can't be read
            // again.
            guard !transaction.needsReplies || returnedSize <= KeyValueStore.replyLimitBytes
            else { return .failure(.tooLarge) }
            replies.append(reply)
        }
        let changes = keys.map { key in
            TransactionResult.Change(
                key: key, effect: key.bytes.withUnsafeBytes { copy.effect(on: $0, since: self) })
        }
        return .success(TransactionResult(changes: changes, replies: replies))
    }

    /// Up to this number of steps, the values can't exceed `Transaction.valueLimitBytes`, even if
    /// each has the maximum size.
    private static let certainStepLimit = Transaction.valueLimitBytes / valueSizeLimitBytes

    /// A fast path that applies a short transaction directly, without a copy, if no step can fail.
    /// Otherwise it returns nil and changes nothing.
    package mutating func performIfCertain(
        _ transaction: Transaction, at context: ApplyContext
    ) -> [[UInt8]]? {
        guard transaction.steps.count <= KeyValueStore.certainStepLimit, !transaction.allowsBulk,
            flushHolds.isEmpty, transaction.steps.allSatisfy(\.isCertain),
            transaction.conditions.allSatisfy(meets)
        else { return nil }
        return transaction.steps.map { step in
            var writer = ByteWriter(capacity: 16)
            _ = step.command.withUnsafeBytes { perform($0, at: context, &writer) }
            return writer.bytes
        }
    }

    private func valueCount(of key: Key) -> Int {
        key.bytes.withUnsafeBytes { key in
            table.find(key, hash: table.hash(of: key)).map { table.valueCount(at: $0) } ?? 0
        }
    }

    /// Copies a key from another store.
    private mutating func load(
        _ key: UnsafeRawBufferPointer, from other: KeyValueStore, withValue: Bool = true
    ) {
        let hash = other.table.hash(of: key)
        guard let location = other.table.find(key, hash: hash),
            !other.table.expiry(at: location).isOver(at: clock)
        else { return }
        let (version, expiry) = (
            other.table.version(at: location), other.table.expiry(at: location)
        )
        other.table.withValue(at: location) {
            let value = withValue ? $0 : UnsafeRawBufferPointer(start: nil, count: 0)
            table.insert(key, value, hash: hash, version: version, expiry: expiry)
        }
    }

    /// Executes a step and writes its reply. Returns the reply if the step aborts the transaction.
    private mutating func perform(
        _ command: UnsafeRawBufferPointer, at context: ApplyContext, _ writer: inout ByteWriter
    ) -> Reply? {
        if command.first == EditView.mark {
            guard applyEdits(command, at: context, &writer) else {
                preconditionFailure("a step is checked when its transaction is decoded")
            }
            return nil
        }
        guard let view = CommandView(command) else {
            preconditionFailure("a step is checked when its transaction is decoded")
        }
        let reply = apply(view, at: context)
        reply.encode(into: &writer)
        switch reply {
        case .conflict, .tooLarge: return reply
        default: return nil
        }
    }

    /// The change that makes the key in `other` equal to the key in this store.
    private func effect(
        on key: UnsafeRawBufferPointer, since other: KeyValueStore
    ) -> TransactionTable.Effect {
        let hash = table.hash(of: key)
        let old = other.table.find(key, hash: hash)
        guard let location = table.find(key, hash: hash) else {
            // The deletion of a missing key must still revoke its claim.
            let isSame: Bool = old == nil && claims.token(of: key) == other.claims.token(of: key)
            return isSame ? .none : .removal
        }
        let (version, expiry) = (table.version(at: location), table.expiry(at: location))
        if let old, other.table.version(at: old) == version, other.table.expiry(at: old) == expiry {
            return .none
        }
        return .record(
            value: table.withValue(at: location) { [UInt8]($0) }, version: version,
            expiry: expiry.stored)
    }

    package mutating func perform(_ changes: [TransactionResult.Change]) {
        prefetch(changes.lazy.map(\.key))
        for change in changes { perform(change.effect, on: change.key) }
    }

    mutating func perform(_ effect: TransactionTable.Effect, on key: Key) {
        key.bytes.withUnsafeBytes { key in
            let hash = table.hash(of: key)
            switch effect {
            case .none: break
            case .removal:
                claims.revoke(key)
                if let location = table.find(key, hash: hash) { table.remove(at: location) }
            case .record(let value, let version, let expiry):
                value.withUnsafeBytes {
                    commit(key, $0, hash: hash, version: version, expiry: .init(stored: expiry))
                }
            }
        }
    }

    /// Writes the record that a committed transaction gives a key.
    mutating func commit(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, hash: RecordTable.Hash,
        version: LogIndex, expiry: RecordTable.Expiry
    ) {
        claims.revoke(key)
        let location: RecordTable.Location? = table.find(key, hash: hash)
        // A feed doesn't show a change of the expiry alone.
        var hiddenLog: ChangeLog?
        if let location, table.version(at: location) == version,
            !table.expiry(at: location).isOver(at: clock)
        {
            hiddenLog = table.log.take()
        }
        write(key, value, hash: hash, location: location, version: version, expiry: expiry)
        if let hiddenLog { table.log = hiddenLog }
    }
}

extension EditReply {
    /// Replaces a reply that is a value with `omitted`. Returns any other reply unchanged.
    fileprivate static func omitting(_ reply: [UInt8]) -> [UInt8] {
        let isValue = reply.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard case .value = try? EditReply(from: &reader) else { return false }
            return reader.remaining == 0
        }
        guard isValue else { return reply }
        var writer = ByteWriter()
        EditReply.omitted.write(to: &writer)
        return writer.bytes
    }
}

extension Transaction {
    /// Adds a command. If the store refuses it (the reply would be `conflict` or `tooLarge`), the
    /// whole transaction has no effect.
    ///
    /// ```swift
    /// let (ada, bob) = (KeyValueStore.Key("ada")!, KeyValueStore.Key("bob")!)
    /// var transfer = Transaction()
    /// transfer.require(ada, version: LogIndex(7))  // nobody has changed it since
    /// transfer.add(.increment(ada, by: -5))
    /// transfer.add(.increment(bob, by: 5))
    /// ```
    public mutating func add(_ command: KeyValueStore.Command) {
        var writer = ByteWriter(capacity: 64)
        command.encode(into: &writer)
        add(writer.bytes, on: command.key)
    }

    /// Adds edits of one key. Unlike a command, an edit that fails doesn't abort the transaction.
    /// The step's reply reports the failure.
    ///
    /// - Parameter edits: At least one edit, all of them on `key`, and no `removeAll`.
    /// - Parameter key: The key that the edits change or read.
    public mutating func add(_ edits: EditWriter, on key: KeyValueStore.Key) {
        precondition(!edits.isEmpty, "a step needs an edit")
        add(edits.bytes, on: key)
    }

    /// Adds each edit as a step. With `needsReplies`, no reply is omitted, even that of a read.
    ///
    /// - Parameter edits: Edits of any keys, but no `removeAll`.
    package mutating func add(eachOf edits: EditWriter) {
        edits.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
            while reader.remaining > 0 {
                let start: Int = bytes.count - reader.remaining
                guard let edit = try? EditView(from: &reader),
                    let key = KeyValueStore.Key(copying: edit.key)
                else { preconditionFailure("an edit without a key") }
                if edit.operation == .read {
                    // This edit changes nothing either, but its reply counts as that of a write.
                    var read: EditWriter = EditWriter()
                    read.add(.expire, .returnsOld, key: edit.key, expiry: .unchanged)
                    add(read, on: key)
                } else {
                    let end: Int = bytes.count - reader.remaining
                    var command: ByteWriter = ByteWriter(capacity: 1 + end - start)
                    command.write(EditView.mark)
                    command.write(raw: UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
                    add(command.bytes, on: key)
                }
            }
        }
    }
}

extension Transaction.Refusal {
    /// The refusal for the step at `index`, to whose command the store gave `reply`.
    static func step(_ index: Int, _ reply: KeyValueStore.Reply) -> Transaction.Refusal {
        var writer = ByteWriter()
        reply.encode(into: &writer)
        return .step(index, reply: writer.bytes)
    }
}

extension KeyValueStore.Reply {
    /// Decodes the reply of a transaction's step. Nil if the bytes aren't a command's reply.
    package init?(bytes: [UInt8]) {
        let reply = bytes.withUnsafeBytes { bytes -> KeyValueStore.Reply? in
            var reader = ByteReader(bytes)
            return try? KeyValueStore.Reply(from: &reader)
        }
        guard let reply else { return nil }
        self = reply
    }
}

extension TransactionCommand {
    /// Decodes a command. Nil unless the bytes are exactly one command that a store can execute.
    init?(ofStore bytes: UnsafeRawBufferPointer) {
        guard let command = TransactionCommand(bytes),
            command.share?.steps.allSatisfy(\.isOfStore) ?? true
        else { return nil }
        self = command
    }
}

extension Transaction.Step {
    /// Whether the step is a read, whose value can be read again if its reply is omitted.
    fileprivate var isRead: Bool {
        command.starts(with: [EditView.mark, EditOperation.read.rawValue])
    }

    /// Whether the step is a command that can't be refused and that sets no expiry.
    fileprivate var isCertain: Bool {
        command.withUnsafeBytes { bytes in
            guard let view = CommandView(bytes), view.ifVersion == nil, case .never = view.expiry
            else { return false }
            return (view.operation == .put || view.operation == .delete)
                && view.value.count <= KeyValueStore.valueSizeLimitBytes
        }
    }

    /// Whether the step is a blind write: it replaces or deletes the value without reading it.
    fileprivate var isBlind: Bool {
        command.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
            guard bytes.first == EditView.mark, let edit = try? EditView(from: &reader) else {
                return false
            }
            return edit.flags.isEmpty && (edit.operation == .set || edit.operation == .delete)
                && edit.value.count <= KeyValueStore.valueSizeLimitBytes
        }
    }

    /// Whether this is a command, or edits, on the step's own key.
    fileprivate var isOfStore: Bool {
        command.withUnsafeBytes { bytes in
            guard bytes.first == EditView.mark else {
                return CommandView(bytes)?.key.elementsEqual(key.bytes) ?? false
            }
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[1...]))
            guard reader.remaining > 0 else { return false }
            while reader.remaining > 0 {
                guard let edit = try? EditView(from: &reader), edit.key.elementsEqual(key.bytes)
                else { return false }
            }
            return true
        }
    }
}

extension TransactionTable.Effect {
    /// Whether the effect is valid for a store: its value fits, and its expiry can be stored.
    var isOfStore: Bool {
        guard case .record(let value, _, let expiry) = self else { return true }
        return value.count <= KeyValueStore.valueSizeLimitBytes
            && RecordTable.Expiry(stored: expiry).stored == expiry
    }
}
