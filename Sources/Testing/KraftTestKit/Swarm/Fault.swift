/// The kinds of faults in a swarm run, which is a simulation whose seed picks a random subset of
/// them.
///
/// `Plan` draws when each fault happens, and `FaultInjector` defines what it does. The order of the
/// cases matters: the categories below are ranges of raw values.
package enum Fault: Int, CaseIterable, Sendable {
    // MARK: Nodes

    /// A node loses power.
    case powerCut
    /// All nodes lose power at once.
    case powerCutOfAll
    /// A node loses power during its next write to the log.
    case powerCutInWrite
    /// A node loses power after a few more steps of its disk.
    case powerCutBetweenDiskSteps
    /// A node loses power during a write, and again just after its restart.
    case powerCutTwice
    /// A node's process is killed.
    case kill
    /// The processes of all nodes are killed at once.
    case killOfAll
    /// Half of the nodes are killed while a leadership is being transferred.
    case killOfHalfDuringTransfer
    /// A node's process is killed during its next write to the log.
    case killInWrite
    /// A node's process is paused for a while.
    case pause
    /// The process of a group's leader is paused for a while.
    case pauseOfLeader
    /// A node's clock changes its rate.
    case clockChange

    // MARK: Links

    /// A node is cut off from all others.
    case isolation
    /// A group's leader is cut off from all others.
    case isolationOfLeader
    /// The network is partitioned into two sides.
    case split
    /// The link between two nodes is cut in one direction.
    case oneWayCut
    /// The link between two nodes is cut in both directions.
    case pairCut
    /// One pair of nodes after the other loses its link.
    case movingRing
    /// The connections between two nodes are reset.
    case reset
    /// The connections between two nodes are reset, but only one end notices.
    case halfReset
    /// The connections between two nodes are reset at a random byte.
    case resetAtSomeByte
    /// Bytes are corrupted on their way between two nodes.
    case flippedBit
    /// A link is delayed by up to an election timeout.
    case slowLink
    /// A link's delay grows step by step.
    case growingDelay
    /// A node reads only a few bytes at a time from a peer.
    case slowReader
    /// A peer that isn't a node of the cluster connects.
    case stranger
    /// A leader is cut off while replies to it are delayed, and later leads again.
    case deposedLeaderReturns

    // MARK: Disks

    /// A node's disk is slow for two seconds.
    case slowDisk
    /// A node's disk completes nothing for a while.
    case hangingDisk
    /// A node's next write to the log fails.
    case failedWrite
    /// A node fails to prepare its next log segment.
    case failedPreparation
    /// A node's next read from the log fails.
    case failedRead
    /// A node's disk is full for a while.
    case fullDisk
    /// The disks of all nodes are full for a while.
    case fullDisks

    // MARK: Groups

    /// A group's leadership is transferred.
    case transfer
    /// The leaderships of many groups are transferred at once.
    case transferStorm
    /// A group is stopped on one node for a while.
    case groupStop
    /// A node hands over its leaderships, and then its process ends.
    case handOver
    /// A group is removed, and created again under the same name.
    case groupAnew
    /// A group's leader steps down.
    case stepDown
    /// A node is made to begin an election.
    case forcedElection
    /// A node's priority in a group's elections changes for a while.
    case priorityChange

    // MARK: Members

    /// One member of a group is added, removed, promoted or demoted.
    case memberChange
    /// One member of a group is replaced by another node.
    case memberSwap
    /// Any number of a group's members are added and removed at once.
    case newMembers
    /// Several changes of one group's members are requested at about the same time.
    case twoAdmins
    /// A member is removed from its group, and added again.
    case removeAndReturn
    /// A learner becomes a voter.
    case learnerPromoted
    /// A crash interrupts a change of members.
    case crashInChange

    // MARK: Snapshots

    /// A node is asked for a snapshot of one group.
    case snapshotAsked
    /// Many nodes are asked for snapshots of many groups at once.
    case snapshotsOfAll
    /// A node stays away while the others go on and compact their logs.
    case longAbsence
    /// A node fails to capture a group's state for a snapshot.
    case failedCapture
    /// A node's next write of a snapshot fails.
    case failedSnapshotWrite
    /// A node's next read of a snapshot fails.
    case failedSnapshotRead

    // MARK: Decay: damage to durable data

    /// Durable data in a node's log is damaged.
    case logDecay
    /// A durable snapshot on a node is damaged.
    case snapshotDecay

    // MARK: Restores

    /// A node restarts, and fails to restore a snapshot.
    case failedRestore
    /// A node runs a program that can't use its snapshots, for a while.
    case otherProgram
    /// All nodes run a program that can't use their snapshots, for a while.
    case otherProgramOnAll

    // MARK: Connections

    /// Bytes that one node once sent to another are repeated.
    case oldBytes

    // MARK: Time

    /// A node's wall clock jumps by hours or days.
    case wallClockJump

    // MARK: Upgrades

    /// A node runs a program that can't decode new commands, for a while.
    case oldProgram
    /// A node runs a program that traps at new commands, for a while.
    case flawedProgram
    /// All nodes run a program that traps at new commands, for a while.
    case flawedProgramOnAll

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
    package var isOfKeyspaces: Bool {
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
