import KraftEngine

/// How often each fault and each rare branch actually occurred. A fault whose counter stays at zero
/// isn't tested.
///
/// `Simulation` counts the faults and checks, and adds what each engine has counted in its
/// `RareBranches`. `SwarmSummary` sums the counters over many seeds.
public struct Coverage: Sendable {
    public enum Counter: Int, CaseIterable, Sendable {
        // Faults. A stranger is a peer that isn't a node of the cluster.
        case powerCuts, kills, endsInWrite, crashesBetweenDiskSteps, restarts, bootCrashes
        case pauses, resumes, partitions, oneWayCuts, heals
        case connectionResets, halfOpenConnections, resetsAtSomeByte, connectionsRefused
        case bytesLostInFlight, latencySpikes, slowLinks, growingDelays, slowReaders
        case bytesVeryLate, bytesForNobody, redialsOverOldBytes, bitsFlippedInFlight
        case strangers, strangersAnswered, strangersClosed, badFramesFound
        case oldBytesRepeated, dialsAnsweredWithOldBytes
        case leadersDeposedWhileAnswersAreUnderWay
        case slowDisks, diskStalls, diskHangs, logWriteFailures, syncFailures
        case disksFilled, writesOutOfSpace, segmentsOutOfSpace
        case failedSyncsKeptReadable, staleCachesLost, preparationFailures, logReadFailures
        case writesLostAtPowerCut, writesTornAtPowerCut, holesAtPowerCut
        case writesKeptAtPowerCut, writesCutByKill, preparationsLost, preparationsKeptAtCrash
        case skewedClocks, clockChanges, wallClockJumps, groupStops, groupStarts, transfersAsked
        case snapshotNamesLost, captureFailures, snapshotWriteFailures, snapshotReadFailures
        case restoreFailures, programsThatRefuse, oldPrograms, flawedPrograms
        case snapshotsRotten, snapshotsAsked, longAbsences, logsDecayed, decaysNoticed
        case groupRemovals, groupsCreatedAnew, stepDowns, forcedElections, prioritiesSet
        case changesAsked, crashesInChange
        // What the engine did.
        case turns, sharedTurns, messagesSent, logWrites, logReads, segmentsPrepared
        case leadersElected, leadersDeposed, leadersResigned, truncations, recoveries, tornTails
        case appendsDeclined
        case connectionsReplaced, connectionsRefusedByNode, readBacks
        case entriesCommitted, commandsApplied, commandsReplayed, machinesAdvanced, fencings
        case replicasInvited, replicasRemoved, configurationsCommitted
        case jointConfigurationsCommitted, changesForwarded, leaseReads, boundedReads
        case identitiesRefused, diskStallsNoticed
        case fullDisksNoticed, slowDisksNoticed, writesTriedAgain, leadersShed
        case sessionRepeats, sessionRepeatsForgotten, sessionsExpired, sessionCommandsRefused
        case snapshotsCaptured, snapshotsInstalled, snapshotsRestored, snapshotsRenewed
        case installsRefused, offersMade, offersReceived, fetchesBegun, fetchesResumed
        case fetchesHeldBack, fetchesDamaged, fetchesAbandoned, proposalsJumpedOver
        case restoresFailed, statesLost, damagesTold, replacementsBegun, replacementsDone,
            repairsHeldBack
        case invitationsDoubted, commandsUndecodable, machinesTrapped
        case comparisonsBegun, comparisonsDone
        case groupsSplit, groupsBorn, birthsRepeated, childrenHomeless
        case partsGiven, partsTaken, partsTakenBack
        case proposalsForwarded, proposalsParked, proposalsOverwritten, readsForwarded
        // What clients saw.
        case proposals, acknowledged, refused, unknown, overloaded, staleRoutes
        case reads, readsAnswered, readsRefused, transfersDone, changesBegun, changesRefused
        case sessionsOpened, sessionTouches, sessionsClosed, sessionRetries, sessionsToldOver
        // What was checked.
        case sessionAnswersCompared
        case snapshotsCompared, checkpointsChecked
        case digestsCompared, logsMatched, disksInspected, leasesChecked, calmPhases
    }

    private var counts = [UInt64](repeating: 0, count: Counter.allCases.count)

    public init() {}

    public subscript(_ counter: Counter) -> UInt64 {
        get { counts[counter.rawValue] }
        set { counts[counter.rawValue] = newValue }
    }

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
