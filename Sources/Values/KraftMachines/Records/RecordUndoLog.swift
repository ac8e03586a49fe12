import RaftCore

/// Holds the pages of `Records`, and is copied on write. It is an object so that a `RecordUndoLog`
/// gets the pages before a command replaces its records as a whole, or goes on with a copy.
///
/// `@unchecked Sendable`: only its sole owner changes it.
final class RecordStorage: @unchecked Sendable {
    static let empty = RecordStorage(RecordPages())

    @exclusivity(unchecked) var pages: RecordPages
    @exclusivity(unchecked) fileprivate(set) var undoLog: RecordUndoLog?

    init(_ pages: RecordPages) { self.pages = pages }

    deinit { undoLog?.keep(pages) }

    @inline(__always)
    static func makeUnique(_ storage: inout RecordStorage) {
        guard !isKnownUniquelyReferenced(&storage) else { return }
        storage.undoLog?.detach()
        storage = RecordStorage(storage.pages)
    }
}

/// Knows which records the current command has changed, so that the command can be judged and undone.
/// A copy of the records would do, but each write would then copy a page and the list of pages.
@usableFromInline
final class RecordUndoLog {
    /// At least one of the two is set.
    typealias Write = (old: StoredRecord?, new: StoredRecord?)

    let audit: KeyAudit?
    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    /// The form in which the group stores records; nil if the machine has no conversions.
    @exclusivity(unchecked) var target: (forms: RecordForms, form: Int)?
    @exclusivity(unchecked) private var writes: [Write] = []
    /// The storage that reports its writes here. It clears this reference before it goes.
    @exclusivity(unchecked) private var storage: Unmanaged<RecordStorage>?
    /// The pages after `writes`, if the storage has stopped reporting.
    @exclusivity(unchecked) private var kept: RecordPages?

    /// Whether the machine has called `beginCommand`, which only the default batch does.
    @exclusivity(unchecked) fileprivate(set) var hasDefaultBatch: Bool = false
    /// Set if the default batch must end each command itself. That saves the wrapper's work for each
    /// entry, which isn't specialized for the machine.
    @exclusivity(unchecked) var tracker: RecordTracker?

    init(audit: KeyAudit? = nil) { self.audit = audit }

    /// Starts afresh from the present records.
    func begin(_ records: inout RecordStorage) {
        RecordStorage.makeUnique(&records)
        if !observes(records) {
            detach()
            (storage, records.undoLog, kept) = (.passUnretained(records), self, nil)
        }
        if !writes.isEmpty { writes.removeAll(keepingCapacity: true) }
    }

    private func observes(_ records: RecordStorage) -> Bool {
        storage?.toOpaque() == Unmanaged.passUnretained(records).toOpaque()
    }

    func wrote(old: StoredRecord?, new: StoredRecord?) { writes.append((old, new)) }

    fileprivate func keep(_ pages: RecordPages) { (kept, storage) = (pages, nil) }

    @usableFromInline
    func detach() {
        guard let storage = storage?.takeUnretainedValue() else { return }
        storage.undoLog = nil
        keep(storage.pages)
    }

    /// Restores the records to what they were at `begin`.
    func undo(_ records: inout RecordStorage) {
        RecordStorage.makeUnique(&records)
        if !observes(records) { detach() }
        if let kept { records.pages = kept }
        revertWrites(in: &records.pages)
        begin(&records)
    }

    private func revertWrites(in pages: inout RecordPages) {
        for write in writes.reversed() { RecordUndoLog.revert(write, in: &pages) }
    }

    private static func revert(_ write: Write, in pages: inout RecordPages) {
        if let old = write.old {
            pages.put(old)
        } else if let new = write.new {
            _ = pages.remove(new.key)
        }
    }

    /// Stores what has changed since `begin` in the group's form, and begins again. A command
    /// that breaks a rule is undone instead.
    ///
    /// - Parameter isCommand: Whether the changes are those of a command, which the audit judges.
    @discardableResult
    func settle(_ records: inout RecordStorage, isCommand: Bool) -> KeyAudit.Violation? {
        let audit: KeyAudit? = isCommand ? audit : nil
        do throws(KeyAudit.Violation) {
            if audit != nil || target != nil { try check(&records, audit, isCommand) }
        } catch {
            undo(&records)
            return error
        }
        begin(&records)
        return nil
    }

