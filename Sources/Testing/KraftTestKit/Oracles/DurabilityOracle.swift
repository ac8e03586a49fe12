import KraftEngine
import RaftCore

/// Checks durability (invariant I6) and log matching (I3) on the disks of a simulation. Committed
/// entries are durable on a quorum, counting the disks of dead nodes, and stay there. Two durable
/// logs that share an entry share all entries before it. The durable term and vote never go back.
///
/// The oracle follows each disk record by record, so it checks each entry only when it becomes
/// durable and when it is first known to be committed.
///
/// `Oracles.see` passes the records in. A *track* is the number that `Oracles` gives to one
/// incarnation of a group. A `node` is a position from 0, so messages print `node + 1`. Each check
/// returns a `Finding` if an invariant is broken.
struct DurabilityOracle {
    /// One group as it is durable on one disk.
    struct Replica {
        /// Identifies the replica: a node that is removed and added again gets a new one.
        var id = ReplicaID.initial
        var hardState = HardState()
        /// Entries by index - 1, starting with the first.
        var entries: [Entry] = []
        /// The log was read from its middle. There may be gaps until a checkpoint or rewritten
        /// entries fill them.
        var isPartial = false
        /// Whether some record has given the replica's id.
        var isNamed = true
        /// No record of its term was read yet. `hardState` is what the entries prove.
        var isTermGuessed = false
    }

    struct Entry: Hashable {
        var term: Term
        /// The hash of the entry's data. 0 on a witness, which doesn't get the data, and for
        /// entries that are only in a snapshot.
        var hash: UInt64

        /// An entry that isn't held (yet).
        static let gap = Entry(term: .zero, hash: 0)

        func isSame(as other: Entry) -> Bool {
            term == other.term && (hash == other.hash || hash == 0 || other.hash == 0)
        }
    }

    private struct Track {
        /// By node.
        var replicas: [Replica?]
        /// All entries that any disk ever held, by index - 1.
        var known: [[Known]] = []
        /// Replicas that were lost to disk damage, in their last good state. They count like nodes
        /// that are down for good: what they acknowledged still holds, but they acknowledge nothing
        /// new.
        var lost: [(node: Int, replica: Replica)] = []

        func isLost(_ node: Int, _ id: ReplicaID) -> Bool {
            lost.contains { $0.node == node && $0.replica.id == id }
        }
        /// Some node has removed the group and its log, so quorums of disks can't be checked any
        /// more.
        var isRemoved = false
    }

    /// An entry that some disk held, with the term of the entry before it.
    private struct Known {
        var entry: Entry
        var previous: Term
    }

    private let nodes: Int
    private var tracks: [Track] = []
    /// Whether each node's log has lost its first segments, and with them the first records of its
    /// groups.
    var beginsInMiddle: [Bool]
    /// What each node held, by track, when it continued with a damaged log.
    private var baselines: [[Replica?]]

    init(nodes: Int) {
        self.nodes = nodes
        beginsInMiddle = Array(repeating: false, count: nodes)
        baselines = Array(repeating: [], count: nodes)
    }

    mutating func addTrack() {
        tracks.append(Track(replicas: Array(repeating: nil, count: nodes)))
    }

    /// Stops the quorum checks for a group that is being deleted.
    mutating func remove(_ track: Int) { tracks[track].isRemoved = true }

    // MARK: Damage

    /// A node has started on a damaged log. `found` returns the replica that the node found for a
    /// track, and whether the node knows that it is damaged.
    mutating func damage(
        node: Int,
        found: (Int) -> (id: ReplicaID, isDamaged: Bool, last: LogIndex, state: HardState)?
    ) -> Finding? {
        for track in tracks.indices {
            let here = found(track)
            let before = tracks[track].replicas[node]
            if let here, !here.isDamaged {
                guard let before, before.id == here.id, before.hardState == here.state,
                    UInt64(before.entries.count) == here.last.rawValue
                else {
                    return (
                        .durability,
                        "node \(node + 1) takes a log for whole that has lost something"
                    )
                }
                continue
            }
            // A replica without a term has promised nothing. Its group may begin with it all the same.
            if let before, before.hardState == HardState(), before.entries.isEmpty,
                here?.id ?? before.id == before.id
            {
                tracks[track].replicas[node] = here.map { Replica(id: $0.id) }
                continue
            }
            if let before, !tracks[track].isLost(node, before.id) {
                tracks[track].lost.append((node, before))
            }
            if let here, !tracks[track].isLost(node, here.id) {
                tracks[track].lost.append((node, Replica(id: here.id)))
            }
            tracks[track].replicas[node] = here.map { Replica(id: $0.id) }
        }
        baselines[node] = tracks.map { $0.replicas[node] }
        return nil
    }

