import KraftEngine

/// How often each fault and each rare branch actually occurred. A fault whose counter stays at zero
/// isn't tested.
///
/// `Simulation` counts the faults and checks, and adds what each engine has counted in its
/// `RareBranches`. `SwarmSummary` sums the counters over many seeds.
public struct Coverage: Sendable {
    /// A fault, a step of the engine, an outcome of a request, or a check, whose occurrences are
    /// counted.
    public enum Counter: Int, CaseIterable, Sendable {
        // MARK: Faults

        /// A node lost power.
        case powerCuts
        /// A node's process was killed.
        case kills
        /// A node's process ended during a write.
        case endsInWrite
        /// A node lost power between two steps of its disk.
        case crashesBetweenDiskSteps
        /// A node was restarted.
        case restarts
        /// A node crashed while it was starting.
        case bootCrashes
        /// A node's process was paused.
        case pauses
        /// A paused process went on.
        case resumes
        /// Links were cut in both directions.
        case partitions
        /// A link was cut in one direction.
        case oneWayCuts
        /// The cut links were mended.
        case heals
        /// A connection was reset.
        case connectionResets
        /// A connection was reset, but only one end noticed.
        case halfOpenConnections
        /// A connection was reset at a random byte.
        case resetsAtSomeByte
        /// The network refused a connection.
        case connectionsRefused
        /// A connection lost bytes that were on their way.
        case bytesLostInFlight
        /// A link's latency rose suddenly.
        case latencySpikes
        /// A link was given a delay.
        case slowLinks
        /// A link was given a delay that grows.
        case growingDelays
        /// A node was made to read only a few bytes at a time.
        case slowReaders
        /// Bytes arrived more than two election timeouts after they were sent.
        case bytesVeryLate
        /// Bytes arrived at an end that nobody reads any more.
        case bytesForNobody
        /// Two nodes connected again while bytes of an earlier connection were on their way.
        case redialsOverOldBytes
        /// Bytes were corrupted on their way.
        case bitsFlippedInFlight
        /// A peer that isn't a node of the cluster connected.
        case strangers
        /// A node sent something to a peer that isn't of the cluster.
        case strangersAnswered
        /// A node closed the connection of a peer that isn't of the cluster.
        case strangersClosed
        /// A node found a frame to be bad.
        case badFramesFound
        /// Bytes that were sent earlier were sent again.
        case oldBytesRepeated
        /// A dial was answered with recorded bytes, and not by its target.
        case dialsAnsweredWithOldBytes
        /// A leader was cut off while replies to it were delayed.
        case leadersDeposedWhileAnswersAreUnderWay
        /// A disk was made slow.
        case slowDisks
        /// An operation of a disk stalled.
        case diskStalls
        /// A disk was made to hang.
        case diskHangs
        /// A write to the log failed.
        case logWriteFailures
        /// A sync failed.
        case syncFailures
        /// A disk was made full.
        case disksFilled
        /// A write found the disk full.
        case writesOutOfSpace
        /// There was no space for another log segment.
        case segmentsOutOfSpace
        /// After a failed sync, the page cache still showed the bytes as written.
        case failedSyncsKeptReadable
        /// Bytes that only the page cache had after a failed sync were lost.
        case staleCachesLost
        /// A log segment couldn't be prepared.
        case preparationFailures
        /// A read from the log failed.
        case logReadFailures
        /// A power cut lost writes that weren't synced.
        case writesLostAtPowerCut
        /// A power cut kept only the first sectors of such writes.
        case writesTornAtPowerCut
        /// A power cut kept later sectors without earlier ones.
        case holesAtPowerCut
        /// Writes that weren't synced survived a power cut.
        case writesKeptAtPowerCut
        /// A killed process left part of a write.
        case writesCutByKill
        /// A segment that was being prepared was lost.
        case preparationsLost
        /// A segment that was being prepared survived a crash.
        case preparationsKeptAtCrash
        /// A node had a clock that runs too fast or too slow.
        case skewedClocks
        /// A clock changed its rate.
        case clockChanges
        /// A wall clock jumped.
        case wallClockJumps
        /// A group was stopped on a node.
        case groupStops
        /// A stopped group was started.
        case groupStarts
        /// A transfer of leadership was requested.
        case transfersAsked
        /// A power cut lost a snapshot whose folder wasn't synced.
        case snapshotNamesLost
        /// A state couldn't be captured for a snapshot.
        case captureFailures
        /// A write of a snapshot failed.
        case snapshotWriteFailures
        /// A read of a snapshot failed.
        case snapshotReadFailures
        /// A snapshot was made unreadable for a restore.
        case restoreFailures
        /// A node was given a program that can't use its snapshots.
        case programsThatRefuse
        /// A node was given a program that can't decode new commands.
        case oldPrograms
        /// A node was given a program that traps at new commands.
        case flawedPrograms
        /// A durable snapshot was damaged.
        case snapshotsRotten
        /// A snapshot was requested.
        case snapshotsAsked
        /// A node was kept away while the others compacted their logs.
        case longAbsences
        /// Durable data in a log was damaged.
        case logsDecayed
        /// A node noticed that it had lost durable data.
        case decaysNoticed
        /// A group was removed.
        case groupRemovals
        /// A removed group was created again.
        case groupsCreatedAnew
        /// A leader was asked to step down.
        case stepDowns
        /// A node was made to begin an election.
        case forcedElections
        /// A node's priority in elections was set.
        case prioritiesSet
        /// A change of members was requested.
        case changesAsked
        /// A crash interrupted a change of members.
        case crashesInChange