    /// Like `settle` for a command with this key, and replaces the reply if the command is undone.
    fileprivate func settle(
        _ records: inout RecordStorage, key: UnsafeRawBufferPointer, _ replies: inout ReplyBuffer
    ) {
        if observes(records), target == nil, writes.count == 1,
            writes[0].new?.key.elementsEqual(key) == true
        {
            return writes.removeAll(keepingCapacity: true)
        }
        audit?.begin(Array(key))
        settle(&records, &replies)
    }

    func settle(_ records: inout RecordStorage, _ replies: inout ReplyBuffer) {
        guard let violation = settle(&records, isCommand: true) else { return }
        replies.removeLast()
        replies.append(violation)
    }

    private func check(_ records: inout RecordStorage, _ audit: KeyAudit?, _ isCommand: Bool)
        throws(KeyAudit.Violation)
    {
        RecordStorage.makeUnique(&records)
        for (old, written) in changes(in: records) {
            var new: StoredRecord? = written
            if let written, let (forms, form) = target {
                new = forms.record(written, inForm: form)
                guard let new else {
                    if isCommand { throw .refused(forms.refusal(inForm: form)) }
                    // Nobody can be told that a write of `advance` is refused.
                    RecordUndoLog.revert((old, written), in: &records.pages)
                    continue
                }
                if new !== written { records.pages.put(new) }
            }
            guard let audit, old?.sum.digest != new?.sum.digest else { continue }
            (new ?? old)?.key.withUnsafeBytes { audit.note($0, isDeletion: new == nil) }
        }
        try audit?.end()
    }

    /// The first and the last record of each key that was written, ascending by key.
    private func changes(in records: RecordStorage) -> [Write] {
        if !observes(records) { detach() }
        if var before = kept {
            revertWrites(in: &before)
            return records.pages.differences(from: before, byIdentity: true)
        }
        return writes.count > 1 ? RecordUndoLog.combine(writes) : writes
    }

    // Not inlined, because the optimizer of Swift 6.3.1 crashes on it in the loop below.
    @inline(never)
    private static func key(of write: Write) -> [UInt8] { (write.new ?? write.old)?.key ?? [] }

    private static func combine(_ writes: [Write]) -> [Write] {
        var (changes, last): ([Write], [UInt8]?) = ([], nil)
        // The sort is stable, so the writes of one key keep their order.
        for write in writes.sorted(by: { precedes(key(of: $0), key(of: $1)) }) {
            if key(of: write) == last {
                changes[changes.count - 1].new = write.new
            } else {
                changes.append(write)
            }
            last = key(of: write)
        }
        return changes
    }
}

extension Records {
    /// The log of the machine's wrapper, or else a log that the caller must `detach`.
    @usableFromInline
    func undoLog() -> (log: RecordUndoLog, isOwn: Bool, endsCommands: Bool) {
        storage.undoLog.map { ($0, false, $0.tracker != nil) } ?? (RecordUndoLog(), true, false)
    }

    /// Marks where a command begins. What `advance` has written before is not part of it.
    @usableFromInline
    mutating func beginCommand(_ key: @autoclosure () -> [UInt8], in log: RecordUndoLog) {
        log.settle(&storage, isCommand: false)
        log.audit?.begin(key())
        log.hasDefaultBatch = true
    }

    /// Judges a command, notes its changes for feeds, and begins the next one.
    @usableFromInline
    mutating func endCommand(
        _ key: UnsafeRawBufferPointer, at index: LogIndex, in log: RecordUndoLog,
        _ replies: inout ReplyBuffer
    ) {
        log.settle(&storage, key: key, &replies)
        log.tracker?.endEntry(at: index, &self)
    }

    @usableFromInline
    mutating func undoCommand(in log: RecordUndoLog) { log.undo(&storage) }
}