    /// Whether the replica was lost to disk damage.
    func isLost(_ track: Int, node: Int, _ id: ReplicaID) -> Bool {
        tracks[track].isLost(node, id)
    }

    private func isLost(_ track: Int, _ node: Int) -> Bool {
        guard !tracks[track].lost.isEmpty, let replica = tracks[track].replicas[node] else {
            return false
        }
        return replica.isNamed && tracks[track].isLost(node, replica.id)
    }

    // MARK: Durable records

    mutating func create(_ track: Int, node: Int, _ id: ReplicaID = .initial) {
        tracks[track].replicas[node] = Replica(id: id)
    }

    /// - `isFormerMember`: the group continues without this node.
    mutating func remove(_ track: Int, node: Int, isFormerMember: Bool) {
        tracks[track].replicas[node] = nil
        if !isFormerMember { tracks[track].isRemoved = true }
    }

    /// A term and vote became durable. Checks that neither goes back.
    mutating func set(_ track: Int, node: Int, _ state: HardState) -> Finding? {
        if isLost(track, node) { return nil }
        guard let before = tracks[track].replicas[node]?.hardState else {
            if beginsInMiddle[node] {
                tracks[track].replicas[node] = Replica(
                    hardState: state, isPartial: true, isNamed: false)
            }
            return nil
        }
        tracks[track].replicas[node]?.hardState = state
        tracks[track].replicas[node]?.isTermGuessed = false
        return DurabilityOracle.compare(node, before, state)
    }

    private static func compare(
        _ node: Int, _ before: HardState, _ now: HardState
    ) -> Finding? {
        if now.term < before.term {
            return (
                .durability,
                "disk of node \(node + 1): term \(before.term) went back to \(now.term)"
            )
        }
        if now.term == before.term, !before.vote.isNone, now.vote != before.vote {
            return (
                .durability,
                """
                disk of node \(node + 1): vote of term \(before.term) changed \
                from \(before.vote) to \(now.vote)
                """
            )
        }
        return nil
    }

    /// Entries of one term became durable. They replace everything from `first` on.
    ///
    /// - `committed`: the term of an entry that any node knows to be committed. Nil for all entries
    ///   while a disk is read again, because what is overwritten then is in the past.
    mutating func append(
        _ track: Int, node: Int, first: LogIndex, term: Term, hashes: [UInt64],
        committed: (LogIndex) -> Term?
    ) -> Finding? {
        if isLost(track, node) { return nil }
        if tracks[track].replicas[node] == nil, beginsInMiddle[node] {
            tracks[track].replicas[node] = Replica(
                hardState: HardState(term: term), isPartial: true, isNamed: false,
                isTermGuessed: true)
        }
        guard var replica = tracks[track].replicas[node] else {
            return (
                .durability, "disk of node \(node + 1): entries of a group that it doesn't hold"
            )
        }
        tracks[track].replicas[node] = nil
        defer { tracks[track].replicas[node] = replica }
        if replica.isTermGuessed, term > replica.hardState.term {
            replica.hardState = HardState(term: term)
        }
        // A node that forgets a term in which it accepted entries could follow an older leader
        // again.
        guard term <= replica.hardState.term else {
            return (
                .durability,
                """
                disk of node \(node + 1): entries of term \(term), but its own is \
                \(replica.hardState.term)
                """
            )
        }
        let start = Int(first.rawValue) - 1
        if replica.isPartial {
            while replica.entries.count < start { replica.entries.append(.gap) }
        }
        guard start >= 0, start <= replica.entries.count else {
            return (.durability, "disk of node \(node + 1): a gap before \(first)")
        }
        for position in start..<replica.entries.count {
            let isKept = position - start < hashes.count && replica.entries[position].term == term
            let index = LogIndex(UInt64(position + 1))
            guard !isKept, committed(index) == replica.entries[position].term else { continue }
            return (.durability, "disk of node \(node + 1) drops \(index), which is committed")
        }
        replica.entries.removeSubrange(start...)
        for (offset, hash) in hashes.enumerated() {
            let entry = Entry(term: term, hash: hash)
            let previous = replica.entries.last?.term
            if previous != .zero,
                let finding = match(track, node, start + offset, entry, previous)
            {
                return finding
            }
            replica.entries.append(entry)
        }
        return nil
    }

