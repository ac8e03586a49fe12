/// One replica of one group: the Raft algorithm, and nothing else.
///
/// It is a value: it reads no clock and does no IO. Its owner calls a method for each event, passes
/// the time, and carries out the `RaftEffects`. The owner keeps the entries' bytes; the core knows
/// only indexes and terms.
///
/// Source: D. Ongaro, "Consensus: Bridging Theory and Practice" (2014), cited as "section" below.
///
/// One addition to the dissertation: a follower runs no election timer while its leader's node is
/// known to be alive (`isLeaderSupported`). The owner watches the nodes and calls
/// `leaderSuspected`.
@usableFromInline package struct Raft: Sendable {
    @usableFromInline package enum Role: UInt8, Sendable {
        case follower, preCandidate, candidate, leader
    }

    package struct Options: Sendable {
        /// How long a campaign, a transfer or an unanswered message may take.
        package var electionTimeout = Nanoseconds.milliseconds(750)
        /// The time over which campaigns are spread at random.
        package var electionSpread = Nanoseconds.milliseconds(300)
        /// How long a leader may wait for a new entry to carry the commit index.
        package var commitDelay = Nanoseconds.milliseconds(1)
        /// Limits for what is in flight to one follower. One append may exceed the limit in bytes.
        package var appendWindowEntries = 16_384
        package var appendWindowBytes = 8 << 20
        /// How long new members may take to catch up, before the change is given up.
        package var catchUpTimeout = Nanoseconds.seconds(60)
        /// Creates the default options.
        package init() {}
    }

    /// Options that many replicas share, to save memory.
    package final class SharedOptions: Sendable {
        let value: Options
        package init(_ value: Options) { self.value = value }
    }

    /// The members of a group from the log entry at `index` on; index 0 is before the first entry.
    package struct Configuration: Hashable, Sendable {
        package var index: LogIndex
        package var membership: Membership
        package init(index: LogIndex, membership: Membership) {
            self.index = index
            self.membership = membership
        }
    }

    /// This replica. It may not be a member yet, or no longer be one.
    package let replica: Replica
    package var node: NodeID { replica.node }
    private let sharedOptions: SharedOptions
    var options: Options { sharedOptions.value }

    // Small fields are declared next to each other to save memory: a node can have hundreds of
    // thousands of groups.

    /// From 1 to 10: with a lower priority this replica waits longer before it campaigns, so that
    /// others win. With 0 it campaigns only if it is told to, or if nobody else can win.
    package var priority: UInt8 = 10
    /// Others should lead if they can: this replica campaigns as late as if its priority were 3
    /// lower.
    package var isReluctant = false
    /// This replica was added as a witness, which votes but stores no data. The membership shows
    /// that only once this replica has the entry that added it.
    @usableFromInline package let isBornWitness: Bool
    /// This replica's removal is committed.
    package internal(set) var isRemoved = false
    @usableFromInline package internal(set) var role: Role = .follower
    @usableFromInline var ownPosition: Int8
    /// This replica's index in `membership.members`; -1 while it isn't a member.
    @inlinable var selfPosition: Int {
        get { Int(ownPosition) }
        set { ownPosition = Int8(newValue) }
    }
    /// Consecutive campaigns that elected nobody, up to 3. After them, campaigns get more time and
    /// start further apart.
    var failedCampaigns: UInt8 = 0
    /// Consecutive signs that nobody else can win: candidates that lack entries of this log, and
    /// timeouts without a leader.
    var undecidedElections: UInt8 = 0
    /// This replica campaigned although its priority is 0, so it hands leadership over as soon as
    /// it can.
    var isStandIn = false
    /// `.none` while unknown.
    package internal(set) var leader: NodeID = .none

    /// The last committed configuration in the log and all later ones, ascending. A configuration
    /// takes effect as soon as it is in the log, committed or not (section 4.1).
    package internal(set) var configurations: [Configuration]
    /// The members in the last of `configurations`.
    @usableFromInline package internal(set) var membership: Membership
    /// Older configurations, from the one that was in effect at the log's base.
    var pastConfigurations: [Configuration] = []
    /// The end of the newest snapshot that others can be offered; never before the log's base.
    package internal(set) var snapshot: EntryPosition
    @usableFromInline package internal(set) var hardState: HardState
    package internal(set) var log: LogTerms
    /// The last entry that is durable here.
    package internal(set) var durableIndex: LogIndex
    @usableFromInline package internal(set) var commitIndex: LogIndex
    var leaderID = ReplicaID.initial

    /// For a leader's lease, this node has promised not to vote for anybody else until then.
    var votesHeldUntil: Instant = .zero
    @usableFromInline var electionDeadline: Instant
    var dice: Dice

    // State that only one role needs. Each is reset when the replica takes that role.
    @usableFromInline var following = Following()
    var candidacy = Candidacy()
    @usableFromInline var leadership = Leadership()

    /// Creates a replica from what its disk holds. It starts as a follower that knows no leader.
    ///
    /// - `configurations`: those of the log, ascending. The first was in effect before the log's
    ///   first entry. Everything in `log` counts as durable.
    /// - `snapshot`: the end of the newest durable snapshot, if it isn't the log's base.
    /// - `isWitness`: the replica was added as a witness.
    /// - `votesHeldUntil`: before it restarted, this node may have promised not to vote until then.
    package init(
        replica: Replica, configurations: [Configuration], hardState: HardState, log: LogTerms,
        snapshot: EntryPosition? = nil, options: SharedOptions, seed: UInt64,
        isWitness: Bool = false, votesHeldUntil: Instant = .zero, now: Instant
    ) {
        guard let last = configurations.last else {
            preconditionFailure("a replica needs a configuration")
        }
        self.replica = replica
        isBornWitness = isWitness
        self.configurations = configurations
        membership = last.membership
        ownPosition = Int8(last.membership.position(of: replica) ?? -1)
        sharedOptions = options
        self.hardState = hardState
        self.log = log
        self.snapshot = snapshot ?? log.base
        precondition(
            log.base.index <= self.snapshot.index && self.snapshot.index <= log.lastIndex,
            "the snapshot is outside the log")
        durableIndex = log.lastIndex
        // Everything in a snapshot is committed.
        commitIndex = self.snapshot.index
        self.votesHeldUntil = votesHeldUntil
        dice = Dice(seed: seed)
        electionDeadline = .zero
        retireConfigurations()
        armElection(after: options.value.electionTimeout, now: now)
        // The only voter has nobody to wait for.
        if isAlone { electionDeadline = max(now, votesHeldUntil) }
    }

    /// Creates a replica that doesn't share its options with other replicas.
    package init(
        replica: Replica, configurations: [Configuration], hardState: HardState, log: LogTerms,
        snapshot: EntryPosition? = nil, options: Options, seed: UInt64, isWitness: Bool = false,
        votesHeldUntil: Instant = .zero, now: Instant
    ) {
        self.init(
            replica: replica, configurations: configurations, hardState: hardState, log: log,
            snapshot: snapshot, options: SharedOptions(options), seed: seed, isWitness: isWitness,
            votesHeldUntil: votesHeldUntil, now: now)
    }

    /// This replica's kind; nil if it isn't a member.
    package var kind: MemberKind? {
        selfPosition < 0 ? nil : membership.kind(of: selfPosition)
    }
    @inlinable package var isWitness: Bool {
        isBornWitness || membership.witnesses.contains(selfPosition)
    }

    /// Whether this replica is the only voter.
    var isAlone: Bool {
        membership.canLead(selfPosition) && membership.voters.count == 1 && !membership.isJoint
    }

    @inlinable package var term: Term { hardState.term }
    @inlinable package var isLeader: Bool { role == .leader }
    @inlinable package var isTransferring: Bool { leadership.isTransferring }
    /// Whether `requestRead` returns a ticket: the leader has committed an entry of its term
    /// (section 6.4).
    @inlinable package var canRead: Bool { isLeader && commitIndex >= leadership.termStartIndex }
    /// Whether this node leads, and one of the entries up to `index` is of its term.
    @inlinable package func hasOwnEntry(upTo index: LogIndex) -> Bool {
        isLeader && index >= leadership.termStartIndex
    }

    /// The least index for which `hasOwnEntry` holds. Changes nothing; `mutating` only keeps the compiler
    /// from copying the whole replica.
    package mutating func firstOwnIndex() -> LogIndex {
        role == .leader ? leadership.termStartIndex : LogIndex(.max)
    }

    /// When `tick` is due; `.never` for an idle group.
    @inlinable package var nextDeadline: Instant {
        min(electionDeadline, leadership.nextDeadline)
    }

    /// Whether this replica may campaign without being told to.
    var canCampaign: Bool { priority > 0 && canStand }

    /// Whether this replica may campaign at all. The group may need it until its removal is
    /// committed, although its own vote no longer counts (section 4.2.2).
    var canStand: Bool {
        guard !isRemoved else { return false }
        if membership.canLead(selfPosition) { return true }
        return configurations.contains { configuration in
            guard let position = configuration.membership.position(of: replica) else {
                return false
            }
            return configuration.membership.canLead(position)
        }
    }

    /// Schedules a campaign after `base` and a random part of the election spread. A lower priority
    /// delays it, and it never starts before this node's promises expire.
    mutating func armElection(after base: Nanoseconds, now: Instant) {
        let rank = UInt64(10 - min(priority, 10)) + (isReluctant ? 3 : 0)
        let handicap = rank * options.electionSpread.rawValue
        let wait = Nanoseconds(randomised(base).rawValue + handicap)
        electionDeadline = max(now + wait, votesHeldUntil)
    }

    /// How long this campaign may take. Slow disks may need more than an election timeout, so it
    /// grows with each failed campaign.
    mutating func campaignTimeout() -> Nanoseconds {
        let base = options.electionTimeout.rawValue << UInt64(min(failedCampaigns, 3))
        return randomised(Nanoseconds(base))
    }

    /// Adds a random part that grows with each failed campaign. If candidates only waited longer,
    /// but equally long, they would split the next vote again.
    mutating func randomised(_ base: Nanoseconds) -> Nanoseconds {
        let spread = options.electionSpread.rawValue << UInt64(failedCampaigns)
        return Nanoseconds(base.rawValue + dice.below(max(1, spread)))
    }

    // MARK: Time

    /// Restarts the wait for a leader. Call it when the replica has just received its group's first
    /// state.
    package mutating func begin(now: Instant) {
        if role == .follower, leader.isNone {
            armElection(after: options.electionTimeout, now: now)
        }
    }

    /// Acts on deadlines that have passed.
    package mutating func tick(now: Instant, effects: inout RaftEffects) {
        if now >= electionDeadline, role != .leader {
            guard canCampaign else {
                effects.needsInquiry = true
                armElection(after: options.electionTimeout, now: now)
                considerStandingIn(now: now, effects: &effects)
                return
            }
            // The last pre-vote was never decided, so this replica may no longer be a member.
            if role == .preCandidate { effects.needsInquiry = true }
            if role == .candidate, !candidacy.isOwnVoteDurable {
                // The disk is slower than the campaign: a new term would only start the same wait
                // again.
                electionDeadline = now + randomised(options.electionTimeout)
                return
            }
            campaign(.preVote, now: now, effects: &effects)
        }
        guard role == .leader else { return }
        if now >= leadership.transferDeadline { transferTimedOut(now: now, effects: &effects) }
        guard role == .leader else { return }
        if now >= leadership.retryDeadline { retry(now: now) }
        if now >= leadership.stagingDeadline { abandonStaging(&effects) }
    }

    // MARK: Messages

    /// Handles a message from another replica of the group, or its own vote once that is durable.
    ///
    /// For an `append` the owner keeps the entries' bytes ready, because the effects may ask for
    /// them. `memberships` holds the configurations among the entries, each with its entry's
    /// offset.
    ///
    /// Requests are answered even if the sender isn't a member, because this replica's own
    /// configuration may be outdated (section 4.1). Replies count only from replicas that are
    /// members.
    package mutating func step(
        from sender: Replica, _ message: Message,
        memberships: [(offset: Int, membership: Membership)] = [], now: Instant,
        effects: inout RaftEffects
    ) {
        guard !isRemoved else { return }
        let position = membership.position(of: sender) ?? -1
        switch message {
        case .append(let m):
            onAppend(from: sender, m, memberships, now: now, effects: &effects)
        case .appendReply(let m):
            guard position >= 0 else { return }
            onAppendReply(from: position, m, now: now, effects: &effects)
        case .heartbeat(let m): onHeartbeat(from: sender, m, now: now, effects: &effects)
        case .heartbeatReply(let m):
            guard position >= 0 else { return }
            onHeartbeatReply(from: position, m, now: now, effects: &effects)
        case .vote(let m): onVote(from: sender, m, now: now, effects: &effects)
        case .voteReply(let m):
            guard position >= 0 || sender == replica else { return }
            onVoteReply(from: position, m, now: now, effects: &effects)
        case .timeoutNow(let m): onTimeoutNow(from: sender, m, now: now, effects: &effects)
        case .resigned(let m):
            guard m.term == term else { return }
            if role == .leader {
                transferDeclined(by: position, now: now, effects: &effects)
            } else if sender.node == leader {
                leaderSuspected(now: now)
            }
        case .removed(let m): onRemoved(m, now: now, effects: &effects)
        case .snapshot(let m): onSnapshot(from: sender, m, now: now, effects: &effects)
        }
    }

    // MARK: Roles

    /// Becomes a follower in `newTerm`, whose leader may be known. The vote is cleared only in a
    /// new term; otherwise this replica could vote twice in one term.
    mutating func becomeFollower(
        _ newTerm: Term, leader newLeader: Replica, now: Instant, effects: inout RaftEffects
    ) {
        precondition(newTerm >= term, "terms must not go back")
        if role == .leader {
            // Its followers support this node. They must hear that it no longer leads, or they
            // might wait forever.
            for member in membership.members + leadership.dropped where member != replica {
                effects.messages.append((member, .resigned(.init(term: term))))
            }
            endTransfer(&effects)
            leadership.end()
        }
        if newTerm > term {
            if role == .follower, !leader.isNone, leader != newLeader.node {
                // Tell the old leader of the new term. Otherwise this node's heartbeats would still
                // count as support for that leader's lease.
                let farewell = Message.HeartbeatReply(term: newTerm, readSequence: 0)
                effects.messages.append((Replica(leader, leaderID), .heartbeatReply(farewell)))
            }
            hardState = HardState(term: newTerm, vote: .none)
            effects.isHardStateChanged = true
            following = Following()
        }
        if role != .follower || leader != newLeader.node || effects.isHardStateChanged {
            effects.isRoleChanged = true
        }
        role = .follower
        leader = newLeader.node
        leaderID = newLeader.id
        candidacy.isForced = false
        isStandIn = false
        if !leader.isNone {
            failedCampaigns = 0
            undecidedElections = 0
        }
        following.isLeaderSupported = !leader.isNone
        if leader.isNone {
            armElection(after: options.electionTimeout, now: now)
        } else {
            electionDeadline = .never
        }
    }

    /// Gives up leadership and tells the followers, so that they needn't wait.
    mutating func resign(now: Instant, effects: inout RaftEffects) {
        precondition(role == .leader, "only a leader can resign")
        becomeFollower(term, leader: .none, now: now, effects: &effects)
    }
}
