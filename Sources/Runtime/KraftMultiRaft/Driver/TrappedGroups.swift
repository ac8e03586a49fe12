import KraftLoop

/// Remembers which groups' state machines have crashed the process (trapped), and at which entry.
///
/// A committed command that traps would trap again at each restart, and take all other groups down
/// with it. So the driver writes the group and the index into a `CrashRecord` before it applies
/// entries. The record is ordinary memory, which a signal handler saves to the file `traps` in the
/// data folder. The next process reads the file and halts only that group, until `startGroup` is
/// called.
///
/// A decoder that traps at a snapshot is recorded likewise, with `restoreMark` in place of the index.
/// That group stays unrestored until another build of the program runs, or `startGroup` is called.
/// After a trap in a `SnapshotInspection`, the group serves on, and this build inspects it no more.
/// The same goes for the trials of its commands, which aren't in the log.
final class TrappedGroups {
    static let fileName = "traps"

    /// The layout of the record, which is an array of 64-bit numbers.
    private enum Offset {
        /// The group and entry that are being applied.
        static let group = 0
        static let index = 1
        /// Set while a command of a trapped group is decoded to find its name.
        static let isNaming = 2
        /// Decoding the command trapped as well, so it isn't tried again.
        static let isUnnameable = 3
        static let count = 4
        /// The list of `count` trapped groups begins here: pairs of a group id and a log index.
        static let first = 5
    }
    /// If more groups trap, the oldest is forgotten and may trap again.
    static let limit = (CrashRecord.count - Offset.first) / 2

    /// No log index has this bit.
    private static let restoreBit: UInt64 = 1 << 63
    private static let restoreMark: UInt64 = restoreBit | executableStamp
    private static let inspectionMark: UInt64 = restoreMark ^ 1 << 62
    private static let trialMark: UInt64 = restoreMark ^ 1 << 61

    private let record: CrashRecord

    init(_ folder: Folder) throws(KraftError) {
        do throws(LoopError) {
            record = try CrashRecord(folder.path(of: TrappedGroups.fileName))
        } catch {
            throw KraftError(storage: error)
        }
        guard record.hasTrapped else { return }
        if record[Offset.isNaming] == 1 {
            (record[Offset.isNaming], record[Offset.isUnnameable]) = (0, 1)
        } else {
            add(GroupID(record[Offset.group]), LogIndex(record[Offset.index]))
        }
        record.save()
    }

    private var count: Int {
        get { min(Int(clamping: record[Offset.count]), TrappedGroups.limit) }
        set { record[Offset.count] = UInt64(newValue) }
    }

    /// The offset of a group's pair in the record.
    private func find(_ group: GroupID) -> Int? {
        (0..<count).map { Offset.first + 2 * $0 }.first { record[$0] == group.rawValue }
    }

    /// The entry of a group at which the process trapped.
    func index(of group: GroupID) -> LogIndex? {
        find(group).map { record[$0 + 1] }.flatMap {
            $0 < TrappedGroups.restoreBit ? LogIndex($0) : nil
        }
    }

    /// Whether this build of the program has trapped at a snapshot of the group.
    func hasTrappedInRestore(of group: GroupID) -> Bool {
        find(group).map { record[$0 + 1] } == TrappedGroups.restoreMark
    }

    /// A record for the thread that writes a snapshot; nil if this build has trapped there before.
    func recordForInspection(of group: GroupID) -> CrashRecord? {
        makeRecord(of: group, unlessTrappedAt: TrappedGroups.inspectionMark)
    }

    /// A record for one trial of commands; nil if this build has trapped in one before.
    func recordForTrial(of group: GroupID) -> CrashRecord? {
        makeRecord(of: group, unlessTrappedAt: TrappedGroups.trialMark)
    }

    private func makeRecord(of group: GroupID, unlessTrappedAt mark: UInt64) -> CrashRecord? {
        guard find(group).map({ record[$0 + 1] }) != mark else { return nil }
        return recordForWorker(on: group, at: LogIndex(mark))
    }

    private func add(_ group: GroupID, _ index: LogIndex) {
        remove(group)
        if count == TrappedGroups.limit { remove(GroupID(record[Offset.first])) }
        let position = Offset.first + 2 * count
        (record[position], record[position + 1]) = (group.rawValue, index.rawValue)
        count += 1
    }

    private func remove(_ group: GroupID) {
        guard let position = find(group) else { return }
        for next in stride(from: position, to: Offset.first + 2 * (count - 1), by: 2) {
            (record[next], record[next + 1]) = (record[next + 2], record[next + 3])
        }
        count -= 1
    }

    /// Clears a group's pair, because the group was started again or removed.
    func forget(_ group: GroupID) {
        guard find(group) != nil else { return }
        remove(group)
        record[Offset.isUnnameable] = 0
        record.save()
    }

    /// Runs work of a group's state machine. If it traps, the next process knows at which entry.
    @inline(__always)
    func apply<Result>(
        _ work: ApplyWork, of group: GroupID, _ body: (ApplyWork) -> Result
    ) -> Result {
        TrappedGroups.apply(work, of: group, record, body)
    }

    /// A separate record for a worker thread, because only one thread may use a record at a time.
    func recordForWorker() -> CrashRecord { CrashRecord(first: Offset.index + 1, of: record) }

    /// A record for a worker that does one entry's work in advance.
    func recordForWorker(on group: GroupID, at index: LogIndex) -> CrashRecord {
        let record: CrashRecord = recordForWorker()
        (record[Offset.group], record[Offset.index]) = (group.rawValue, index.rawValue)
        return record
    }

    @inline(__always)
    static func apply<Result>(
        _ work: ApplyWork, of group: GroupID, _ record: CrashRecord, _ body: (ApplyWork) -> Result
    ) -> Result {
        record[Offset.group] = group.rawValue
        let first = work.versionBase == 0 ? work.advance?.index : nil
        record[Offset.index] = (first ?? work.lastIndex).rawValue
        return record.watch { body(work.noting(in: record.pointer(to: Offset.index))) }
    }

    /// Runs the restore of a group's state machine. If it traps, the next process knows.
    static func restore<Result>(_ group: GroupID, _ record: CrashRecord?, _ body: () -> Result)
        -> Result
    {
        guard let record else { return body() }
        (record[Offset.group], record[Offset.index]) = (group.rawValue, restoreMark)
        return record.watch(body)
    }

    /// Finds the name of a command that made the machine trap. Decoding the command may trap as
    /// well. Returns nil if that has happened before.
    func name(_ body: () -> String) -> String? {
        guard record[Offset.isUnnameable] == 0 else { return nil }
        record[Offset.isNaming] = 1
        defer { record[Offset.isNaming] = 0 }
        return record.watch(body)
    }
}
