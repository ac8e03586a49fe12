import KraftRouting
import RaftCore

/// Rebuilds one group's Raft state while `LogRecovery` replays the node's write-ahead log.
///
/// The `replay` methods get the group's records in log order, and `finished` returns the result.
/// Only the positions of entries are kept, not their data.
///
/// If older segments of the log were freed, the group's first records may be missing. Then
/// everything before the next checkpoint (a record with all of the group's metadata) is kept
/// provisionally: the records say where entries are, and the checkpoint says which group they
/// belong to. Entries that were still needed from the freed segments were copied to later ones as
/// `rewritten` records, so the remaining records contain the whole state.
struct RecoveringGroup {
    /// A record that contradicts the ones before it.
    struct Contradiction: Error {
        var reason: String
    }

    /// The entries of one record that are still valid. They are consecutive and have one term.
    private struct Piece {
        var run: EntryIndex.Run
        var term: Term
        var first: LogIndex { run.first }
        var last: LogIndex { run.last }

        /// Keeps only the entries before `index`.
        func cut(before index: LogIndex) -> Piece {
            var cut = self
            cut.run.count = UInt32(index - first)
            cut.run.usedCount = 0
            return cut
        }
    }

    let id: GroupID
    /// Nil until the record with the group's metadata is read.
    private(set) var record: GroupRecord?
    /// The group may have lost something. No further entries are trusted.
    var isDamaged: Bool
    /// No part of the group's log was in freed segments, so any gap is an error.
    private var isWhole: Bool
    /// The last entry that was compacted away.
    private(set) var base = EntryPosition.start
    private(set) var hardState = HardState()
    /// The highest index that a record calls committed.
    private var commit: LogIndex = .zero
    private var baseline: ReplayBaseline?
    private var expiryMark: Int64?
    private var snapshot: SnapshotReference?
    /// The configuration in effect at `base`, or one that was committed later.
    private var floor: Raft.Configuration?
    /// The configurations in later entries, ascending.
    private var configurations: [Raft.Configuration] = []
    /// In the order they were written. Ascending, with gaps that rewritten entries will fill.
    private var pieces: [Piece] = []
    /// Rewritten entries in the order they were written. They take precedence over `pieces`.
    private var moved: [Piece] = []
    /// No entry in `moved` has a higher index.
    private var movedEnd = LogIndex.zero
    /// Where the latest records with the group's metadata, and with its term and vote, are.
    private var metadataAt: LogPosition
    private var hardStateAt: LogPosition

    /// A group whose creation was just read.
    init(id: GroupID, _ record: GroupRecord, at position: LogPosition) {
        self.id = id
        self.record = record
        isDamaged = record.isDamaged
        isWhole = true
        floor = .init(index: .zero, membership: record.base)
        (metadataAt, hardStateAt) = (position, position)
    }

    /// A group whose first records are missing.
    init(id: GroupID, isDamaged: Bool, at position: LogPosition) {
        self.id = id
        self.isDamaged = isDamaged
        isWhole = false
        (metadataAt, hardStateAt) = (position, position)
    }

    private var last: EntryPosition {
        pieces.last.map { EntryPosition(index: $0.last, term: $0.term) } ?? base
    }

    // MARK: Records

    mutating func replay(_ state: HardState, at position: LogPosition) throws(Contradiction) {
        guard state.term >= hardState.term else {
            if isDamaged { return }
            throw Contradiction(reason: "a term falls")
        }
        hardState = state
        hardStateAt = position
    }

    mutating func noteCommit(_ index: LogIndex) { commit = max(commit, index) }

    mutating func replay(_ baseline: ReplayBaseline?) {
        self.baseline = baseline
        if let baseline { noteCommit(baseline.index) }
    }

