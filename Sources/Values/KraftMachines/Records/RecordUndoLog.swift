import KraftRouting
import RaftCore

/// Knows which records the current command has changed, so that the command can be judged and undone.
/// A copy of the records would do, but each write would then copy a page of each level.
@usableFromInline
final class RecordUndoLog {
    /// Whose changes are settled.
    enum Author { case command, deadline, unjudged }

    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    @exclusivity(unchecked) private(set) var audit: KeyAudit?
    /// That of `audit`, if it judges footprints. With it, a command needn't retain the audit.
    @exclusivity(unchecked) private var recorder: UnsafeMutablePointer<FootprintRecorder>?
    /// The form in which the group stores records; nil if the machine has no conversions.
    @exclusivity(unchecked) var target: (forms: RecordForms, form: Int)?
    /// Set if commands may write only values that these types can decode.
    @exclusivity(unchecked) var checkedForms: RecordForms?
    /// Stands for `Footprint.unreadableKey` unless `isJudged`, when such a record has moved in.
    @exclusivity(unchecked) var unreadableKey: [UInt8]?
    /// As they were at `begin`.
    @exclusivity(unchecked) private var unreadable = UnreadableRecords()
    /// For each write in order, the record that it has replaced, removed or added. The log owns this
    /// page, and keeps its memory from command to command.
    @exclusivity(unchecked) private var writes: RecordPage?
    /// The indices of the writes that have added their records, ascending.
    @exclusivity(unchecked) private var additions: [Int] = []
    /// The storage that reports its writes here. It clears this reference before it goes.
    @exclusivity(unchecked) private var storage: Unmanaged<RecordStorage>?
    /// The records after `writes`, if the storage has stopped reporting.
    @exclusivity(unchecked) private var kept: RecordStorage?

    /// Whether the machine has called `beginCommand`, which only the default batch does.
    @exclusivity(unchecked) var hasDefaultBatch: Bool = false
    /// Whether the default batch must end where a record may be due.
    @usableFromInline @exclusivity(unchecked) private(set) var expires: Bool = false
    /// Whether the default batch must ask `endsRun` before each command.
    @usableFromInline @exclusivity(unchecked) private(set) var hasLocks: Bool = false
    /// Set if the default batch must end each command itself. That saves the wrapper's work for each
    /// entry, which isn't specialized for the machine.
    @exclusivity(unchecked) private(set) var tracker: RecordTracker?

    deinit { writes?.release() }

    /// Sets the keys by which commands are judged. Nil turns the audit off.
    func audit(_ ownership: KeyOwnership?) {
        if let ownership, let audit {
            audit.ownership = ownership
        } else {
            audit = ownership.map(KeyAudit.init)
        }
        recorder = audit?.judgesOnlyWrites == false ? audit?.recorder : nil
    }

    /// Whether commands are judged by their footprints.
    @usableFromInline var isJudged: Bool { recorder != nil }

    /// Notes what a command touches, until `endCommand`.
    @usableFromInline
    func startRecording(besides key: UnsafeRawBufferPointer) { recorder?.start(besides: key) }

    /// Lets the default batch end each command itself, until `endRun`. With locks, the audit must judge footprints.
    @inline(__always)
    func beginRun(_ tracker: RecordTracker, expires: Bool, hasLocks: Bool) {
        self.tracker = tracker
        (self.expires, self.hasLocks) = (expires, hasLocks)
        if let recorder {
            recorder.pointee.notesPartition = hasLocks || recorder.pointee.mayHaveDividedPartition
        }
        if hasLocks { audit?.rejection = nil }
    }

    @inline(__always)
    func endRun() {
        tracker = nil
        recorder?.pointee.notesPartition = true
    }

    /// Whether the wrapper must take over, because the next command's key is locked or the last command was undone.
    @usableFromInline
    func endsRun(before key: UnsafeRawBufferPointer) -> Bool {
        audit?.rejection != nil || audit?.admission?.transactions.isLocked(key) != false
    }

    /// Starts afresh from the present records.
    func begin(_ records: inout RecordStorage) {
        RecordStorage.makeUnique(&records)
        if !observes(records) {
            storage?.takeUnretainedValue().undoLog = nil
            (storage, records.undoLog, kept) = (.passUnretained(records), self, nil)
            if audit != nil { records.isWatched = true }
        }
        if !unreadable.isEmpty || !records.unreadable.isEmpty { unreadable = records.unreadable }
        forgetWrites()
    }

