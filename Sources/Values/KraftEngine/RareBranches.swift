/// Counts how often the engine took each of its rare code paths, such as truncating a log or
/// resuming a snapshot transfer. The simulator and tests read the counters to check that their
/// faults really reach those paths. No decision depends on them.
///
/// To see exactly what a counter counts, search the engine for `rare.` and its name.
package struct RareBranches: Sendable {
    package var truncations: UInt64 = 0
    package var appendsDeclined: UInt64 = 0
    package var tornTailsDropped: UInt64 = 0
    package var damagesFound: UInt64 = 0
    package var segmentsReleased: UInt64 = 0
    package var entriesRewritten: UInt64 = 0
    package var checkpointsRewritten: UInt64 = 0
    package var proposalsForwarded: UInt64 = 0
    package var readsForwarded: UInt64 = 0
    package var proposalsParked: UInt64 = 0
    package var proposalsOverwritten: UInt64 = 0
    package var staleRoutes: UInt64 = 0
    package var readBacks: UInt64 = 0
    package var leadersResigned: UInt64 = 0
    package var connectionsReplaced: UInt64 = 0
    package var replicasInvited: UInt64 = 0
    package var replicasRemoved: UInt64 = 0
    package var changesForwarded: UInt64 = 0
    package var leaseReads: UInt64 = 0
    package var boundedReads: UInt64 = 0
    package var identitiesRefused: UInt64 = 0
    package var diskStalls: UInt64 = 0
    package var disksFull: UInt64 = 0
    package var disksSlow: UInt64 = 0
    package var writesTriedAgain: UInt64 = 0
    package var leadersShed: UInt64 = 0
    package var sessionRepeats: UInt64 = 0
    package var sessionRepeatsForgotten: UInt64 = 0
    package var sessionsExpired: UInt64 = 0
    package var sessionsRefused: UInt64 = 0
    package var snapshotsCaptured: UInt64 = 0
    package var snapshotsInstalled: UInt64 = 0
    package var snapshotsRestored: UInt64 = 0
    package var snapshotsRenewed: UInt64 = 0
    package var installsRefused: UInt64 = 0
    package var offersMade: UInt64 = 0
    package var offersReceived: UInt64 = 0
    package var fetchesBegun: UInt64 = 0
    package var fetchesResumed: UInt64 = 0
    package var fetchesHeldBack: UInt64 = 0
    package var fetchesDamaged: UInt64 = 0
    package var fetchesAbandoned: UInt64 = 0
    package var proposalsJumpedOver: UInt64 = 0
    package var statesLost: UInt64 = 0
    package var restoresFailed: UInt64 = 0
    package var damagesTold: UInt64 = 0
    package var replacementsBegun: UInt64 = 0
    package var replacementsDone: UInt64 = 0
    package var repairsHeldBack: UInt64 = 0
    package var invitationsDoubted: UInt64 = 0
    package var machinesAdvanced: UInt64 = 0
    package var groupsDivided: UInt64 = 0
    package var commandsUndecodable: UInt64 = 0
    package var comparisonsBegun: UInt64 = 0
    package var comparisonsDone: UInt64 = 0
    package var replaysUnproven: UInt64 = 0
    package var splits: UInt64 = 0
    package var splitsBegun: UInt64 = 0
    package var splitsRepeated: UInt64 = 0
    package var childrenHomeless: UInt64 = 0
    package var partsGiven: UInt64 = 0
    package var partsTaken: UInt64 = 0
    package var partsTakenBack: UInt64 = 0
}