        // MARK: What the engine did

        /// An engine took a turn.
        case turns
        /// A turn had more than one event.
        case sharedTurns
        /// A node sent a message.
        case messagesSent
        /// A node wrote to its log.
        case logWrites
        /// A node read from its log.
        case logReads
        /// A log segment was prepared.
        case segmentsPrepared
        /// A replica became leader.
        case leadersElected
        /// A replica ceased to lead.
        case leadersDeposed
        /// A leader gave up by itself, for example because it heard no majority.
        case leadersResigned
        /// A replica dropped entries from the end of its log.
        case truncations
        /// A node started on the data of an earlier run.
        case recoveries
        /// A starting node dropped a torn write at the end of its log.
        case tornTails
        /// A replica declined entries that a leader had sent.
        case appendsDeclined
        /// A peer's connection replaced an established one.
        case connectionsReplaced
        /// A node refused a connection.
        case connectionsRefusedByNode
        /// Entries were read back from the disk.
        case readBacks
        /// A replica learned that an entry is committed.
        case entriesCommitted
        /// A replica applied a command.
        case commandsApplied
        /// A replica applied a command that had been applied before.
        case commandsReplayed
        /// A state machine was advanced in time.
        case machinesAdvanced
        /// A node stopped serving because its disk had failed.
        case fencings
        /// A leader added a node to its group.
        case replicasInvited
        /// A node's replica was removed.
        case replicasRemoved
        /// A configuration of members was committed.
        case configurationsCommitted
        /// A joint configuration was committed.
        case jointConfigurationsCommitted
        /// A change of members was forwarded to the leader.
        case changesForwarded
        /// A read relied on the leader's lease.
        case leaseReads
        /// A read was served with bounded staleness.
        case boundedReads
        /// A node refused a peer's identity, or learned that its own is refused.
        case identitiesRefused
        /// A node noticed that its disk had stalled.
        case diskStallsNoticed
        /// A node noticed that its disk was full.
        case fullDisksNoticed
        /// A node noticed that its disk was slow.
        case slowDisksNoticed
        /// A write to the log was tried again.
        case writesTriedAgain
        /// A leader passed its group to a node that was fitter to lead.
        case leadersShed
        /// A session's repeated command was recognized.
        case sessionRepeats
        /// A session's command was repeated after its reply had been forgotten.
        case sessionRepeatsForgotten
        /// A session expired.
        case sessionsExpired
        /// A command was refused because its session had expired.
        case sessionCommandsRefused
        /// A state was captured for a snapshot.
        case snapshotsCaptured
        /// A replica installed another replica's snapshot.
        case snapshotsInstalled
        /// A state machine was restored from a snapshot.
        case snapshotsRestored
        /// A snapshot had to be taken again, because its file was missing or unusable.
        case snapshotsRenewed
        /// A fetched snapshot wasn't installed, because the log already had its entries.
        case installsRefused
        /// A leader offered a snapshot.
        case offersMade
        /// A replica was offered a snapshot.
        case offersReceived
        /// A node began to fetch a snapshot.
        case fetchesBegun
        /// The fetch of a snapshot was resumed.
        case fetchesResumed
        /// The fetch of a snapshot had to wait, because the sender was busy.
        case fetchesHeldBack
        /// A fetched snapshot was damaged.
        case fetchesDamaged
        /// The fetch of a snapshot was given up.
        case fetchesAbandoned
        /// A snapshot covered the entry of a waiting proposal.
        case proposalsJumpedOver
        /// A replica couldn't restore its state from a snapshot.
        case restoresFailed
        /// A replica lost both its state and the entries that led to it.
        case statesLost
        /// A replica learned that another member is damaged.
        case damagesTold
        /// The replacement of a damaged replica began.
        case replacementsBegun
        /// The replacement of a damaged replica was completed.
        case replacementsDone
        /// A replacement had to wait, because too many were running.
        case repairsHeldBack
        /// A node that had lost data was invited to a group that it may have forgotten.
        case invitationsDoubted
        /// A replica couldn't decode a command.
        case commandsUndecodable
        /// A state machine trapped.
        case machinesTrapped
        /// A comparison of the replicas' states began.
        case comparisonsBegun
        /// A comparison of the replicas' states was completed.
        case comparisonsDone
        /// A replica applied a split.
        case groupsSplit
        /// A replica of a split's child got its first state.
        case groupsBorn
        /// A split reached a child that had its first state already.
        case birthsRepeated
        /// A split's child found its name taken on a node.
        case childrenHomeless
        /// A group gave keys away.
        case partsGiven
        /// A group took keys over.
        case partsTaken
        /// A group took back keys that it had begun to give away.
        case partsTakenBack
        /// A proposal was forwarded to the leader.
        case proposalsForwarded
        /// A proposal was kept waiting until it could be served.
        case proposalsParked
        /// A proposal's entry was replaced by that of another leader.
        case proposalsOverwritten
        /// A read was forwarded to the leader.
        case readsForwarded

