import RaftCore

/// The wait queue for locked keys on a group's leader. Commands wait here before they enter the
/// log, so that transactions on a hot key take turns instead of aborting and retrying.
///
/// Each key has a queue, ordered by the age of the attempts (an attempt is one run of a
/// transaction's two-phase commit, and its `prepare` command locks keys). A command is proposed
/// once it is first for all its keys. An attempt only ever waits for older attempts, so there is no
/// deadlock. The line is a value without IO: its owner, `LockGate`, executes the `Turn`s that it
/// returns.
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
        var keys: [KeyBytes]
        /// True for a `prepare`, which keeps its keys until `leave`.
        var isLocking: Bool
        /// Nil once the command has been proposed.
        var item: Item?
        var arrival: Instant
        /// When its wait times out or, once it is proposed, when it loses its hold on the keys.
        var end: Instant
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
    /// The length of a `Gap`: long enough for a reader to ask twice.
    private var gapSpan: Nanoseconds {
        Nanoseconds(8_000_000 + (lockAge.rawValue - Self.leastLockAge.rawValue) / 2)
    }

    private let lockAge: Nanoseconds
    private var members: [TransactionID: Member] = [:]  // ordered: sorted where it matters
    /// Each queue is in ascending order. Only its first member can have been proposed.
    private var queues: [KeyBytes: [Rank]] = [:]  // ordered: looked up only
    private var gap: Gap?
    /// Counts the commands that `pass` has queued, to give each an id.
    private var passerCount: UInt64 = 0
    /// At most the `end` of every member.
    private var nextEnd = Instant.never

    package init(lockAge: Nanoseconds = LockLine.leastLockAge) { self.lockAge = lockAge }

    package var isEmpty: Bool { members.isEmpty }

    /// Queues a `prepare`, which holds its keys until `leave`.
    ///
    /// - Parameter keys: The keys to lock, without duplicates.
    /// - Parameter end: The deadline for the wait.
    package mutating func lock(
        _ keys: [KeyBytes], for id: TransactionID, _ item: Item, at now: Instant,
        until end: Instant
    ) -> [Turn] {
        guard members[id] == nil else { return [.propose(item)] }
        let rank = Rank(startTime: id.startTime, id: id)
        for key in keys {
            for other in queues[key]?.prefix(2) ?? [] {
                guard let member = members[other.id] else { continue }
                // Don't wait for a younger holder, which may be waiting for this attempt in another
                // group. Don't queue behind an older waiter that is about to time out, either.
                let isHopeless =
                    member.item == nil
                    ? rank < other : other < rank && member.arrival + crowdedWait < now
                if isHopeless { return [.turnAway(item)] }
            }
        }
        return add(
            Member(rank: rank, keys: keys, isLocking: true, item: item, arrival: now, end: end))
    }

    /// Queues any other command that a lock would refuse. Such a command locks nothing, so it waits
    /// only for the first member of each key's queue.
    package mutating func pass(
        _ keys: [KeyBytes], _ item: Item, at now: Instant, until end: Instant
    ) -> [Turn] {
        let firsts = keys.compactMap { queues[$0]?.first }
        guard firsts.contains(where: { members[$0.id]?.item == nil }), let last = firsts.max()
        else {
            return [.propose(item)]
        }
        passerCount += 1
        let rank = Rank(startTime: last.startTime, id: .init(process: .max, number: passerCount))
        guard last < rank, members[rank.id] == nil else { return [.propose(item)] }
        return add(
            Member(rank: rank, keys: keys, isLocking: false, item: item, arrival: now, end: end))
    }

    /// Removes an attempt whose `finish` has been proposed, or whose `prepare` locked nothing. The
    /// next command follows the `finish` in the log, so it needn't wait for the commit.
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
                turns.append(member.isLocking ? .turnAway(item) : .propose(item))
            }
            nextEnd = members.values.lazy.map(\.end).min() ?? .never
        }
        return turns + advance(next, at: now)
    }

    private func ordered(where isWanted: (Member) -> Bool) -> [Member] {
        members.values.filter(isWanted).sorted { $0.rank < $1.rank }
    }

    private mutating func add(_ member: Member) -> [Turn] {
        var member = member
        member.end = min(member.end, member.arrival + waitLimit)
        members[member.rank.id] = member
        nextEnd = min(nextEnd, member.end)
        for key in member.keys {
            let index = queues[key]?.lastIndex { $0 < member.rank }.map { $0 + 1 } ?? 0
            queues[key, default: []].insert(member.rank, at: index)
        }
        return advance([member.rank], at: member.arrival)
    }

    /// Removes a member. Returns the members that are now first for its keys, without duplicates.
    private mutating func remove(_ member: Member) -> [Rank] {
        members[member.rank.id] = nil
        let next: [Rank] = member.keys.compactMap { key in
            if let index = queues[key]?.firstIndex(of: member.rank) {
                queues[key]?.remove(at: index)
            }
            if queues[key]?.isEmpty == true { queues[key] = nil }
            return queues[key]?.first
        }
        return next.count > 1 ? Set(next).sorted() : next  // ordered: sorted
    }

    /// Proposes the candidates that are first for all their keys.
    private mutating func advance(_ candidates: [Rank], at now: Instant) -> [Turn] {
        var (turns, candidates): ([Turn], ArraySlice<Rank>) = ([], candidates[...])
        while let rank = candidates.popFirst() {
            guard let member = members[rank.id], let item = member.item,
                !member.isLocking || rank.startTime <= gap?.startTime ?? .max,
                member.keys.allSatisfy({ queues[$0]?.first == rank })
            else { continue }
            turns.append(.propose(item))
            if member.isLocking {
                members[rank.id]?.item = nil
                members[rank.id]?.end = now + lockAge
            } else {
                candidates += remove(member)
            }
        }
        return turns
    }
}
