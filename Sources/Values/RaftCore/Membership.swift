/// Identifies a replica by the position of the log entry that added it to its group.
///
/// A node that is removed and added again gets a new replica with a greater id. Ids are compared by
/// term, then by index. No two entries of a group ever share a position, committed or not, so no id
/// is ever used twice.
public struct ReplicaID: Hashable, Comparable, Sendable {
    public var added: EntryPosition

    @inlinable public init(added: EntryPosition) { self.added = added }
    /// The id of all members that a group was created with.
    @inlinable public static var initial: ReplicaID { ReplicaID(added: .start) }

    @inlinable public static func < (a: ReplicaID, b: ReplicaID) -> Bool {
        a != b && b.added.isUpToDate(with: a.added)
    }
}

/// A replica and the node that it lives on.
public struct Replica: Hashable, Sendable {
    public var node: NodeID
    public var id: ReplicaID

    @inlinable public init(_ node: NodeID, _ id: ReplicaID = .initial) {
        self.node = node
        self.id = id
    }
    /// Stands for "nobody".
    @inlinable public static var none: Replica { Replica(.none) }
}

/// What a member does for its group.
public enum MemberKind: UInt8, Sendable, CaseIterable {
    /// Stores, votes, applies.
    case voter
    /// Stores and applies; doesn't vote.
    case learner
    /// Votes, and keeps the terms of entries but none of their bytes. Never leads.
    case witness
}

/// The members of a group and which of them vote (dissertation, chapter 4).
///
/// A member is identified by its position (its index in `members`), so that a set of members is one
/// bit mask and quorum arithmetic needs no lookups. A joint configuration (section 4.3) has two
/// sets of voters, and every decision needs a majority of each.
public struct Membership: Hashable, Sendable {
    /// Ascending by node, distinct.
    public let members: [Replica]
    /// The voters; in a joint configuration, the new ones.
    public let voters: MemberSet
    /// The old voters, which still vote until the joint configuration ends; otherwise empty.
    public let outgoing: MemberSet
    /// Members that store no command data.
    public let witnesses: MemberSet
    /// Learners that were voters until their replica was lost and replaced. They get their vote
    /// back when they have caught up. In a joint configuration, the set also has the members of
    /// `outgoing` whose lost replica will be replaced when it ends.
    public let returning: MemberSet
    /// The state of membership changes; nil if there never was one, as in most groups.
    private let changeState: ChangeState?

    /// The target of the change in progress. Each new leader continues the change.
    public var goal: Goal? { changeState?.goal }
    /// The last change that ended.
    public var finished: FinishedChange? { changeState?.finished }

    public static let memberLimit = 16

    /// The target of a membership change. Its sets hold positions in the membership that has this
    /// goal.
    public struct Goal: Hashable, Sendable {
        /// The position of the change's first entry, which identifies it.
        public var change: EntryPosition
        public var voters: MemberSet
        /// Members that stay, voters and learners.
        public var kept: MemberSet

        public init(change: EntryPosition, voters: MemberSet, kept: MemberSet) {
            self.change = change
            self.voters = voters
            self.kept = kept
        }
    }

    /// How a membership change has ended. `change` is the position of its first entry.
    public struct FinishedChange: Hashable, Sendable {
        public var change: EntryPosition
        /// The new members didn't catch up in time, and were dropped again.
        public var isAbandoned: Bool

        public init(change: EntryPosition, isAbandoned: Bool) {
            self.change = change
            self.isAbandoned = isAbandoned
        }
    }

    /// The state of membership changes. It is an object to save memory: few groups have one, and
    /// each group holds several memberships.
    private final class ChangeState: Hashable, Sendable {
        let goal: Goal?
        let finished: FinishedChange?

        init(goal: Goal?, finished: FinishedChange?) {
            self.goal = goal
            self.finished = finished
        }

        static func == (a: ChangeState, b: ChangeState) -> Bool {
            a === b || a.goal == b.goal && a.finished == b.finished
        }

        func hash(into hasher: inout Hasher) {
            hasher.combine(goal)
            hasher.combine(finished)
        }
    }

    /// Nil unless there are 1 to 16 distinct voters, none of them `.none`.
    public init?(voters: [NodeID]) {
        let replicas = voters.sorted().map { Replica($0) }
        let all = MemberSet(firstPositions: min(replicas.count, Membership.memberLimit))
        self.init(
            members: replicas, voters: all, outgoing: MemberSet(), witnesses: MemberSet(),
            goal: nil, finished: nil)
    }

