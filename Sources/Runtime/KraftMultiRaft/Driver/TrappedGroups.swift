import KraftLoop

/// Remembers which groups' state machines have crashed the process (trapped), and at which entry.
///
/// A committed command that traps would trap again at each restart, and take all other groups down
/// with it. So the driver writes the group and the index into a `TrapNote` before it applies
/// entries. The note is ordinary memory, which a signal handler saves to the file `traps` in the
/// data folder. The next process reads the file and halts only that group, until `startGroup` is
/// called.
///
/// A decoder that traps at a snapshot is noted likewise, with `restoreMark` in place of the index.
/// That group stays unrestored until another build of the program runs, or `startGroup` is called.
/// After a trap in a `SnapshotInspection`, the group serves on, and this build inspects it no more.
final class TrappedGroups {
    static let fileName = "traps"

    /// The layout of the note, which is an array of 64-bit numbers.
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
    static let limit = (TrapNote.count - Offset.first) / 2

    /// No log index has this bit.
    private static let restoreBit: UInt64 = 1 << 63
    private static let restoreMark: UInt64 = restoreBit | executableStamp
    private static let inspectionMark: UInt64 = restoreMark ^ 1 << 62

    private let note: TrapNote

    init(_ folder: Folder) throws(KraftError) {
        do throws(LoopError) {
            note = try TrapNote(folder.path(of: TrappedGroups.fileName))
        } catch {
            throw KraftError(storage: error)
        }
        guard note.hasTrapped else { return }
        if note[Offset.isNaming] == 1 {
            (note[Offset.isNaming], note[Offset.isUnnameable]) = (0, 1)
        } else {
            add(GroupID(note[Offset.group]), LogIndex(note[Offset.index]))
        }
        note.save()
    }

    private var count: Int {
        get { min(Int(clamping: note[Offset.count]), TrappedGroups.limit) }
        set { note[Offset.count] = UInt64(newValue) }
    }

    /// The offset of a group's pair in the note.
    private func find(_ group: GroupID) -> Int? {
        (0..<count).map { Offset.first + 2 * $0 }.first { note[$0] == group.rawValue }
    }

    /// The entry of a group at which the process trapped.
    func index(of group: GroupID) -> LogIndex? {
        find(group).map { note[$0 + 1] }.flatMap {
            $0 < TrappedGroups.restoreBit ? LogIndex($0) : nil
        }
    }

    /// Whether this build of the program has trapped at a snapshot of the group.
    func hasTrappedInRestore(of group: GroupID) -> Bool {
        find(group).map { note[$0 + 1] } == TrappedGroups.restoreMark
    }

    /// A note for the thread that writes a snapshot; nil if this build has trapped there before.
    func noteForInspection(of group: GroupID) -> TrapNote? {
        guard find(group).map({ note[$0 + 1] }) != TrappedGroups.inspectionMark else { return nil }
        return noteForWorker(on: group, at: LogIndex(TrappedGroups.inspectionMark))
    }

    private func add(_ group: GroupID, _ index: LogIndex) {
        remove(group)
        if count == TrappedGroups.limit { remove(GroupID(note[Offset.first])) }
        let position = Offset.first + 2 * count
        (note[position], note[position + 1]) = (group.rawValue, index.rawValue)
        count += 1
    }

    private func remove(_ group: GroupID) {
        guard let position = find(group) else { return }
        for next in stride(from: position, to: Offset.first + 2 * (count - 1), by: 2) {
            (note[next], note[next + 1]) = (note[next + 2], note[next + 3])
        }
        count -= 1
    }

    /// Clears a group's record, because the group was started again or removed.
    func forget(_ group: GroupID) {
        guard find(group) != nil else { return }
        remove(group)
        note[Offset.isUnnameable] = 0
        note.save()
    }

    /// Runs work of a group's state machine. If it traps, the next process knows at which entry.
    @inline(__always)
    func apply<Result>(
        _ work: ApplyWork, of group: GroupID, _ body: (ApplyWork) -> Result
    ) -> Result {
        TrappedGroups.apply(work, of: group, note, body)
    }

    /// A separate note for a worker thread, because only one thread may use a note at a time.
    func noteForWorker() -> TrapNote { TrapNote(first: Offset.index + 1, of: note) }

    /// A note for a worker that does one entry's work in advance.
    func noteForWorker(on group: GroupID, at index: LogIndex) -> TrapNote {
        let note: TrapNote = noteForWorker()
        (note[Offset.group], note[Offset.index]) = (group.rawValue, index.rawValue)
        return note
    }

    @inline(__always)
    static func apply<Result>(
        _ work: ApplyWork, of group: GroupID, _ note: TrapNote, _ body: (ApplyWork) -> Result
    ) -> Result {
        note[Offset.group] = group.rawValue
        let first = work.versionBase == 0 ? work.advance?.index : nil
        note[Offset.index] = (first ?? work.lastIndex).rawValue
        return note.watch { body(work.noting(in: note.pointer(to: Offset.index))) }
    }

    /// Runs the restore of a group's state machine. If it traps, the next process knows.
    static func restore<Result>(_ group: GroupID, _ note: TrapNote?, _ body: () -> Result) -> Result
    {
        guard let note else { return body() }
        (note[Offset.group], note[Offset.index]) = (group.rawValue, restoreMark)
        return note.watch(body)
    }

    /// Finds the name of a command that made the machine trap. Decoding the command may trap as
    /// well. Returns nil if that has happened before.
    func name(_ body: () -> String) -> String? {
        guard note[Offset.isUnnameable] == 0 else { return nil }
        note[Offset.isNaming] = 1
        defer { note[Offset.isNaming] = 0 }
        return note.watch(body)
    }
}