    /// Ends a batch. The log can then serve any other records.
    @usableFromInline
    func end() {
        storage?.takeUnretainedValue().undoLog = nil
        (storage, kept, tracker, hasDefaultBatch) = (nil, nil, nil, false)
        unreadableKey = nil
        forgetWrites()
    }

    private func observes(_ records: RecordStorage) -> Bool {
        storage?.toOpaque() == Unmanaged.passUnretained(records).toOpaque()
    }

    @inline(__always)
    func wrote(_ record: StoredRecord, isAdded: Bool) {
        if writes.map({ $0.type != record.type }) ?? true {
            writes?.release()
            writes = RecordPage(of: record.type, capacity: 2, keyCapacity: 64)
        }
        if isAdded { additions.append(writes?.count ?? 0) }
        writes?.append(record)
    }

    @inline(__always)
    private func forgetWrites() {
        guard let count = writes?.count, count > 0 else { return }
        let isSmall: Bool = count <= RecordPage.limit
        if isSmall { writes?.removeAll() } else { writes.take()?.release() }
        if !additions.isEmpty { additions.removeAll(keepingCapacity: isSmall) }
    }

    /// The record that the key had before the write with this index.
    private func record(before index: Int) -> StoredRecord? {
        let next: Int = countOfLeading(additions.count) { additions[$0] < index }
        return next < additions.count && additions[next] == index ? nil : writes?[index]
    }

    func keep(_ tree: consuming RecordTree) {
        kept = RecordStorage(tree)
        storage = nil
    }

    func detach() {
        guard let storage = storage?.takeUnretainedValue() else { return }
        storage.undoLog = nil
        keep(storage.tree.copy())
    }

    /// Restores the records to what they were at `begin`.
    func undo(_ records: inout RecordStorage) {
        RecordStorage.makeUnique(&records)
        if !observes(records) { detach() }
        if let kept { records.tree = kept.tree.copy() }
        revertWrites(in: &records.tree)
        records.unreadable = unreadable
        recorder?.pointee.footprint?.loans = nil
        begin(&records)
    }

    /// Undoes the writes to other keys than these. If records were deleted too, they may have moved to
    /// such keys, so then all is undone. The same goes for a locked record that is deleted.
    func undoWrites(
        outside owned: KeyPart, locks: TransactionTable?, _ records: inout RecordStorage
    ) {
        RecordStorage.makeUnique(&records)
        let storage: RecordStorage = records
        var hasDeleted: Bool = false
        var isBroken: Bool = false
        visitChanges(in: storage) { key, old in
            if storage.tree.search(key).record == nil {
                hasDeleted = hasDeleted || old != nil
                if old != nil, locks?.lock(on: key) != nil { isBroken = true }
            } else if !owned.contains(key) {
                storage.tree.revert(key, to: old)
                isBroken = true
            }
        }
        if hasDeleted, isBroken { undo(&records) }
    }

    private func revertWrites(in tree: inout RecordTree) {
        guard let writes else { return }
        for index in (0..<writes.count).reversed() {
            tree.revert(writes.key(index), to: record(before: index))
        }
    }

    /// Stores what has changed since `begin` in the group's form, and begins again. A command
    /// that breaks a rule is undone instead.
    @discardableResult
    func settle(_ records: inout RecordStorage, as author: Author) -> KeyAudit.Violation? {
        let audit: KeyAudit? = author == .unjudged ? nil : audit
        if audit != nil { storeLoans(&records) }
        // A run that has replaced the records as a whole has touched them all.
        if audit != nil, !records.isWatched { recorder?.pointee.note(.all) }
        do throws(KeyAudit.Violation) {
            if let key = unreadableKey.take(), author == .command {
                throw .refused(UnreadableRecords.refusal(toRead: key))
            }
            if audit != nil || target != nil { try check(&records, audit, author == .command) }
        } catch {
            undo(&records)
            return error
        }
        begin(&records)
        return nil
    }

    /// Stores the objects that the run has changed in place.
    func storeLoans(_ records: inout RecordStorage) {
        guard let loans = recorder?.pointee.footprint?.loans.take() else { return }
        RecordStorage.makeUnique(&records)
        loans.store(in: records)
    }