    /// Nil for a membership that no sequence of changes can produce. This is the only check of
    /// memberships that come from a disk or the network.
    public init?(
        members: [Replica], voters: MemberSet, outgoing: MemberSet, witnesses: MemberSet,
        returning: MemberSet = MemberSet(), goal: Goal?, finished: FinishedChange?
    ) {
        guard (1...Membership.memberLimit).contains(members.count) else { return nil }
        guard members[0].node != .none else { return nil }
        guard zip(members, members.dropFirst()).allSatisfy({ $0.node < $1.node }) else {
            return nil
        }
        let all = MemberSet(firstPositions: members.count)
        // Every majority must include a member that has the entries' bytes.
        func isSound(_ voters: MemberSet) -> Bool {
            voters.isSubset(of: all)
                && voters.intersection(witnesses).count < voters.count / 2 + 1
                && !voters.isEmpty
        }
        guard isSound(voters), witnesses.isSubset(of: all) else { return nil }
        if !outgoing.isEmpty {
            guard isSound(outgoing), let goal, goal.voters == voters else { return nil }
        }
        guard returning.isSubset(of: all), returning.intersection(voters).isEmpty,
            returning.intersection(outgoing).intersection(goal?.kept ?? all).isEmpty
        else { return nil }
        if let goal {
            guard isSound(goal.voters), goal.kept.isSubset(of: all),
                goal.voters.isSubset(of: goal.kept)
            else { return nil }
        }
        self.members = members
        self.voters = voters
        self.outgoing = outgoing
        self.witnesses = witnesses
        self.returning = returning
        changeState =
            goal == nil && finished == nil ? nil : ChangeState(goal: goal, finished: finished)
    }

    @inlinable public func position(of node: NodeID) -> Int? {
        for position in members.indices where members[position].node == node { return position }
        return nil
    }

    @inlinable public func position(of replica: Replica) -> Int? {
        guard let position = position(of: replica.node), members[position].id == replica.id
        else { return nil }
        return position
    }

    @inlinable public var isJoint: Bool { !outgoing.isEmpty }
    /// Whether new members are catching up, before the voters change.
    public var isStaging: Bool { goal != nil && !isJoint }

    /// Whether the member's vote counts, in either half of a joint configuration.
    @inlinable public func isVoter(_ position: Int) -> Bool {
        voters.union(outgoing).contains(position)
    }

    /// Whether the member may lead.
    @inlinable public func canLead(_ position: Int) -> Bool {
        isVoter(position) && !witnesses.contains(position)
    }

    public func kind(of position: Int) -> MemberKind {
        if witnesses.contains(position) { return .witness }
        return isVoter(position) ? .voter : .learner
    }

    /// Whether `set` holds a majority of the voters. In a joint configuration it needs a majority
    /// of both sets.
    @inlinable public func isQuorum(_ set: MemberSet) -> Bool {
        guard set.intersection(voters).count > voters.count / 2 else { return false }
        return outgoing.isEmpty || set.intersection(outgoing).count > outgoing.count / 2
    }

    /// The greatest value that a quorum has reached, such as a match index. `value` returns the
    /// value of the member at a position.
    @inlinable func quorumValue(_ value: (Int) -> UInt64) -> UInt64 {
        let new = majorityValue(of: voters, value)
        return outgoing.isEmpty ? new : min(new, majorityValue(of: outgoing, value))
    }

    /// The greatest value that a majority of `voters` has reached. An insertion sort on the stack
    /// puts the values in descending order, without allocating.
    @inlinable func majorityValue(of voters: MemberSet, _ value: (Int) -> UInt64) -> UInt64 {
        if voters.mask == 0b111 {
            let (first, second): (UInt64, UInt64) = (value(0), value(1))
            return max(min(first, second), min(max(first, second), value(2)))
        }
        var sorted = InlineArray<16, UInt64>(repeating: 0)
        var count = 0
        for position in members.indices where voters.contains(position) {
            let new = value(position)
            var index = count
            while index > 0, sorted[index - 1] < new {
                sorted[index] = sorted[index - 1]
                index -= 1
            }
            sorted[index] = new
            count += 1
        }
        return sorted[count / 2]
    }
}

/// A set of positions in a `Membership`.
public struct MemberSet: Hashable, Sendable {
    public var mask: UInt16

    @inlinable public init(mask: UInt16 = 0) { self.mask = mask }
    @inlinable public init(firstPositions count: Int) {
        mask = count >= 16 ? .max : (1 << UInt16(count)) - 1
    }

    @inlinable public var count: Int { mask.nonzeroBitCount }
    @inlinable public var isEmpty: Bool { mask == 0 }
    @inlinable public func contains(_ position: Int) -> Bool {
        (0..<UInt16.bitWidth).contains(position) && mask &>> position & 1 != 0
    }
    @inlinable public mutating func insert(_ position: Int) { mask |= 1 << UInt16(position) }
    @inlinable public mutating func remove(_ position: Int) { mask &= ~(1 << UInt16(position)) }
    @inlinable public func intersection(_ other: MemberSet) -> MemberSet {
        MemberSet(mask: mask & other.mask)
    }
    @inlinable public func union(_ other: MemberSet) -> MemberSet {
        MemberSet(mask: mask | other.mask)
    }
    @inlinable public func subtracting(_ other: MemberSet) -> MemberSet {
        MemberSet(mask: mask & ~other.mask)
    }
    @inlinable public func isSubset(of other: MemberSet) -> Bool { mask & ~other.mask == 0 }
}