    /// Appends entries. They replace all entries from their first index on, as in Raft.
    mutating func replayEntries(
        _ header: RecordHeader, _ payload: UnsafeRawBufferPointer, at position: LogPosition
    ) throws(Contradiction) {
        let found = try check(header, payload)
        if isDamaged { return }
        guard header.index > base.index, header.index > floor?.index ?? .zero else {
            throw Contradiction(reason: "committed entries are overwritten")
        }
        guard !isWhole || header.index <= last.index.next else {
            throw Contradiction(reason: "entries that don't fit")
        }
        truncate(from: header.index)
        guard header.term >= last.term else { throw Contradiction(reason: "a term falls") }
        pieces.append(RecoveringGroup.piece(header, position))
        if !found.isEmpty { configurations += found }
    }

    private mutating func truncate(from index: LogIndex) {
        // A release that ignores the commit index may have replaced the entries that it was about.
        commit = min(commit, index.previous)
        if let covered = baseline?.index, covered >= index { baseline = nil }
        while let last = pieces.last, last.last >= index {
            pieces.removeLast()
            if last.first < index { pieces.append(last.cut(before: index)) }
        }
        if movedEnd >= index {
            moved = moved.filter { $0.first < index }.map {
                $0.last >= index ? $0.cut(before: index) : $0
            }
            movedEnd = index.previous
        }
        while let last = configurations.last, last.index >= index { configurations.removeLast() }
    }

    /// Records the position of entries that were copied from an older segment. Truncates nothing.
    mutating func replayRewritten(
        _ header: RecordHeader, _ payload: UnsafeRawBufferPointer, at position: LogPosition
    ) throws(Contradiction) {
        let found = try check(header, payload)
        let piece = RecoveringGroup.piece(header, position)
        guard !isWhole || isDamaged || piece.last <= last.index else {
            throw Contradiction(reason: "entries that don't fit are written again")
        }
        moved.append(piece)
        movedEnd = max(movedEnd, piece.last)
        for configuration in found where configuration.index > floor?.index ?? .zero {
            let index =
                configurations.firstIndex { $0.index >= configuration.index }
                ?? configurations.count
            if index < configurations.count, configurations[index].index == configuration.index {
                continue
            }
            configurations.insert(configuration, at: index)
        }
    }

    mutating func replay(
        _ checkpoint: Checkpoint, at position: LogPosition
    ) throws(Contradiction) {
        let isLater = record == nil || checkpoint.base.index >= base.index
        guard isLater, checkpoint.hardState.term >= hardState.term else {
            if isDamaged { return }
            throw Contradiction(reason: "a checkpoint goes back in the log or in terms")
        }
        if checkpoint.isReset {
            pieces = []
            commit = .zero
            moved = []
            movedEnd = .zero
            configurations = []
            isWhole = true
        } else {
            guard !isWhole || isDamaged || checkpoint.base.index <= last.index else {
                throw Contradiction(reason: "compacted beyond the end of the log")
            }
            let kept = pieces.firstIndex { $0.last > checkpoint.base.index } ?? pieces.count
            pieces.removeFirst(kept)
            moved.removeAll { $0.last <= checkpoint.base.index }
        }
        record = checkpoint.record
        isDamaged = isDamaged || checkpoint.record.isDamaged
        base = checkpoint.base
        hardState = checkpoint.hardState
        floor = checkpoint.configuration
        configurations.removeAll { $0.index <= checkpoint.configuration.index }
        snapshot = checkpoint.snapshot
        replay(checkpoint.baseline)
        expiryMark = checkpoint.expiryMark
        (metadataAt, hardStateAt) = (position, position)
    }

    /// Validates the entries of a record, and returns the configurations among them.
    private func check(
        _ header: RecordHeader, _ payload: UnsafeRawBufferPointer
    ) throws(Contradiction) -> [Raft.Configuration] {
        guard header.count > 0, header.index > .zero,
            header.index.rawValue < ByteReader.numberLimit,
            let memberships = EntryRun.check(payload, count: header.count)
        else { throw Contradiction(reason: "malformed entries") }
        if memberships.isEmpty { return [] }
        return memberships.map { .init(index: header.index + $0.offset, membership: $0.membership) }
    }

