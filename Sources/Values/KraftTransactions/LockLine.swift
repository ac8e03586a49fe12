import RaftCore

/// The wait queue for locked keys on a group's leader. Commands wait here before they enter the
/// log, so that transactions on a hot key take turns instead of aborting and retrying.
///
/// Each key has a queue, ordered by the age of the attempts (an attempt is one run of a
/// transaction's two-phase commit, and its `prepare` command locks keys). A command is proposed
/// once it is first for all its keys, or has only readers ahead on those that it only reads. The line is a
/// value without IO: its owner, `LockGate`, executes the `Turn`s that it returns.
///
/// An attempt waits only for older attempts, so there is no deadlock. But one with many keys would always find
/// a younger holder. So an attempt that `insists` waits for those too, and if that takes long, the younger
/// attempts behind it are turned away.
///
/// The line only delays commands, or rejects a `prepare`, which is sent once. No guarantee of
/// transactions depends on it, so it needn't survive a change of leader. See
/// docs/decisions/0054-lines-for-locks.md.
package struct LockLine: Hashable {
    /// The owner's number for a command.
    package typealias Item = Int

    /// What the owner has to do, in this order.
    package enum Turn: Hashable {
        case propose(Item)
        /// Reply `locked` to this `prepare`.
        case turnAway(Item)
        /// Reply `aborted` to this `prepare`, because too many are ahead of it.
        case crowdOut(Item)
    }

    /// Older attempts come first.
    private struct Rank: Hashable, Comparable {
        var startTime: UInt64
        var id: TransactionID

        static func < (a: Rank, b: Rank) -> Bool { (a.startTime, a.id) < (b.startTime, b.id) }
    }

    /// A command that is waiting, or a proposed `prepare` that still holds its keys.
    private struct Member: Hashable {
        var rank: Rank
        /// Those that it only reads come last.
        var keys: [KeyBytes]
        var writtenCount: Int
        /// True for a `prepare`, which keeps its keys until `leave`.
        var isLocking: Bool
        /// Nil once the command has been proposed.
        var item: Item?
        /// When it began to wait or, once it is proposed, to hold its keys.
        var since: Instant
        /// When its wait times out or, once it is proposed, when it loses its hold on the keys.
        var end: Instant

        var uses: some Sequence<(key: KeyBytes, place: Place)> {
            keys.enumerated().lazy.map { [rank, writtenCount] in
                ($1, Place(rank: rank, isShared: $0 >= writtenCount))
            }
        }
    }

    /// A member in the queue of one key.
    private struct Place: Hashable {
        var rank: Rank
        var isShared: Bool

        func conflicts(with other: Place) -> Bool { !isShared || !other.isShared }
    }

    /// Both lists are ascending.
    private struct Queue: Hashable {
        /// One writer, or any number of readers.
        var holders: [Place] = []
        var waiters: [Place] = []

        /// The youngest of the holders that this place has to wait for.
        func holder(blocking place: Place) -> Rank? {
            holders.last.flatMap { $0.conflicts(with: place) ? $0.rank : nil }
        }

        func isTurn(of place: Place) -> Bool {
            holder(blocking: place) == nil
                && waiters.first { $0 == place || $0.conflicts(with: place) } == place
        }

        /// The waiters whose turn it may be.
        var candidates: [Rank] {
            guard let first = waiters.first, holder(blocking: first) == nil else { return [] }
            return first.isShared ? waiters.prefix(while: \.isShared).map(\.rank) : [first.rank]
        }
    }

    /// A pause in locking, for queries: attempts that began after `startTime` wait until `end`.
    private struct Gap: Hashable {
        var startTime: UInt64
        var end: Instant
    }

    /// How old a lock gets before it is cleaned up, if links and disks are quick.
    package static var leastLockAge: Nanoseconds { .milliseconds(500) }
    /// The longest wait. It is below `lockAge`, or the attempt's locks in other groups would be
    /// cleaned up while it waits.
    private var waitLimit: Nanoseconds { Nanoseconds(lockAge.rawValue / 10 * 9) }
    /// A `prepare` is rejected if a waiter ahead has waited this long, since it would time out too.
    private var crowdedWait: Nanoseconds { Nanoseconds(lockAge.rawValue / 10 * 6) }
    /// A holder that has taken this long may be waiting in another group.
    private var stallTime: Nanoseconds { Nanoseconds(lockAge.rawValue / 50) }
    /// The length of a `Gap`: long enough for a reader to ask twice.
    private var gapSpan: Nanoseconds {
        Nanoseconds(8_000_000 + (lockAge.rawValue - Self.leastLockAge.rawValue) / 2)
    }

    private let lockAge: Nanoseconds
    private var members: [TransactionID: Member] = [:]  // ordered: sorted where it matters
    private var queues: [KeyBytes: Queue] = [:]  // ordered: looked up only
    private var insistingCount: Int = 0
    private var gap: Gap?
    /// Counts the commands that `pass` has queued, to give each an id.
    private var passerCount: UInt64 = 0
    /// At most the `end` of every member.
    private var nextEnd = Instant.never

    package init(lockAge: Nanoseconds = LockLine.leastLockAge) { self.lockAge = lockAge }

    package var isEmpty: Bool { members.isEmpty }

    /// Whether the attempt's `prepare` was proposed, and still holds its keys.
    package func isHeld(by id: TransactionID) -> Bool {
        members[id].map { $0.item == nil } ?? false
    }

    /// Queues a `prepare`, which holds its keys until `leave`.
    ///
    /// - Parameter keys: The keys to lock, without duplicates.
    /// - Parameter readKeys: Other keys, which it may share with further readers.
    /// - Parameter end: The deadline for the wait.
    package mutating func lock(
        _ keys: [KeyBytes], reading readKeys: [KeyBytes] = [], for id: TransactionID, _ item: Item,
        at now: Instant, until end: Instant
    ) -> [Turn] {
        guard members[id] == nil else { return [.propose(item)] }
        let member = Member(
            rank: Rank(startTime: id.startTime, id: id), keys: keys + readKeys,
            writtenCount: keys.count, isLocking: true, item: item, since: now, end: end)
        for (key, place) in member.uses where !id.insists {
            guard let queue = queues[key] else { continue }
            // Don't wait for a younger holder, which may be waiting for this attempt in another
            // group.
            if queue.holder(blocking: place).map({ place.rank < $0 }) == true {
                return [.turnAway(item)]
            }
            // Don't queue behind an older waiter that is about to time out, either.
            let isCrowded: Bool = queue.waiters.prefix(queue.holders.isEmpty ? 2 : 1).contains {
                $0.rank < place.rank && $0.conflicts(with: place)
                    && (members[$0.rank.id]?.since ?? now) + crowdedWait < now
            }
            if isCrowded { return [.crowdOut(item)] }
        }
        return add(member)
    }

    /// Queues any other command that a lock would refuse. Such a command locks nothing, so it waits
    /// only for the first writer of each key's queue. Among readers, `SharedLocks` give it its turn.
    package mutating func pass(
        _ keys: [KeyBytes], _ item: Item, at now: Instant, until end: Instant
    ) -> [Turn] {
        let found: [Queue] = keys.compactMap { queues[$0] }
        guard found.contains(where: { $0.holders.last?.isShared == false }),
            let last = found.compactMap({ ($0.holders.last ?? $0.waiters.first)?.rank }).max()
        else {
            return [.propose(item)]
        }
        passerCount += 1
        let rank = Rank(startTime: last.startTime, id: .init(process: .max, number: passerCount))
        guard last < rank, members[rank.id] == nil else { return [.propose(item)] }
        return add(
            Member(
                rank: rank, keys: keys, writtenCount: 0, isLocking: false, item: item,
                since: now, end: end))
    }

    /// Removes an attempt whose last step here has been proposed, or whose `prepare` locked nothing. The
    /// next command follows that step in the log, so it needn't wait for the commit.
    package mutating func leave(_ id: TransactionID, at now: Instant) -> [Turn] {
        guard let member = members[id], member.isLocking else { return [] }
        let next = remove(member)
        return (member.item.map { [.turnAway($0)] } ?? []) + advance(next, at: now)
    }

    /// Requests a moment without locks for a query. That moment follows the current members,
    /// provided that the query keeps calling this.
    package mutating func makeRoom(at now: Instant) {
        // Many queries may ask, and the line may be long.
        if let gap, gap.end + .milliseconds(2) > now + gapSpan { return }
        let startTimes = members.values.lazy.map(\.rank.startTime)
        guard let startTime = gap?.startTime ?? startTimes.max(),
            startTimes.contains(where: { $0 <= startTime })
        else { return }
        gap = Gap(startTime: startTime, end: now + gapSpan)
    }

    /// Expires waits, holds and the gap. Call it every few milliseconds.
    package mutating func tick(at now: Instant) -> [Turn] {
        var (turns, next): ([Turn], [Rank]) = ([], [])
        if let end = gap?.end, end <= now {
            gap = nil
            next = ordered { $0.item != nil }.map(\.rank)
        }
        if nextEnd <= now {
            for member in ordered(where: { $0.end <= now }) {
                next += remove(member)
                guard let item = member.item else { continue }
                turns.append(member.isLocking ? .crowdOut(item) : .propose(item))
            }
            nextEnd = members.values.lazy.map(\.end).min() ?? .never
        }
        for member in insistingCount > 0 ? possiblyDeadlocked(at: now) : [] {
            next += remove(member)
            turns += member.item.map { [.turnAway($0)] } ?? []
        }
        return turns + advance(next, at: now)
    }

    /// For each key of each attempt that insists in vain, the next younger attempt that waits behind it. That may
    /// hold what the insisting attempt waits for, or be waited for by the one that does.
    private func possiblyDeadlocked(at now: Instant) -> [Member] {
        func isStalled(_ holder: Rank) -> Bool {
            (members[holder.id]?.since ?? now) + stallTime <= now
        }
        var found: Set<TransactionID> = []  // ordered: looked up only
        for member in members.values where member.rank.id.insists {
            let isStuck: Bool =
                member.item == nil
                ? isStalled(member.rank)
                : member.uses.contains { key, place in
                    queues[key]?.holder(blocking: place).map { place.rank < $0 && isStalled($0) }
                        == true
                }
            for (key, place) in member.uses where isStuck {
                let waiter: Place? = queues[key]?.waiters.first {
                    place.rank < $0.rank && $0.conflicts(with: place) && $0.rank.id.waitsInLine
                }
                if let waiter { found.insert(waiter.rank.id) }
            }
        }
        return found.isEmpty ? [] : ordered { found.contains($0.rank.id) }
    }

    private func ordered(where isWanted: (Member) -> Bool) -> [Member] {
        members.values.filter(isWanted).sorted { $0.rank < $1.rank }
    }

    private mutating func add(_ member: Member) -> [Turn] {
        var member = member
        member.end = min(
            member.end, member.since + Nanoseconds(waitLimit.rawValue * member.rank.id.patience))
        members[member.rank.id] = member
        nextEnd = min(nextEnd, member.end)
        if member.rank.id.insists { insistingCount += 1 }
        for (key, place) in member.uses {
            Self.insert(place, into: &queues[key, default: Queue()].waiters)
        }
        return advance([member.rank], at: member.since)
    }

    private static func insert(_ place: Place, into places: inout [Place]) {
        places.insert(place, at: places.lastIndex { $0.rank < place.rank }.map { $0 + 1 } ?? 0)
    }

    private static func remove(_ place: Place, from places: inout [Place]) {
        if let index = places.firstIndex(of: place) { places.remove(at: index) }
    }

    /// Removes a member. Returns the members whose turn it may be now, without duplicates.
    private mutating func remove(_ member: Member) -> [Rank] {
        members[member.rank.id] = nil
        if member.rank.id.insists { insistingCount -= 1 }
        var next: [Rank] = []
        for (key, place) in member.uses {
            guard var queue = queues.removeValue(forKey: key) else { continue }
            if member.item == nil {
                Self.remove(place, from: &queue.holders)
            } else {
                Self.remove(place, from: &queue.waiters)
            }
            next += queue.candidates
            if !queue.holders.isEmpty || !queue.waiters.isEmpty { queues[key] = queue }
        }
        return next.count > 1 ? Set(next).sorted() : next  // ordered: sorted
    }

    /// Proposes the candidates whose turn it is for all their keys.
    private mutating func advance(_ candidates: [Rank], at now: Instant) -> [Turn] {
        var (turns, candidates): ([Turn], ArraySlice<Rank>) = ([], candidates[...])
        while let rank = candidates.popFirst() {
            guard let member = members[rank.id], let item = member.item,
                !member.isLocking || rank.startTime <= gap?.startTime ?? .max,
                member.uses.allSatisfy({ queues[$0.key]?.isTurn(of: $0.place) == true })
            else { continue }
            turns.append(.propose(item))
            guard member.isLocking else {
                candidates += remove(member)
                continue
            }
            members[rank.id]?.item = nil
            members[rank.id]?.since = now
            members[rank.id]?.end = now + Nanoseconds(lockAge.rawValue * rank.id.patience)
            for (key, place) in member.uses {
                Self.remove(place, from: &queues[key, default: Queue()].waiters)
                Self.insert(place, into: &queues[key, default: Queue()].holders)
            }
        }
        return turns
    }
}
