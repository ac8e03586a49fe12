/// The kinds of faults in a swarm run, which is a simulation whose seed picks a random subset of
/// them.
///
/// `Plan` draws when each fault happens, and `FaultInjector` defines what it does. The order of the
/// cases matters: the categories below are ranges of raw values.
public enum Fault: Int, CaseIterable, Sendable {
    // Nodes.
    case powerCut, powerCutOfAll, powerCutInWrite, powerCutBetweenDiskSteps, powerCutTwice
    case kill, killOfAll, killOfHalfDuringTransfer, killInWrite, pause, pauseOfLeader, clockChange
    // Links.
    case isolation, isolationOfLeader, split, oneWayCut, pairCut, movingRing
    case reset, halfReset, resetAtSomeByte, flippedBit, slowLink, growingDelay, slowReader
    case stranger, deposedLeaderReturns
    // Disks.
    case slowDisk, hangingDisk, failedWrite, failedPreparation, failedRead
    case fullDisk, fullDisks
    // Groups.
    case transfer, transferStorm, groupStop, handOver, groupAnew
    case stepDown, forcedElection, priorityChange
    // Members.
    case memberChange, memberSwap, newMembers, twoAdmins, removeAndReturn, learnerPromoted
    case crashInChange
    // Snapshots.
    case snapshotAsked, snapshotsOfAll, longAbsence
    case failedCapture, failedSnapshotWrite, failedSnapshotRead
    // Decay: damage to durable data.
    case logDecay, snapshotDecay
    // Restores.
    case failedRestore, otherProgram, otherProgramOnAll
    // Connections.
    case oldBytes
    // Time.
    case wallClockJump
    // Upgrades.
    case oldProgram, flawedProgram, flawedProgramOnAll

    /// Each of these categories is drawn with a random generator of its own, so that adding a
    /// category doesn't change the other faults of a seed.
    var isOfSnapshots: Bool {
        (Fault.snapshotAsked.rawValue..<Fault.logDecay.rawValue).contains(rawValue)
    }
    var isOfDecay: Bool { self == .logDecay || self == .snapshotDecay }
    var isOfRestores: Bool {
        (Fault.failedRestore.rawValue..<Fault.oldBytes.rawValue).contains(rawValue)
    }
    var isOfOldBytes: Bool { self == .oldBytes }
    var isOfTime: Bool { self == .wallClockJump }
    var isOfUpgrades: Bool { rawValue >= Fault.oldProgram.rawValue }
    /// Whether the fault can be injected into a keyspace, whose groups split and merge. Groups with
    /// changing members can't be split, and nobody replaces a part of a keyspace.
    public var isOfKeyspaces: Bool {
        switch self {
        case .groupAnew, .memberChange, .memberSwap, .newMembers, .twoAdmins, .removeAndReturn,
            .learnerPromoted, .crashInChange:
            false
        default: !isOfDecay && !isOfRestores
        }
    }
    /// Whether the fault is in none of the categories. `Plan.drawFaults` draws these faults
    /// together.
    var isOfOldest: Bool {
        !isOfSnapshots && !isOfDecay && !isOfRestores && !isOfOldBytes && !isOfTime
            && !isOfUpgrades
    }
}