        // MARK: What clients saw

        /// A client proposed a command.
        case proposals
        /// A proposal was acknowledged.
        case acknowledged
        /// A proposal was refused, for another reason than load or a stale route.
        case refused
        /// A proposal ended with an unknown outcome.
        case unknown
        /// A proposal was refused because of load.
        case overloaded
        /// A proposal was refused because its route was stale.
        case staleRoutes
        /// A client began a read.
        case reads
        /// A read was answered.
        case readsAnswered
        /// A read was refused.
        case readsRefused
        /// A requested transfer of leadership succeeded.
        case transfersDone
        /// A requested change of members began.
        case changesBegun
        /// A requested change of members was refused.
        case changesRefused
        /// A client opened a session.
        case sessionsOpened
        /// A client kept a session alive.
        case sessionTouches
        /// A client closed a session.
        case sessionsClosed
        /// A client retried a request of a session.
        case sessionRetries
        /// A client was told that its open session had expired.
        case sessionsToldOver

        // MARK: What was checked

        /// An answer within a session was compared with an earlier one.
        case sessionAnswersCompared
        /// A snapshot was compared with what is known of that state.
        case snapshotsCompared
        /// The snapshot that a durable checkpoint refers to was checked.
        case checkpointsChecked
        /// A state's digest was compared with another of the same index.
        case digestsCompared
        /// The logs of the running nodes were compared.
        case logsMatched
        /// The durable records on a disk were checked.
        case disksInspected
        /// A leader's lease was checked.
        case leasesChecked
        /// A run reached its calm phase, in which the cluster must recover.
        case calmPhases
    }

    private var counts = [UInt64](repeating: 0, count: Counter.allCases.count)

    /// Creates counters that are all zero.
    public init() {}

    /// How often this has occurred.
    public subscript(_ counter: Counter) -> UInt64 {
        get { counts[counter.rawValue] }
        set { counts[counter.rawValue] = newValue }
    }

