import DequeModule
import KraftRouting
import RaftCore

/// All that a node remembers about removed replicas, oldest first. Each tombstone has a number that
/// rises, so the table can be walked over several turns while it changes. `Engine+Tombstones` decides
/// which ones are forgotten.
struct Tombstones {
    private struct Entry {
        var tombstone: Tombstone
        var since: Instant
    }

    /// Nil where a tombstone was forgotten or has moved to the end.
    private var queue: Deque<Entry?> = []
    /// The number of the first element of `queue`.
    private var first: Int = 0
    private var numbers: [Tombstone.Key: Int] = [:]  // ordered: looked up only
    /// The groups whose `former` tombstones are needed for the sake of their names.
    private var formers: [GroupName: [GroupID]] = [:]  // ordered: looked up only
    /// The new ids of groups that `QuorumRecovery` has rebuilt here, by their old ids.
    private var successors: [GroupID: GroupID] = [:]  // ordered: looked up only
    /// How many elements may still be reviewed. Each removal pays for a few, so tombstones that stay
    /// needed cost an idle node nothing.
    private var credit: Int = 0
    /// About what the table takes in the log.
    private(set) var sizeBytes: Int = 0

    init() {}

    /// - Parameter logged: In the order of the log.
    init(_ logged: [Tombstone], now: Instant) {
        for tombstone in logged { note(tombstone, now: now) }
    }

    var count: Int { numbers.count }

    // MARK: Looking up

    subscript(key: Tombstone.Key) -> Tombstone? { entry(for: key)?.tombstone }

    /// This node's tombstones that must go if another node's does. Once the end of a name's last group is
    /// forgotten, later groups get the ids of the earlier ones.
    func dependents(of other: Tombstone) -> [Tombstone] {
        guard case .ended(let name, _) = other.fact else {
            return [self[other.key]].compactMap(\.self)
        }
        return ([other.key] + (formers[name] ?? []).map(Tombstone.Key.group)).compactMap {
            self[$0]
        }
    }

    /// When this node stored or recovered a tombstone.
    func since(_ key: Tombstone.Key) -> Instant? { entry(for: key)?.since }

    private func entry(for key: Tombstone.Key) -> Entry? {
        numbers[key].flatMap { queue[$0 - first] }
    }

    /// The last incarnation of a group that has ended here; 0 if there was none.
    func endedIncarnation(of name: GroupName) -> UInt64 {
        if case .ended(_, let incarnation)? = self[.name(name)]?.fact { incarnation } else { 0 }
    }

    /// The last replica of a group that was removed from this node.
    func formerReplica(of id: GroupID) -> ReplicaID? {
        if case .former(_, let replica)? = self[.group(id)]?.fact { replica } else { nil }
    }

    func formerChanges(of name: GroupName) -> [Membership.FinishedChange] {
        if case .changes(_, let changes)? = self[.changes(name)]?.fact { changes } else { [] }
    }

    /// The id that a group has after all its recoveries on this node; its own if there were none.
    func latestID(of group: GroupID) -> GroupID {
        var id: GroupID = group
        for _ in 0..<successors.count {
            guard let next = successors[id] else { break }
            id = next
        }
        return id
    }

    /// The tombstones for the log among `limit` numbers from `start` on, and the number to go on
    /// with. That is nil at the end of the table.
    func logged(from start: Int, limit: Int) -> (tombstones: [Tombstone], next: Int?) {
        let rest = queue.dropFirst(max(0, start - first))
        return (
            rest.prefix(limit).compactMap { $0?.tombstone }.filter(\.isLogged),
            rest.count > limit ? first + rest.startIndex + limit : nil
        )
    }

    // MARK: Changing

    /// Stores a tombstone, or forgets one if its need is `over`. A later fact of the same key stays.
    mutating func note(_ tombstone: Tombstone, now: Instant) {
        guard self[tombstone.key]?.isLater(than: tombstone) != true else { return }
        remove(tombstone.key)
        guard tombstone.need != .over else { return }
        append(Entry(tombstone: tombstone, since: now))
        credit = min(credit + 2, queue.count)
        if case .ended(let name, _) = tombstone.fact, let ids = RecoveredID(tombstone: name) {
            successors[ids.old] = ids.new
        }
    }

    private mutating func append(_ entry: Entry) {
        numbers[entry.tombstone.key] = first + queue.count
        queue.append(entry)
        sizeBytes += entry.tombstone.sizeBytes
        if case .former(let id, _) = entry.tombstone.fact,
            case .name(let name) = entry.tombstone.need
        {
            formers[name, default: []].append(id)
        }
    }

    private mutating func remove(_ key: Tombstone.Key) {
        guard let number = numbers.removeValue(forKey: key),
            let tombstone = queue[number - first].take()?.tombstone
        else { return }
        sizeBytes -= tombstone.sizeBytes
        guard case .former(let id, _) = tombstone.fact, case .name(let name) = tombstone.need else {
            return
        }
        formers[name]?.removeAll { $0 == id }
        if formers[name]?.isEmpty == true { formers[name] = nil }
    }

    // MARK: Reviewing

    /// The oldest tombstones that may not be needed any more; nil if no review is due.
    ///
    /// - Parameter isOld: Whether a tombstone from this time may be reviewed.
    func candidates(_ retention: Retention, isOld: (Instant) -> Bool) -> [Tombstone]? {
        let batch: Int = retention.tombstoneBatch
        guard queue.count >= retention.tombstones + batch, credit >= batch else { return nil }
        let oldest: [Entry] = queue.prefix(batch).compactMap(\.self)
        guard oldest.allSatisfy({ isOld($0.since) }) else { return nil }
        return oldest.map(\.tombstone).filter { $0.isLogged && $0.need != .always }
    }

    /// Moves the oldest tombstones that are left after their review to the end.
    mutating func endReview(_ retention: Retention) {
        credit -= retention.tombstoneBatch
        for _ in 0..<retention.tombstoneBatch {
            let entry: Entry? = queue[0]
            if let entry { remove(entry.tombstone.key) }
            queue.removeFirst()
            first += 1
            if let entry, entry.tombstone.isLogged { append(entry) }
        }
    }
}
