import KraftRouting
import RaftCore

/// Forgets the tombstones of removed groups.
///
/// A tombstone keeps a node from creating a replica that could meet an old one of the same id, or join
/// a group that has removed it. So it may go only when no node has such a replica. A node with many
/// tombstones asks every member of the cluster, and forgets nothing while one is away. All nodes then
/// forget the same tombstones, so that they go on deriving the same id from a name.
extension Engine {
    /// The longest time that a review may take. A younger tombstone stays, because its group may have
    /// moved from a node that was asked late to one that was asked early, or have messages in flight.
    private var reviewTime: Nanoseconds {
        Nanoseconds(4 * configuration.timing.electionTimeout.rawValue)
    }

    /// Begins a review if one is due, and all members are connected.
    mutating func reviewTombstones(now: Instant) {
        guard now >= openReview?.deadline ?? now, hasLogRoom,
            !links.roster.hasLeft, !links.roster.isShutOut
        else { return }
        let members: [NodeID] = links.members
        // The other nodes have stored their tombstones at about the same time.
        let age = Nanoseconds(members.isEmpty ? 0 : 2 * reviewTime.rawValue)
        guard members.allSatisfy({ links.peers.isReady($0) }),
            let candidates = tombstones.candidates(
                configuration.retention, isOld: { now >= $0 + age })
        else { return }
        let review = OpenReview(
            number: dice.next(), deadline: now + reviewTime,
            unneeded: spare(among: candidates, olderThan: .zero, now: now))
        openReview = review
        guard !members.isEmpty, !review.unneeded.isEmpty else { return endReview(now: now) }
        broadcast(.init(step: .question, number: review.number, tombstones: review.unneeded))
    }

    mutating func onReview(_ index: Int, _ review: TombstoneReview, now: Instant) {
        switch review.step {
        case .question:
            let unneeded: [Tombstone] = spare(
                among: review.tombstones, olderThan: reviewTime, now: now)
            send(.init(step: .answer, number: review.number, tombstones: unneeded), to: index)
        case .answer:
            guard var open = openReview, open.number == review.number, now < open.deadline else {
                return
            }
            let spared = Set(review.tombstones)  // ordered: looked up only
            open.unneeded.removeAll { !spared.contains($0) }
            open.answered.append(links.peers[index].node)
            openReview = open
            guard links.members.allSatisfy(open.answered.contains) else { return }
            endReview(now: now)
            reviewTombstones(now: now)
        case .verdict: accept(verdict: review.tombstones, now: now)
        }
    }

    private mutating func endReview(now: Instant) {
        guard let review = openReview.take() else { return }
        let unneeded: [Tombstone] = spare(among: review.unneeded, olderThan: .zero, now: now)
        if !unneeded.isEmpty {
            broadcast(.init(step: .verdict, number: review.number, tombstones: unneeded))
            accept(verdict: unneeded, now: now)
        }
        tombstones.endReview(configuration.retention)
    }

    private mutating func accept(verdict: [Tombstone], now: Instant) {
        let own: [Tombstone] = verdict.flatMap { asked in
            tombstones.dependents(of: asked).filter { !$0.isLater(than: asked) }
        }
        forget(own, now: now)
        recentVerdicts.add(verdict, at: now)
    }

    mutating func forget(_ unneeded: [Tombstone], now: Instant) {
        links.roster.noteForgottenGroups()
        var lists = NodeLists()
        lists.horizon = links.roster.horizon
        lists.tombstones = unneeded.map { Tombstone(fact: $0.fact, need: .over) }
        for tombstone in lists.tombstones { tombstones.note(tombstone, now: now) }
        _ = write(lists)
    }

    /// The connection to a peer has ended.
    mutating func noteMissedVerdicts(of index: Int, now: Instant) {
        links.peers[index].missedVerdicts.add(recentVerdicts, youngerThan: reviewTime, now: now)
    }

    /// A peer that keeps a tombstone alone would refuse the next group of that name.
    mutating func repeatMissedVerdicts(to index: Int) {
        for (_, verdict) in links.peers[index].missedVerdicts.all {
            // A later group may have left the same tombstone since.
            let gone: [Tombstone] = verdict.filter { tombstones[$0.key] == nil }
            send(.init(step: .verdict, number: 0, tombstones: gone), to: index)
        }
        links.peers[index].missedVerdicts = RecentVerdicts()
    }

    /// The tombstones that this node can do without, together with its own that depend on them.
    private func spare(among asked: [Tombstone], olderThan age: Nanoseconds, now: Instant)
        -> [Tombstone]
    {
        var keyspaces: [String: Bool] = [:]  // ordered: looked up only
        return asked.filter { tombstone in
            !isNeeded(tombstone, &keyspaces)
                && tombstones.dependents(of: tombstone).allSatisfy { own in
                    now >= (tombstones.since(own.key) ?? now) + age && !own.isLater(than: tombstone)
                        && !isNeeded(own, &keyspaces)
                }
        }
    }

    /// Whether a tombstone is needed because of a replica on this node.
    ///
    /// - Parameter keyspaces: Caches for each stem whether one of its groups may have taken keys.
    private func isNeeded(
        _ tombstone: Tombstone, _ keyspaces: inout [String: Bool]  // ordered: looked up only
    ) -> Bool {
        if case .former(let id, _) = tombstone.fact, slot(of: id) != nil { return true }
        switch tombstone.need {
        case .always, .over: return true
        case .name(let name):
            guard slot(of: name) == nil else { return true }
            guard let stem = name.stem, name.isOfFirstGroup else { return false }
            let isInUse: Bool =
                keyspaces[stem] ?? groups.slots(withStem: stem).contains { groups[$0].mayTrackKeys }
            keyspaces[stem] = isInUse
            return isInUse
        case .split(let origin):
            guard let parent = slot(of: tombstones.latestID(of: origin.parent)) else {
                return false
            }
            return groups[parent].raft.snapshot.index < origin.index
        }
    }

    private mutating func broadcast(_ review: TombstoneReview) {
        for index in links.peers.indices where links.peers[index].isReady {
            send(review, to: index)
        }
    }

    private mutating func send(_ review: TombstoneReview, to index: Int) {
        var writer = ByteWriter()
        writer.write(MessageTag.tombstones.rawValue)
        review.encode(into: &writer)
        send(writer, to: index)
    }
}

extension Group {
    /// A replica that lacks its state can't tell. A witness leaves the answer to the other replicas.
    fileprivate var mayTrackKeys: Bool {
        !isWitness && (keyRange != nil || !isOpened || isRestoring || isDamaged || isUnborn)
    }
}
