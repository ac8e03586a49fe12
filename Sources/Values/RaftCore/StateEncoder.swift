/// Hashes everything that decides how replicas behave, so that the model checker (`kraft-explore`),
/// which searches all states of a small cluster, can recognize a state that it has already visited.
/// Other code uses only the `mix` function.
///
/// Nodes are renamed first, so that states that differ only in which node plays which role can get
/// the same hash. Instants are encoded as the time left until then.
package struct StateEncoder {
    /// The id that each node is renamed to, indexed by its real id.
    private let names: [UInt32]
    private let now: Instant
    /// The hash of everything put in so far.
    package private(set) var hash: UInt64 = 0x9E37_79B9_7F4A_7C15

    package init(names: [UInt32], now: Instant) {
        self.names = names
        self.now = now
    }

    package mutating func put(_ value: UInt64) {
        hash = StateEncoder.mix(hash ^ value &* 0x9FB2_1C65_1E98_DF25)
    }

    /// A bijection that spreads each bit over all others (SplitMix64).
    package static func mix(_ value: UInt64) -> UInt64 {
        var z = value &+ 0x9E37_79B9_7F4A_7C15
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }

    package func name(of node: NodeID) -> UInt32 {
        names.indices.contains(Int(node.rawValue)) ? names[Int(node.rawValue)] : node.rawValue
    }

    package mutating func put(_ node: NodeID) { put(UInt64(name(of: node))) }

    package mutating func put(_ position: EntryPosition) {
        put(position.index.rawValue)
        put(position.term.rawValue)
    }

    package mutating func put(_ replica: Replica) {
        put(replica.node)
        put(replica.id.added)
    }

    package mutating func put(_ flags: Bool...) {
        put(flags.reduce(1) { $0 << 1 | ($1 ? 1 : 0) })
    }

    /// Adds the time left until `instant`, so all past instants hash alike.
    package mutating func put(_ instant: Instant) {
        put(instant == .never ? .max : (instant - now).rawValue)
    }

    /// Calls `body` for each member, in the order of the new names.
    private mutating func eachMember(
        of membership: Membership, _ body: (inout StateEncoder, Int) -> Void
    ) {
        let order = membership.members.indices.sorted {
            name(of: membership.members[$0].node) < name(of: membership.members[$1].node)
        }
        for position in order { body(&self, position) }
    }

    package mutating func put(_ membership: Membership) {
        let goal = membership.goal
        put(UInt64(membership.members.count))
        eachMember(of: membership) { encoder, position in
            encoder.put(membership.members[position])
            encoder.put(
                membership.voters.contains(position), membership.outgoing.contains(position),
                membership.witnesses.contains(position), membership.returning.contains(position),
                goal?.voters.contains(position) ?? false, goal?.kept.contains(position) ?? false)
        }
        put(goal != nil, membership.finished != nil, membership.finished?.isAbandoned ?? false)
        put(goal?.change ?? .start)
        put(membership.finished?.change ?? .start)
    }

    package mutating func put(_ configuration: Raft.Configuration) {
        put(configuration.index.rawValue)
        put(configuration.membership)
    }

    package mutating func put(_ log: LogTerms) {
        put(log.base)
        put(log.lastIndex.rawValue)
        var index = log.firstIndex
        while index <= log.lastIndex {
            put(log.term(at: index)?.rawValue ?? 0)
            index = index.next
        }
    }

    package mutating func put(_ lease: PeerLease) {
        let numbers = lease.numbers
        put(numbers.sent)
        put(numbers.received)
        // A lease counts from when a heartbeat was sent, so the age of each heartbeat matters.
        for number in numbers.remembered { put((now - lease.sending(of: number)).rawValue) }
        put(lease.supportedUntil)
        put(lease.promisedUntil)
    }

    package mutating func put(_ message: Message) {
        put(message.term.rawValue)
        switch message {
        case .append(let m):
            put(UInt64(1))
            put(m.previous)
            put(m.entriesTerm.rawValue)
            put(UInt64(m.count))
            put(m.commit.rawValue)
        case .appendReply(let m):
            put(UInt64(2))
            put(m.index.rawValue)
            put(m.isRejected)
            put(m.hint)
        case .heartbeat(let m):
            put(UInt64(3))
            put(m.commit.rawValue)
            put(m.readSequence)
        case .heartbeatReply(let m):
            put(UInt64(4))
            put(m.readSequence)
        case .vote(let m):
            put(UInt64(5))
            put(m.last)
            put(m.isPreVote, m.isTransfer, m.isForced)
        case .voteReply(let m):
            put(UInt64(6))
            put(m.isPreVote, m.isGranted)
        case .timeoutNow: put(UInt64(7))
        case .resigned: put(UInt64(8))
        case .removed(let m):
            put(UInt64(9))
            put(m.committed)
        case .snapshot(let m):
            put(UInt64(10))
            put(m.position)
            put(m.configuration)
        }
    }

    /// Adds a replica's state. It leaves out the fields that only affect timing (`dice`,
    /// `failedCampaigns`, `isReluctant`, bytes in flight) or replicas of priority 0. It also leaves
    /// out fields that are constant, derived from other fields, or set again before they are read.
    ///
    /// - `hasTimers`: whether it matters who answers in time, and whose promises count for a lease.
    package mutating func put(_ raft: Raft, hasTimers: Bool) {
        put(raft.replica)
        put(raft.isRemoved, raft.isLeaderSupported)
        put(UInt64(raft.role.rawValue))
        put(raft.leader)
        put(raft.leaderID.added)
        put(UInt64(raft.configurations.count))
        for configuration in raft.allConfigurations { put(configuration) }
        put(raft.snapshot)
        put(raft.hardState.term.rawValue)
        put(raft.hardState.vote)
        put(raft.log)
        put(raft.durableIndex.rawValue)
        put(raft.commitIndex.rawValue)
        put(raft.votesHeldUntil)
        if hasTimers { put(raft.electionDeadline) }
        switch raft.role {
        case .follower:
            put(raft.following.verifiedIndex.rawValue)
            put(raft.following.acknowledgedIndex.rawValue)
        case .preCandidate, .candidate:
            put(raft.candidacy.isForced, raft.candidacy.isOwnVoteDurable)
            eachMember(of: raft.membership) { encoder, position in
                encoder.put(
                    raft.candidacy.granted.contains(position),
                    raft.candidacy.refused.contains(position))
            }
        case .leader:
            put(raft.leadership, of: raft.membership, hasTimers: hasTimers)
        }
    }

    private mutating func put(
        _ leadership: Leadership, of membership: Membership, hasTimers: Bool
    ) {
        put(leadership.isReadRoundInFlight, leadership.isTransferSent, leadership.isLeaseRevoked)
        put(leadership.transferTarget)
        put(leadership.termStartIndex.rawValue)
        put(leadership.stagingMark.rawValue)
        for count in [leadership.requestedRead, leadership.sentRead, leadership.confirmedReads] {
            put(count)
        }
        put(leadership.commitDeadline)
        if hasTimers {
            for instant in [
                leadership.stagingRoundSince, leadership.retryDeadline, leadership.transferDeadline,
                leadership.stagingDeadline,
            ] { put(instant) }
        }
        eachMember(of: membership) { encoder, position in
            let progress = leadership.progress[position]
            encoder.put(progress.isProbeInFlight, progress.isForgetful)
            if hasTimers {
                encoder.put(progress.hasAnswered, progress.isFollowing)
                encoder.put(progress.declinedUntil)
            }
            if !membership.witnesses.isEmpty {
                encoder.put(progress.isLate)
                if hasTimers { encoder.put(progress.awaitedIndex.rawValue) }
            }
            encoder.put(UInt64(progress.state.rawValue))
            for index in [progress.match, progress.next, progress.sentCommit] {
                encoder.put(index.rawValue)
            }
            encoder.put(progress.confirmedRead)
        }
        for replica in leadership.dropped { put(replica) }
    }
}
