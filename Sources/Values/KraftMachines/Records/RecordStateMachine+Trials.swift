import KraftRouting

/// Runs commands twice on copies of the records. See `TrialFinding`.
extension RecordStateMachine {
    /// How many of the records that a command has read are decoded anew for its second run.
    private static var renewalLimit: Int { 256 }

    /// Stops at the first command that is refused, as a transaction does.
    ///
    /// - Parameter target: The form in which the group stores records, if the machine converts any.
    /// - Parameter mayRepeat: Is asked before each second run. False ends the trial.
    func trial(
        of commands: [[UInt8]], at context: ApplyContext, storingAs target: (RecordForms, Int)?,
        mayRepeat: () -> Bool
    ) -> TrialFinding? {
        // The copies of a class would be the machine itself.
        guard !Self.traits.isObject else { return nil }
        var (first, second): (Self, Self) = (detached(), detached())
        for (position, bytes) in commands.enumerated() {
            // Both exist at once, so that their sets and dictionaries get different orders.
            guard let one = ByteReader.value(Command.self, of: bytes, as: .command),
                let other = ByteReader.value(Command.self, of: bytes, as: .command)
            else { return nil }
            let run = UInt64(position)
            let expected: TrialRun = first.tryOnce(one, at: context.beginning(run: run), target)
            guard mayRepeat() else { return nil }
            second.decodeAnew(expected.reads)
            let found: TrialRun = TrialFinding.inOtherMemory {
                second.tryOnce(other, at: context.beginning(run: run), target)
            }
            extendLifetime(one)

            guard let reply = expected.reply, let otherReply = found.reply else {
                return expected.reply == found.reply ? nil : TrialFinding(at: position, .reply)
            }
            guard
                (expected.written + found.written).allSatisfy({ first.agrees(with: second, on: $0) }
                )
            else { return TrialFinding(at: position, .writes) }
            guard Reply.isSameValue(reply, otherReply) else {
                return TrialFinding(at: position, .reply)
            }
            if expected.isRefusal { return nil }
        }
        return nil
    }

    /// A copy whose records have no tracker, so that feeds hear nothing of its changes.
    func detached() -> Self {
        let original: RecordStorage = records.storage
        var copy: Self = self
        copy.records = Records(RecordStorage(original.tree.copy(), unreadable: original.unreadable))
        return copy
    }

    private mutating func tryOnce(
        _ command: Command, at context: ApplyContext, _ target: (RecordForms, Int)?
    ) -> TrialRun {
        let log = RecordUndoLog()
        defer { log.end() }
        log.audit(KeyOwnership(allKeysOf: Self.self))
        log.target = target
        log.audit?.shareReads = []
        log.audit?.rehearsedWrites = []
        let reply: Reply? = try? run(command, at: context, judgedBy: log).get()
        let own = KeyInterval(key: (Self.key(of: command) as CommandKey).keyBytes)
        return TrialRun(
            reply: reply?.storedBytes, isRefusal: reply.map(Self.isRefusal) ?? true,
            reads: [own] + (log.audit?.shareReads ?? []).flatMap(\.keys.intervals),
            written: log.audit?.rehearsedWrites ?? [])
    }

    /// Gives these records the values that a replica has after a restart. Copies of a dictionary share its order.
    private mutating func decodeAnew(_ intervals: [KeyInterval]) {
        let original = RecordStorage(records.storage.tree.copy())
        defer { extendLifetime(original) }
        RecordStorage.makeUnique(&records.storage)
        let (storage, forms): (RecordStorage, RecordForms) = (records.storage, Self.recordForms)
        var count: Int = 0
        for interval in intervals {
            original.tree.visit(from: original.tree.location(of: interval.start)) { record in
                guard count < Self.renewalLimit, interval.contains(record.key) else { return false }
                count += 1
                record.storedBytes.withUnsafeBytes { bytes in
                    var reader = ByteReader(bytes)
                    reader.content = .snapshot
                    try? forms.decode(record.key, form: forms.form(of: record), from: &reader) {
                        storage.tree.put($0)
                    }
                }
                return true
            }
        }
    }

    private func agrees(with other: Self, on key: [UInt8]) -> Bool {
        let (own, others): (RecordStorage, RecordStorage) = (records.storage, other.records.storage)
        defer { extendLifetime((own, others)) }
        guard let first = own.tree[key], let second = others.tree[key] else {
            return own.tree[key] == nil && others.tree[key] == nil
        }
        return type(of: first.storedValue).isSameValue(first.storedBytes, second.storedBytes)
    }
}

/// One run of a command.
private struct TrialRun {
    /// Nil if the command has thrown, or has broken a rule. The words of an error may have any order.
    let reply: [UInt8]?
    let isRefusal: Bool
    let reads: [KeyInterval]
    let written: [[UInt8]]
}
