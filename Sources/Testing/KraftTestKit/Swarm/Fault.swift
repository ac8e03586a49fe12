/// The faults that a swarm run can inject into its cluster.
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
    // Decay.
    case logDecay, snapshotDecay
    // Restores.
    case failedRestore, otherProgram, otherProgramOnAll
    // Connections.
    case oldBytes
    // Time.
    case wallClockJump
    // Upgrades.
    case oldProgram, flawedProgram, flawedProgramOnAll

    /// These groups of faults are drawn separately, so that older seeds still give the same runs.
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
    /// Whether it can happen to the groups of a keyspace. Groups with changing members can't be split, and
    /// nobody replaces a part of a keyspace.
    public var isOfKeyspaces: Bool {
        switch self {
        case .groupAnew, .memberChange, .memberSwap, .newMembers, .twoAdmins, .removeAndReturn,
            .learnerPromoted, .crashInChange:
            false
        default: !isOfDecay && !isOfRestores
        }
    }
    /// Whether the fault has existed from the beginning. These are drawn together.
    var isOfOldest: Bool {
        !isOfSnapshots && !isOfDecay && !isOfRestores && !isOfOldBytes && !isOfTime
            && !isOfUpgrades
    }
}