    /// I3: all disks that hold an entry with this index and term hold the same one, after the same
    /// previous term.
    private mutating func match(
        _ track: Int, _ node: Int, _ index: Int, _ entry: Entry, _ previous: Term?
    ) -> Finding? {
        let new = Known(entry: entry, previous: previous ?? .zero)
        while tracks[track].known.count <= index { tracks[track].known.append([]) }
        for (number, known) in tracks[track].known[index].enumerated()
        where known.entry.term == entry.term {
            if known.entry.hash == 0 { tracks[track].known[index][number].entry = entry }
            guard known.entry.hash == entry.hash || known.entry.hash == 0 || entry.hash == 0 else {
                return (
                    .logMatching, "disks hold different entries \(index + 1) of term \(entry.term)"
                )
            }
            guard known.previous == new.previous else {
                return (
                    .logMatching,
                    """
                    disk of node \(node + 1): \(index + 1) of term \(entry.term) stands behind an \
                    entry of term \(new.previous), elsewhere behind one of \(known.previous)
                    """
                )
            }
            return nil
        }
        tracks[track].known[index].append(new)
        return nil
    }

    // MARK: Checkpoints

    /// Entries that the disk already holds were copied to the end of the log, so that their segment
    /// can be freed. The copies must equal the originals.
    mutating func rewrite(
        _ track: Int, node: Int, first: LogIndex, term: Term, hashes: [UInt64]
    ) -> Finding? {
        if isLost(track, node) { return nil }
        // If part of the log was reclaimed, a group's first record may not be its creation.
        var replica =
            tracks[track].replicas[node]
            ?? Replica(
                hardState: HardState(term: term), isPartial: true, isNamed: false,
                isTermGuessed: true)
        let start = Int(first.rawValue) - 1
        if replica.isPartial {
            while replica.entries.count < start + hashes.count { replica.entries.append(.gap) }
        }
        guard start >= 0, start + hashes.count <= replica.entries.count else {
            return (.durability, "disk of node \(node + 1): rewrites \(first), which isn't there")
        }
        for (offset, hash) in hashes.enumerated() {
            let new = Entry(term: term, hash: hash)
            let old = replica.entries[start + offset]
            guard old == .gap || old.isSame(as: new) else {
                return (
                    .durability,
                    "disk of node \(node + 1): \(first + offset) is rewritten otherwise"
                )
            }
            replica.entries[start + offset] = new
        }
        tracks[track].replicas[node] = replica
        return nil
    }

    /// From now on, a snapshot replaces the log up to `base`. Only committed entries may be
    /// replaced.
    ///
    /// - `isReset`: the log starts again after `base`, and all its entries are dropped.
    /// - `isAgain`: the disk is read again after a crash, so the record may be old.
    mutating func checkpoint(
        _ track: Int, node: Int, _ id: ReplicaID, _ state: HardState, base: EntryPosition,
        isReset: Bool, isAgain: Bool, committed: (LogIndex) -> Term?
    ) -> Finding? {
        if tracks[track].isLost(node, id) {
            tracks[track].replicas[node] = Replica(id: id)
            return nil
        }
        var replica = tracks[track].replicas[node] ?? Replica(isPartial: true)
        replica.id = id
        replica.isNamed = true
        if !replica.isPartial,
            let finding = DurabilityOracle.compare(node, replica.hardState, state)
        {
            return finding
        }
        replica.hardState = state
        replica.isTermGuessed = false
        let count = Int(base.index.rawValue)
        var disk: String { "disk of node \(node + 1)" }
        if count > 0, committed(base.index) != base.term {
            return (
                .durability, "\(disk): its log gives way up to \(base.index), which isn't committed"
            )
        }
        if isReset {
            for (position, entry) in replica.entries.enumerated().dropFirst(count) {
                let index = LogIndex(UInt64(position + 1))
                guard !isAgain, entry != .gap, committed(index) == entry.term else { continue }
                return (.durability, "\(disk) drops \(index), which is committed")
            }
            replica.entries = []
            replica.isPartial = false
        } else if replica.entries.count < count, !replica.isPartial {
            return (.durability, "\(disk): more is compacted than there was")
        }
        for position in 0..<count {
            let held = Entry(term: committed(LogIndex(UInt64(position + 1))) ?? .zero, hash: 0)
            if position >= replica.entries.count {
                replica.entries.append(held)
            } else if replica.entries[position] == .gap {
                replica.entries[position] = held
            } else if replica.entries[position].term != held.term {
                return (.durability, "\(disk): what it compacts isn't what is committed")
            }
        }
        tracks[track].replicas[node] = replica
        return nil
    }

