/// Log compaction and snapshots (chapter 5 of the Raft dissertation). The owner of the `Raft` keeps
/// the snapshots' data. The core knows each snapshot's last entry and the members at that point.
///
/// The log's `base` is the last entry that was compacted away. If a follower needs earlier entries,
/// the leader only *offers* its snapshot. The follower's owner fetches the data, makes it durable,
/// and then calls `install`.
extension Raft {
    // MARK: Compaction

    /// The configuration in effect at `index`, which must be from the log's base to its end.
    package func configuration(at index: LogIndex) -> Configuration {
        precondition(index >= log.base.index && index <= log.lastIndex, "no such entry")
        let known =
            configurations.last { $0.index <= index }
            ?? pastConfigurations.last { $0.index <= index }
        guard let known else { preconditionFailure("no configuration held at \(index)") }
        return known
    }

    /// All configurations since the log's base, ascending.
    package var allConfigurations: [Configuration] { pastConfigurations + configurations }

    /// Sets aside committed configurations that were replaced. They are kept as long as the log
    /// reaches back to them, because a snapshot that ends there may still be made or offered.
    mutating func retireConfigurations() {
        while configurations.count > 1, configurations[1].index <= commitIndex {
            pastConfigurations.append(configurations.removeFirst())
        }
    }

    /// Drops the entries up to `index`, because a durable snapshot up to `snapshot` covers them (a
    /// witness needs no data). Followers that need them will be offered the snapshot.
    ///
    /// Traps if the snapshot isn't committed. The owner has applied everything up to `snapshot`.
    package mutating func compact(upTo index: LogIndex, snapshot position: EntryPosition) {
        precondition(index <= position.index && position.index <= commitIndex, "not committed yet")
        precondition(
            log.term(at: position.index) == position.term, "the snapshot isn't from this log")
        snapshot = position
        log.compact(upTo: index)
        forgetConfigurations()
        guard role == .leader else { return }
        for position in leadership.progress.indices
        where position != selfPosition && leadership.progress[position].next <= log.base.index {
            switch leadership.progress[position].state {
            case .unreachable: leadership.progress[position].next = log.base.index.next
            case .probe, .replicate: reprobe(position)
            case .snapshot:
                leadership.progress[position].next = log.base.index.next
                leadership.progress[position].isProbeInFlight = false
            }
        }
    }

    /// Drops the past configurations that were already replaced at the log's base.
    private mutating func forgetConfigurations() {
        let superseding = (pastConfigurations + configurations).dropFirst()
        let count = superseding.prefix { $0.index <= log.base.index }.count
        pastConfigurations.removeFirst(min(count, pastConfigurations.count))
    }

    /// Raises the commit index after a restart, because the owner had already applied the entry at
    /// `index`. False if the log after the newest snapshot doesn't hold that entry.
    package mutating func hadCommitted(_ index: LogIndex, effects: inout RaftEffects) -> Bool {
        guard index > snapshot.index, index <= log.lastIndex else { return false }
        follow(commit: index, &effects)
        return true
    }

    // MARK: Leader

    mutating func offerSnapshot(to position: Int, _ effects: inout RaftEffects) {
        guard !leadership.progress[position].isProbeInFlight else { return }
        leadership.progress[position].isProbeInFlight = true
        let offer = Message.Snapshot(
            term: term, position: snapshot, configuration: configuration(at: snapshot.index))
        effects.messages.append((membership.members[position], .snapshot(offer)))
    }

    /// The member is making progress with the snapshot that it was offered, so new members get more
    /// time to catch up.
    package mutating func snapshotMoves(to node: NodeID, now: Instant) {
        guard role == .leader, leadership.stagingDeadline != .never,
            let position = membership.position(of: node),
            leadership.progress[position].state == .snapshot
        else { return }
        leadership.stagingDeadline = max(leadership.stagingDeadline, now + options.catchUpTimeout)
    }

    // MARK: Follower

    /// Handles an offer. It asks the owner to fetch the snapshot, unless the log already holds the
    /// snapshot's last entry.
    mutating func onSnapshot(
        from sender: Replica, _ m: Message.Snapshot, now: Instant, effects: inout RaftEffects
    ) {
        guard m.term >= term else {
            // An old leader learns of the new term from this.
            let reply = Message.AppendReply(
                term: term, index: m.position.index, isRejected: true, hint: log.base)
            effects.messages.append((sender, .appendReply(reply)))
            return
        }
        guard follow(sender, term: m.term, now: now, effects: &effects) else { return }
        if holds(m.position) {
            following.verifiedIndex = max(following.verifiedIndex, m.position.index)
            follow(commit: m.position.index, &effects)
        } else if m.position.index <= commitIndex {
            effects.isContradicted = true
            return
        } else {
            effects.offer = m
        }
        acknowledge(&effects, isProbe: true)
    }

    /// Whether the log holds this committed entry, or held it before it was compacted.
    private func holds(_ position: EntryPosition) -> Bool {
        position.index < log.base.index || log.term(at: position.index) == position.term
    }

    /// What `install` did.
    package enum Installation: Hashable, Sendable {
        /// The snapshot is older than what this replica has committed, or is no longer needed.
        case refused
        /// The log holds the snapshot's last entry and is kept. It may be compacted up to there.
        case kept
        /// The log doesn't hold that entry. It is void, and a new one starts after the snapshot.
        case reset
    }

    /// A snapshot that was offered is durable here: replaces the log up to `position` with it.
    ///
    /// Unless it is refused, the owner restores its state machine from it, and calls `persisted`
    /// for `position` when the log's new beginning is durable. Nothing is acknowledged before.
    ///
    /// The snapshot is valid even if its sender no longer leads. Its last entry is committed, so
    /// every later leader has it, and entries of this log that conflict with it can't be committed
    /// (section 5.2).
    package mutating func install(
        _ position: EntryPosition, _ configuration: Configuration, now: Instant,
        effects: inout RaftEffects
    ) -> Installation {
        precondition(configuration.index <= position.index, "members of a later entry")
        precondition(position.term <= term, "the snapshot has a later term")
        guard !isRemoved, role != .leader, position.index > commitIndex else { return .refused }
        if role != .follower {
            becomeFollower(term, leader: .none, now: now, effects: &effects)
        }
        if log.term(at: position.index) == position.term {
            following.verifiedIndex = max(following.verifiedIndex, position.index)
            follow(commit: position.index, &effects)
            acknowledge(&effects)
            return .kept
        }
        // What is durable up to the old commit index stays valid, whenever the new beginning
        // becomes durable.
        durableIndex = min(durableIndex, commitIndex)
        log = LogTerms(base: position)
        snapshot = position
        commitIndex = position.index
        following.verifiedIndex = position.index
        pastConfigurations = []
        configurations = [configuration]
        activate(configuration.membership, &effects)
        effects.isCommitAdvanced = true
        return .reset
    }
}