    /// Adds to a counter.
    public mutating func count(_ counter: Counter, _ number: Int = 1) {
        counts[counter.rawValue] &+= UInt64(number)
    }

    /// Adds the counters of one engine.
    mutating func count(_ rare: RareBranches) {
        self[.truncations] += rare.truncations
        self[.appendsDeclined] += rare.appendsDeclined
        self[.tornTails] += rare.tornTailsDropped
        self[.proposalsForwarded] += rare.proposalsForwarded
        self[.proposalsParked] += rare.proposalsParked
        self[.proposalsOverwritten] += rare.proposalsOverwritten
        self[.readsForwarded] += rare.readsForwarded
        self[.readBacks] += rare.readBacks
        self[.leadersResigned] += rare.leadersResigned
        self[.connectionsReplaced] += rare.connectionsReplaced
        self[.changesForwarded] += rare.changesForwarded
        self[.leaseReads] += rare.leaseReads
        self[.boundedReads] += rare.boundedReads
        self[.identitiesRefused] += rare.identitiesRefused
        self[.diskStallsNoticed] += rare.diskStalls
        self[.fullDisksNoticed] += rare.disksFull
        self[.slowDisksNoticed] += rare.disksSlow
        self[.writesTriedAgain] += rare.writesTriedAgain
        self[.leadersShed] += rare.leadersShed
        self[.sessionRepeats] += rare.sessionRepeats
        self[.sessionRepeatsForgotten] += rare.sessionRepeatsForgotten
        self[.sessionsExpired] += rare.sessionsExpired
        self[.sessionCommandsRefused] += rare.sessionsRefused
        self[.snapshotsCaptured] += rare.snapshotsCaptured
        self[.snapshotsInstalled] += rare.snapshotsInstalled
        self[.snapshotsRestored] += rare.snapshotsRestored
        self[.snapshotsRenewed] += rare.snapshotsRenewed
        self[.installsRefused] += rare.installsRefused
        self[.offersMade] += rare.offersMade
        self[.offersReceived] += rare.offersReceived
        self[.fetchesBegun] += rare.fetchesBegun
        self[.fetchesResumed] += rare.fetchesResumed
        self[.fetchesHeldBack] += rare.fetchesHeldBack
        self[.fetchesDamaged] += rare.fetchesDamaged
        self[.fetchesAbandoned] += rare.fetchesAbandoned
        self[.proposalsJumpedOver] += rare.proposalsJumpedOver
        self[.restoresFailed] += rare.restoresFailed
        self[.statesLost] += rare.statesLost
        self[.damagesTold] += rare.damagesTold
        self[.replacementsBegun] += rare.replacementsBegun
        self[.replacementsDone] += rare.replacementsDone
        self[.repairsHeldBack] += rare.repairsHeldBack
        self[.invitationsDoubted] += rare.invitationsDoubted
        self[.commandsUndecodable] += rare.commandsUndecodable
        self[.comparisonsBegun] += rare.comparisonsBegun
        self[.comparisonsDone] += rare.comparisonsDone
        self[.groupsSplit] += rare.splits
        self[.groupsBorn] += rare.splitsBegun
        self[.birthsRepeated] += rare.splitsRepeated
        self[.childrenHomeless] += rare.childrenHomeless
        self[.partsGiven] += rare.partsGiven
        self[.partsTaken] += rare.partsTaken
        self[.partsTakenBack] += rare.partsTakenBack
    }

    /// Adds each counter of `part` to that of `total`.
    public static func += (total: inout Coverage, part: Coverage) {
        for counter in Counter.allCases { total[counter] += part[counter] }
    }

    /// One line per counter, in the order of their declaration.
    public var lines: [String] {
        Counter.allCases.map { "\($0): \(self[$0])" }
    }

    /// The counters of splits, which `KeyspaceRun` reaches and `SwarmRun` doesn't.
    public static let ofSplits: [Counter] = [
        .groupsSplit, .groupsBorn, .birthsRepeated, .childrenHomeless, .partsGiven, .partsTaken,
        .partsTakenBack,
    ]

    /// The counters that are still zero.
    public var unreached: [Counter] { Counter.allCases.filter { self[$0] == 0 } }
}