    /// Judges a command with this key, notes its changes for feeds, and begins the next command.
    /// Without a `tracker`, the wrapper does that.
    @usableFromInline
    func endCommand(
        _ key: UnsafeRawBufferPointer, at index: LogIndex, _ records: inout RecordStorage,
        _ replies: inout ReplyBuffer
    ) {
        recorder?.stop()
        // The batch keeps its tracker alive, so the reference needn't be counted.
        guard let tracker = tracker.map(Unmanaged.passUnretained) else { return }
        // A footprint has all writes.
        if observes(records), target == nil, checkedForms == nil,
            KeyBytes.allows(sizeBytes: key.count),
            recorder.map({ $0.pointee.footprint == nil }) ?? hasWritten(only: key)
        {
            forgetWrites()
        } else {
            audit?.begin(Array(key))
            settle(&records, &replies)
        }
        tracker._withUnsafeGuaranteedRef { $0.endEntry(at: index, &records) }
    }

    @inline(__always)
    private func hasWritten(only key: UnsafeRawBufferPointer) -> Bool {
        guard let writes else { return true }
        return (0..<writes.count).allSatisfy { isSame(writes.key($0), key) }
    }

    /// Settles a command, and replaces its reply if it is undone.
    func settle(_ records: inout RecordStorage, _ replies: inout ReplyBuffer) {
        // An old entry that throws links nothing.
        let isThrown: Bool = replies.count > 0 && replies.isRefusal(replies.count - 1)
        let binding: KeyBinding? = isThrown ? audit?.rule.binding : nil
        defer { if isThrown { audit?.rule.binding = binding } }
        guard let violation = settle(&records, as: .command) else { return }
        replies.removeLast()
        replies.append(violation)
    }

    private func check(_ records: inout RecordStorage, _ audit: KeyAudit?, _ isCommand: Bool)
        throws(KeyAudit.Violation)
    {
        RecordStorage.makeUnique(&records)
        let storage: RecordStorage = records
        var refusal: String?
        visitChanges(in: storage) { key, old in
            if let (forms, form) = target,
                !forms.convert(
                    key, in: &storage.tree, to: form, replacing: isJudged ? old : nil)
            {
                // Nobody can be told that a write of `advance` is refused.
                if isCommand { refusal = forms.refusal(inForm: form) }
                return storage.tree.revert(key, to: old)
            }
            guard let audit else { return }
            audit.noteWrite(to: key)
            let new: StoredRecord? = storage.tree.search(key).record
            if isCommand, let new, checkedForms?.canDecode(new) == false {
                refusal = UnreadableRecords.refusal(toWrite: key)
            }
            if old == nil, new != nil { audit.noteAddition(of: key) }
            let digest: UInt64? = new?.summary.digest
            if digest != old?.summary.digest { audit.note(key, isDeletion: digest == nil) }
        }
        if let refusal { throw .refused(refusal) }
        try audit?.end()
    }

    /// Visits each key that was written, ascending, with the record that it had at `begin`. `body` may
    /// change the records.
    private func visitChanges(
        in records: RecordStorage, _ body: (UnsafeRawBufferPointer, StoredRecord?) -> Void
    ) {
        if !observes(records) { detach() }
        if let kept {
            var before: RecordTree = kept.tree.copy()
            revertWrites(in: &before)
            let after: RecordTree = records.tree.copy()
            return after.visitDifferences(from: before, comparesForms: true) { key, old, _ in
                body(key, old)
            }
        }
        guard let writes, writes.count > 0 else { return }
        guard writes.count > 1 else { return body(writes.key(0), record(before: 0)) }
        var last: Int?
        // The sort is stable, so the first write of each key comes first.
        for index in (0..<writes.count).sorted(by: { precedes(writes.key($0), writes.key($1)) }) {
            if let last, isSame(writes.key(last), writes.key(index)) { continue }
            body(writes.key(index), record(before: index))
            last = index
        }
    }
}

extension RecordTree {
    fileprivate mutating func revert(_ key: UnsafeRawBufferPointer, to old: StoredRecord?) {
        if let old {
            put(old)
        } else if case (let location, _?) = search(key) {
            remove(at: location)
        }
    }
}

extension RecordStorage {
    /// The log of the machine's wrapper, or else a log that the caller must `end`.
    @usableFromInline
    func logForBatch() -> (log: RecordUndoLog, isOwn: Bool, endsCommands: Bool) {
        undoLog.map { ($0, false, $0.tracker != nil) } ?? (RecordUndoLog(), true, false)
    }
}

extension Records {
    /// Marks where a command begins. What `advance` has written before is not part of it.
    @usableFromInline
    mutating func beginCommand(_ key: UnsafeRawBufferPointer, in log: RecordUndoLog) {
        log.settle(&storage, as: .unjudged)
        log.audit?.begin(Array(key))
        log.hasDefaultBatch = true
    }

    @usableFromInline
    mutating func undoCommand(in log: RecordUndoLog) { log.undo(&storage) }
}
