/// The position of an entry. It identifies the entry and all before it (Log Matching, section 3.5
/// of the Raft dissertation).
@_documentation(visibility: internal)
public struct EntryPosition: Hashable, Sendable {
    public var index: LogIndex
    public var term: Term

    @inlinable public init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }
    /// Before the first entry of every log.
    @inlinable public static var start: EntryPosition { .init(index: .zero, term: .zero) }

    /// Whether a log that ends here is at least as up-to-date as one that ends at `other`
    /// (section 3.6.1): the later term wins, then the longer log.
    @inlinable public func isUpToDate(with other: EntryPosition) -> Bool {
        term != other.term ? term > other.term : index >= other.index
    }
}

/// The indexes and terms of a group's log, without the entries' bytes. This is all that `Raft`
/// needs to match logs and to vote. Its owner stores the bytes.
///
/// Terms come in long runs, so this takes a few words per group, however long the log is.
@usableFromInline package struct LogTerms: Sendable {
    /// Consecutive entries of one term, from `first` to the start of the next run.
    struct Run {
        /// Zero if there is no run.
        var first: LogIndex
        var term: Term

        static var none: Run { Run(first: .zero, term: .zero) }
        var isNone: Bool { first == .zero }
    }

    /// The last run. Most logs have only this run and need no array.
    private var newest = Run.none
    /// The earlier runs, ascending in index and in term.
    private var older: [Run] = []
    /// The last entry that was compacted away. The log starts after it.
    @usableFromInline package private(set) var base: EntryPosition
    package private(set) var lastIndex: LogIndex

    package init(base: EntryPosition = .start) {
        self.base = base
        lastIndex = base.index
    }

    @inlinable package var firstIndex: LogIndex { base.index.next }

    package var last: EntryPosition {
        newest.isNone ? base : EntryPosition(index: lastIndex, term: newest.term)
    }

    /// The term of an entry; nil outside `base ... last`.
    package func term(at index: LogIndex) -> Term? {
        guard index <= lastIndex, index >= base.index else { return nil }
        if newest.first <= index, !newest.isNone { return newest.term }
        var position = older.count
        while position > 0 {
            position -= 1
            if older[position].first <= index { return older[position].term }
        }
        return base.term
    }

    /// Appends `count` entries of one term.
    package mutating func append(count: Int, term: Term) {
        precondition(count > 0, "an empty run")
        if newest.isNone {
            precondition(base.term <= term, "terms fall within a log")
            newest = Run(first: lastIndex.next, term: term)
        } else {
            precondition(newest.term <= term, "terms fall within a log")
            if newest.term < term {
                older.append(newest)
                newest = Run(first: lastIndex.next, term: term)
            }
        }
        lastIndex = lastIndex + count
    }

    /// Drops the entries from `index` on.
    package mutating func truncate(from index: LogIndex) {
        precondition(
            index > base.index && index <= lastIndex, "truncates entries that the log doesn't have")
        while newest.first >= index { newest = older.popLast() ?? .none }
        lastIndex = index.previous
    }

    /// Drops the entries up to `index`, which becomes the base. Does nothing if they are already
    /// gone.
    package mutating func compact(upTo index: LogIndex) {
        guard index > base.index else { return }
        guard let term = term(at: index) else {
            preconditionFailure("compacts up to \(index), which the log doesn't have")
        }
        base = EntryPosition(index: index, term: term)
        guard index < lastIndex else {
            newest = .none
            older = []
            return
        }
        // The run that holds the new first entry.
        let kept = older.indices.first { position in
            (position + 1 < older.count ? older[position + 1] : newest).first > index.next
        }
        if let kept {
            older.removeFirst(kept)
            older[0].first = index.next
        } else {
            older = []
            newest.first = index.next
        }
    }

    /// How many of the `count` entries of `term` after `previous` the log already holds.
    func matching(after previous: LogIndex, count: Int, term: Term) -> Int {
        guard previous < lastIndex, count > 0 else { return 0 }
        guard self.term(at: previous.next) == term else { return 0 }
        let end = min(lastIndex, previous + count)
        return min(lastIndex(of: term), end) - previous
    }

    /// The last entry of a term that the log holds.
    private func lastIndex(of term: Term) -> LogIndex {
        for run in older where run.term > term { return run.first.previous }
        return newest.term > term ? newest.first.previous : lastIndex
    }

    /// The last entry of the run that contains `index`. The log must hold `index`.
    package func endOfRun(at index: LogIndex) -> LogIndex {
        if newest.first <= index { return lastIndex }
        var end = newest.first.previous
        for run in older.reversed() {
            if run.first <= index { return end }
            end = run.first.previous
        }
        return end
    }

    /// The last position at or before `index` whose term is at most `term`. A leader and a follower
    /// that disagree at `index` may still agree there. One step skips a whole term. Nil if the
    /// position lies before the base.
    func lastPosition(notBeyond index: LogIndex, term: Term) -> EntryPosition? {
        var index = min(index, lastIndex)
        if newest.first <= index, !newest.isNone {
            if newest.term <= term { return EntryPosition(index: index, term: newest.term) }
            index = newest.first.previous
        }
        for run in older.reversed() where run.first <= index {
            if run.term <= term { return EntryPosition(index: index, term: run.term) }
            index = run.first.previous
        }
        return index >= base.index && base.term <= term ? base : nil
    }
}
