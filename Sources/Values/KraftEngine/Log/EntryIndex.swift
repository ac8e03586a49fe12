import RaftCore

/// Maps a group's Raft log indexes to positions in the write-ahead log that all groups share.
///
/// A *run* is a sequence of consecutive entries that were written as one record. The index stores
/// one position for each run, which takes less memory than one for each entry. It also counts the
/// group's bytes in each segment file, which tells what segments the group still needs.
struct EntryIndex {
    struct Run {
        var first: LogIndex
        var position: LogPosition
        /// The payload size of the whole record. After a truncation, only its first entries may be
        /// valid.
        var payloadCount: UInt32
        var count: UInt32
        /// How much of the payload the `count` entries take; 0 if unknown after a truncation.
        var usedCount: UInt32

        static var none: Run {
            Run(
                first: .zero, position: LogPosition(rawValue: 0), payloadCount: 0, count: 0,
                usedCount: 0)
        }

        /// Only valid for a run that isn't `none`.
        var last: LogIndex { first + (Int(count) - 1) }
        var segment: UInt64 { position.segment }
        /// The run's size in its segment.
        var recordSize: Int { LogFormat.recordSize(payload: Int(payloadCount)) }
    }

    /// How many bytes a group's runs take in one segment.
    struct Share: Hashable {
        var segment: UInt64
        var byteCount: Int

        static var none: Share { Share(segment: 0, byteCount: 0) }
    }

    // Most groups have a single run in a single segment, so they need no arrays.

    /// The last run. Has no entries if there are no runs.
    private var newestRun = Run.none
    /// The runs before it, ascending and without gaps. The first may begin before the group's log.
    private(set) var olderRuns: [Run] = []
    /// The share of the newest segment with runs. 0 bytes if there are none.
    private var newest = Share.none
    /// The shares of older segments, ascending.
    private var older: [Share] = []

    /// `olderRuns` gives unused capacity back only if it has room for more runs than this.
    private static let room = 64

    init() {}

    var isEmpty: Bool { newestRun.count == 0 }
    var runCount: Int { isEmpty ? 0 : olderRuns.count + 1 }

    @inline(__always)
    func run(at index: Int) -> Run {
        index == olderRuns.count ? newestRun : olderRuns[index]
    }

    /// A copy of all runs. It allocates, so it isn't for the hot path.
    var runs: [Run] { isEmpty ? [] : olderRuns + [newestRun] }

    /// The first index that the group has a position for.
    var first: LogIndex? { isEmpty ? nil : run(at: 0).first }
    /// The oldest segment that holds any of the group's entries.
    var oldestSegment: UInt64? {
        older.first?.segment ?? (newest.byteCount == 0 ? nil : newest.segment)
    }
    var byteCount: Int { older.reduce(newest.byteCount) { $0 + $1.byteCount } }

    func byteCount(in segment: UInt64) -> Int {
        if newest.segment == segment { return newest.byteCount }
        return older.first { $0.segment == segment }?.byteCount ?? 0
    }

    /// Adds a run. It replaces all entries from its first index on.
    mutating func append(first: LogIndex, count: Int, position: LogPosition, payloadCount: Int) {
        append(
            Run(
                first: first, position: position, payloadCount: UInt32(payloadCount),
                count: UInt32(count), usedCount: UInt32(payloadCount)))
    }

    mutating func append(_ run: Run) {
        while !isEmpty, newestRun.last >= run.first {
            if newestRun.first >= run.first {
                release(newestRun)
                newestRun = olderRuns.popLast() ?? .none
            } else {
                newestRun.count = UInt32(run.first - newestRun.first)
                newestRun.usedCount = 0
            }
        }
        if !isEmpty {
            precondition(newestRun.last.next == run.first, "a gap in the index")
            olderRuns.append(newestRun)
        }
        newestRun = run
        hold(run)
    }

    /// Drops the entries up to `index`, in whole runs. So the first run may still begin earlier.
    mutating func drop(upTo index: LogIndex) {
        guard !isEmpty, run(at: 0).last <= index else { return }
        let kept = index == newestRun.last ? nil : position(of: index.next)
        let count = kept ?? runCount
        for offset in 0..<count { release(run(at: offset)) }
        guard kept != nil else {
            newestRun = .none
            olderRuns = []
            return
        }
        olderRuns.removeFirst(count)
        let capacity = olderRuns.capacity
        guard capacity > EntryIndex.room, olderRuns.count * 4 < capacity else { return }
        // Most of this capacity was needed only while entries arrived faster than snapshots were
        // taken.
        var fewer: [Run] = []
        fewer.reserveCapacity(olderRuns.count)
        fewer += olderRuns
        olderRuns = fewer
    }

    mutating func removeAll() {
        newestRun = .none
        olderRuns = []
        newest = .none
        older = []
    }

    /// Moves the entries from `first` to the end of their run to `position`. Earlier entries of
    /// that run must already be dropped.
    mutating func replace(first: LogIndex, count: Int, position: LogPosition, payloadCount: Int) {
        guard let index = self.position(of: first), run(at: index).last == first + (count - 1)
        else {
            preconditionFailure("only a whole run can be rewritten")
        }
        release(run(at: index))
        let moved = Run(
            first: first, position: position, payloadCount: UInt32(payloadCount),
            count: UInt32(count), usedCount: UInt32(payloadCount))
        if index == olderRuns.count { newestRun = moved } else { olderRuns[index] = moved }
        hold(moved)
    }

    /// Adds a run's size to its segment's share.
    private mutating func hold(_ run: Run) {
        let segment = run.segment
        if newest.byteCount == 0 || newest.segment < segment {
            if newest.byteCount > 0 { older.append(newest) }
            newest = Share(segment: segment, byteCount: run.recordSize)
            return
        }
        if newest.segment == segment {
            newest.byteCount += run.recordSize
            return
        }
        // Happens only during recovery, because new entries always go to the end of the log.
        let index = older.firstIndex { $0.segment >= segment } ?? older.count
        if index < older.count, older[index].segment == segment {
            older[index].byteCount += run.recordSize
        } else {
            older.insert(Share(segment: segment, byteCount: run.recordSize), at: index)
        }
    }

    /// Subtracts a run's size from its segment's share.
    private mutating func release(_ run: Run) {
        if newest.segment == run.segment {
            newest.byteCount -= run.recordSize
            if newest.byteCount == 0 { newest = older.popLast() ?? .none }
            return
        }
        guard let index = older.lastIndex(where: { $0.segment == run.segment }) else {
            preconditionFailure("the run's segment isn't counted")
        }
        older[index].byteCount -= run.recordSize
        if older[index].byteCount == 0 { older.remove(at: index) }
    }

    /// The position in the list of the run that holds `index`, counted from 0.
    func position(of index: LogIndex) -> Int? {
        guard !isEmpty, index <= newestRun.last else { return nil }
        let count = olderRuns.count
        if index >= newestRun.first { return count }
        guard count > 0, index >= olderRuns[0].first else { return nil }
        // The index is nearly always near the end, so step back by 1, 2, 4 …
        var step = 1
        while step < count, olderRuns[count - step].first > index { step *= 2 }
        var low = max(0, count - step)
        var high = count - step / 2
        while high - low > 1 {
            let middle = (low + high) / 2
            if olderRuns[middle].first <= index { low = middle } else { high = middle }
        }
        return low
    }
}