    // MARK: Reading a disk again

    /// A crash may have changed what is durable. Forgets what this disk held, and returns it.
    ///
    /// - `isSinceDamage`: the disk is read from where the log continued after damage.
    mutating func forget(node: Int, isSinceDamage: Bool) -> [Replica?] {
        tracks.indices.map { track in
            let before = tracks[track].replicas[node]
            let isKnown = isSinceDamage && track < baselines[node].count
            tracks[track].replicas[node] = isKnown ? baselines[node][track] : nil
            return before
        }
    }

    /// The disk was read again. Nothing that the node had acknowledged may be missing.
    func compare(
        node: Int, before: [Replica?], committed: (Int, LogIndex) -> Term?
    ) -> Finding? {
        for (track, before) in before.enumerated() {
            guard let before, let now = tracks[track].replicas[node], now.id == before.id,
                !isLost(track, node)
            else { continue }
            if let finding = DurabilityOracle.compare(node, before.hardState, now.hardState) {
                return finding
            }
            for (position, entry) in before.entries.enumerated() {
                let index = LogIndex(UInt64(position + 1))
                guard committed(track, index) == entry.term else { continue }
                guard position < now.entries.count, now.entries[position].isSame(as: entry) else {
                    return (
                        .durability, "disk of node \(node + 1) lost \(index), which is committed"
                    )
                }
            }
        }
        return nil
    }

    // MARK: Quorums

    /// Checks that entries that are now known to be committed are durable on a quorum of any
    /// configuration that was in force while they were committed. A joint one needs both halves.
    func checkCommit(
        _ track: Int, _ indexes: ClosedRange<UInt64>, by memberships: [Membership],
        term: (LogIndex) -> Term?
    ) -> Finding? {
        guard !tracks[track].isRemoved else { return nil }
        for raw in indexes {
            let term = term(LogIndex(raw))
            let holds: (Replica) -> Bool = { replica in
                raw <= UInt64(replica.entries.count)
                    && replica.entries[Int(raw) - 1].term == term
            }
            guard !memberships.contains(where: { $0.isQuorum(set(track, of: $0, where: holds)) })
            else { continue }
            let copies = tracks[track].replicas.count { $0.map(holds) ?? false }
            return (
                .durability,
                """
                \(raw) of term \(term ?? .zero) is committed, but durable on \(copies) nodes, which \
                aren't a quorum
                """
            )
        }
        return nil
    }

    /// Checks that the votes that elected this leader are durable. If a crash could undo a vote,
    /// the node could vote again, and the term could get two leaders.
    func checkVotes(
        _ track: Int, leader: NodeID, term: Term, by memberships: [Membership]
    ) -> Finding? {
        guard !tracks[track].isRemoved else { return nil }
        let votes: (Replica) -> Bool = { replica in
            replica.hardState.term > term
                || replica.hardState.term == term && replica.hardState.vote == leader
        }
        guard !memberships.contains(where: { $0.isQuorum(set(track, of: $0, where: votes)) })
        else { return nil }
        let held = tracks[track].replicas.enumerated().map { index, replica in
            guard let replica else { return "node \(index + 1): none" }
            let state = replica.hardState
            return """
                node \(index + 1), added at \(replica.id.added.index): term \(state.term), vote \
                \(state.vote)
                """
        }
        return (
            .durability,
            """
            node \(leader) leads in term \(term) by durable votes that aren't a quorum of \
            \(memberships): \(held)
            """
        )
    }

    /// The members whose present replicas, as they are on disk, fulfil a condition.
    private func set(
        _ track: Int, of membership: Membership, where condition: (Replica) -> Bool
    ) -> MemberSet {
        var set = MemberSet()
        for (position, member) in membership.members.enumerated() {
            let index = Int(member.node.rawValue) - 1
            guard tracks[track].replicas.indices.contains(index),
                let replica = held(track, index, member.id), condition(replica)
            else { continue }
            set.insert(position)
        }
        return set
    }

    private func held(_ track: Int, _ node: Int, _ id: ReplicaID) -> Replica? {
        let lost = tracks[track].lost.first { $0.node == node && $0.replica.id == id }?.replica
        guard let held = lost ?? tracks[track].replicas[node], held.id == id else { return nil }
        return held
    }

    /// How many entries of a group are durable on a node.
    func count(_ track: Int, node: Int) -> Int { tracks[track].replicas[node]?.entries.count ?? 0 }
}