    private static func piece(_ header: RecordHeader, _ position: LogPosition) -> Piece {
        Piece(
            run: EntryIndex.Run(
                first: header.index, position: position,
                payloadCount: UInt32(header.payloadCount), count: UInt32(header.count),
                usedCount: UInt32(header.payloadCount)),
            term: header.term)
    }

    // MARK: Result

    /// The recovered group; nil if no record had its metadata. `problem` says which entries are
    /// missing, if any. The group's log then ends before the gap.
    func finished() -> (group: RecoveredGroup, problem: String?)? {
        guard let record, let floor else { return nil }
        var (all, problem) = settled()
        all.removeAll { $0.last <= base.index }
        var terms = LogTerms(base: base)
        var index = EntryIndex()
        for piece in all {
            let next = terms.lastIndex.next
            guard index.isEmpty ? piece.first <= next : piece.first == next,
                piece.term >= terms.last.term
            else {
                problem = problem ?? "entry \(next) is missing"
                break
            }
            terms.append(count: piece.last - next + 1, term: piece.term)
            index.append(piece.run)
        }
        if floor.index > terms.lastIndex {
            problem = problem ?? "entry \(terms.lastIndex.next) is missing"
        }
        if let position = snapshot?.name.position, terms.term(at: position.index) != position.term {
            problem = problem ?? "entry \(position.index), which its snapshot ends with, is missing"
        }
        let held = configurations.filter { $0.index <= terms.lastIndex }
        let group = RecoveredGroup(
            id: id, name: record.name, incarnation: record.incarnation, replica: record.replica,
            isWitness: record.isWitness, base: record.base, configurations: [floor] + held,
            hardState: hardState, commit: commit, terms: terms, index: index, snapshot: snapshot,
            metadataAt: metadataAt, hardStateAt: hardStateAt, isDamaged: isDamaged,
            origin: record.origin, baseline: baseline, expiryMark: expiryMark)
        return (group, problem)
    }

    /// All pieces in index order, each at its current position.
    private func settled() -> (pieces: [Piece], problem: String?) {
        guard !moved.isEmpty else { return (pieces, nil) }
        var isBroken = false
        // Ascending and disjoint. Built from the newest to the oldest, because newer pieces take
        // precedence.
        var placed: [Piece] = []
        for piece in moved.reversed() {
            guard let rest = RecoveringGroup.rest(of: piece, beside: placed, &isBroken) else {
                continue
            }
            placed.insert(
                rest, at: RecoveringGroup.firstIndex(in: placed, endingAtOrAfter: rest.first))
        }
        var all = placed
        for piece in pieces {
            if let rest = RecoveringGroup.rest(of: piece, beside: placed, &isBroken) {
                all.append(rest)
            }
        }
        all.sort { $0.first < $1.first }
        return (all, isBroken ? "only a part of a record was rewritten" : nil)
    }

    /// The part of a piece that isn't in `placed`: nothing, all of it, or its front.
    private static func rest(
        of piece: Piece, beside placed: [Piece], _ isBroken: inout Bool
    ) -> Piece? {
        var pieceIndex = firstIndex(in: placed, endingAtOrAfter: piece.first)
        guard pieceIndex < placed.count, placed[pieceIndex].first <= piece.last else {
            return piece
        }
        let front = placed[pieceIndex].first
        while placed[pieceIndex].last < piece.last {
            let next = placed[pieceIndex].last.next
            pieceIndex += 1
            guard pieceIndex < placed.count, placed[pieceIndex].first == next else {
                isBroken = true
                break
            }
        }
        return piece.first < front ? piece.cut(before: front) : nil
    }

    private static func firstIndex(in pieces: [Piece], endingAtOrAfter index: LogIndex) -> Int {
        countOfLeading(pieces.count) { pieces[$0].last < index }
    }
}
