/// A request to change the members or their kinds: any number of additions and removals at once.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let plan = try await kraft.cluster.changeMembers(of: "orders", add: [.init(4, .voter)])
/// try await plan.wait()
/// ```
public struct MembershipChange: Hashable, Sendable {
    /// Nodes to add, and members whose kind changes: learners that become voters, or the reverse.
    public var add: [Addition]
    /// The members to remove.
    public var remove: [NodeID]

    /// A node to add, or a member whose kind changes.
    public struct Addition: Hashable, Sendable {
        /// The node, which must belong to the cluster.
        public var node: NodeID
        /// What the node is to be: a voter, a learner or a witness.
        public var kind: MemberKind

        /// Makes a node a member of this kind.
        public init(_ node: NodeID, _ kind: MemberKind) {
            self.node = node
            self.kind = kind
        }
    }

    /// Creates a change whose additions and removals take effect together.
    public init(add: [Addition] = [], remove: [NodeID] = []) {
        self.add = add
        self.remove = remove
    }

    /// Why a change is impossible; the reason is for a human.
    public struct Invalid: Error, Hashable, Sendable {
        /// What is wrong with the change, in words for a person.
        public var reason: String
    }
}

/// The steps of a change, each an entry of the log (dissertation, sections 4.2.1 and 4.3):
///
/// 1. *staging*: new voters are learners until they have caught up (skipped if there are none);
/// 2. *joint*: every decision needs a majority of the old voters and one of the new voters;
/// 3. *final*: only the new voters count.
///
/// A change that affects no voter goes straight to the final step. A change that supersedes another
/// change always begins with staging, even if it adds no voter: the configuration of that step
/// records that the other change was given up.
extension Membership {
    /// The first step of `change`; its entry will be at `position`.
    public func begin(
        _ change: MembershipChange, at position: EntryPosition
    ) throws(MembershipChange.Invalid) -> Membership {
        guard var draft = goal == nil ? Draft(self) : Draft(insteadOf: self, change) else {
            throw .init(reason: "another change is under way")
        }
        for node in change.remove { try draft.remove(node) }
        for addition in change.add { try draft.add(addition, at: position) }
        return try draft.begin(at: position)
    }

    /// The new voters that the change in progress waits for.
    public var awaited: MemberSet {
        guard let goal, isStaging else { return MemberSet() }
        return goal.voters.subtracting(voters)
    }

    /// Whether `change` may supersede the change in progress. Otherwise a node that died while it
    /// caught up would hold up its own removal.
    ///
    /// A change gives way while it waits for new voters, if `change` removes one of these voters. A
    /// change that only returns votes to replaced replicas gives way to any other change, because
    /// the leader will return the votes later.
    public func givesWay(to change: MembershipChange) -> Bool {
        let awaited = awaited
        return onlyReturnsVotes
            || members.indices.contains {
                awaited.contains($0) && change.remove.contains(members[$0].node)
            }
    }

    /// Whether the change in progress waits for replaced replicas to catch up, and does nothing but
    /// return their votes.
    var onlyReturnsVotes: Bool {
        let awaited = awaited
        guard let goal, !awaited.isEmpty else { return false }
        return awaited.isSubset(of: returning) && voters.isSubset(of: goal.voters)
            && goal.kept == MemberSet(firstPositions: members.count)
    }

    /// The step after this one; its entry will be at `position`. Nil if no change is in progress.
    func next(at position: EntryPosition) -> Membership? {
        guard let goal else { return nil }
        if isJoint || goal.voters == voters {
            return shrunk(
                to: goal.kept, voters: goal.voters,
                .init(change: goal.change, isAbandoned: false),
                renewing: returning.intersection(outgoing), at: position)
        }
        return Membership(
            members: members, voters: goal.voters, outgoing: voters, witnesses: witnesses,
            returning: returning.subtracting(goal.voters), goal: goal, finished: finished)
    }

    /// The first step of replacing a member's lost replica with a new one on the same node; its
    /// entry will be at `position`.
    ///
    /// A voter leaves through a joint configuration. When that ends, a learner with a new id takes
    /// its place, and the old id no longer counts. The learner votes when it has caught up and
    /// another change has made it a voter. A learner is replaced at once, because no majority
    /// depends on it.
    ///
    /// A change that only returns votes gives way. It may be waiting for this very replica.
    func replacing(
        _ member: Int, at position: EntryPosition
    ) throws(MembershipChange.Invalid) -> Membership {
        if onlyReturnsVotes, let before = abandoned(),
            let index = before.position(of: members[member])
        {
            return try before.replacing(index, at: position)
        }
        var members = members
        guard isVoter(member) else {
            members[member].id = ReplicaID(added: position)
            let renewed = Membership(
                members: members, voters: voters, outgoing: outgoing, witnesses: witnesses,
                returning: returning, goal: goal,
                finished: goal == nil ? .init(change: position, isAbandoned: false) : finished)
            guard let renewed else { throw .init(reason: "not a group") }
            return renewed
        }
        guard goal == nil else { throw .init(reason: "another change is under way") }
        let all = MemberSet(firstPositions: members.count)
        var (rest, kept, returning) = (voters, all, returning)
        rest.remove(member)
        kept.remove(member)
        returning.insert(member)
        let joint = Membership(
            members: members, voters: rest, outgoing: voters, witnesses: witnesses,
            returning: returning, goal: .init(change: position, voters: rest, kept: kept),
            finished: finished)
        guard let joint else { throw .init(reason: "the members that stay are no group") }
        return joint
    }

    /// Whether the member was added by the change in progress.
    func isNewcomer(_ member: Int) -> Bool {
        guard let goal else { return false }
        return members[member].id >= ReplicaID(added: goal.change)
    }

    /// Gives up a change whose new members don't catch up; nil unless it is still staging.
    func abandoned() -> Membership? {
        guard let goal, isStaging else { return nil }
        var kept = MemberSet()
        for position in members.indices where !isNewcomer(position) { kept.insert(position) }
        return shrunk(
            to: kept, voters: voters, .init(change: goal.change, isAbandoned: true))
    }

    /// Drops the members that are neither in `kept` nor in `renewed`. The members in `renewed` get
    /// replica ids from `entry`.
    private func shrunk(
        to kept: MemberSet, voters: MemberSet, _ finished: FinishedChange,
        renewing renewed: MemberSet = MemberSet(), at entry: EntryPosition = .start
    ) -> Membership? {
        let kept = kept.union(renewed)
        func moved(_ set: MemberSet) -> MemberSet {
            var result = MemberSet()
            var index = 0
            for position in members.indices where kept.contains(position) {
                if set.contains(position) { result.insert(index) }
                index += 1
            }
            return result
        }
        return Membership(
            members: members.indices.filter { kept.contains($0) }.map { index in
                renewed.contains(index)
                    ? Replica(members[index].node, ReplicaID(added: entry)) : members[index]
            },
            voters: moved(voters), outgoing: MemberSet(), witnesses: moved(witnesses),
            returning: moved(returning), goal: nil, finished: finished)
    }

    /// A change while it is being put together. Its members are identified by node, because they
    /// have no positions yet.
    private struct Draft {
        struct Item {
            var replica: Replica
            var wasVoter: Bool
            var isVoter: Bool
            var isWitness: Bool
            var isReturning = false
            var isKept = true
        }
        var items: [Item]
        var changed: [NodeID] = []
        /// The nodes that a superseded change was adding, and that `items` no longer lists. Nil if
        /// this change supersedes no other change.
        var dropped: [NodeID]?
        let finished: FinishedChange?

        /// Nil unless the change in progress gives way to `change`.
        init?(insteadOf membership: Membership, _ change: MembershipChange) {
            guard membership.givesWay(to: change), let before = membership.abandoned() else {
                return nil
            }
            self.init(before)
            dropped = membership.members.map(\.node).filter { before.position(of: $0) == nil }
        }

        init(_ membership: Membership) {
            finished = membership.finished
            items = membership.members.indices.map { position in
                let isVoter = membership.voters.contains(position)
                return Item(
                    replica: membership.members[position], wasVoter: isVoter, isVoter: isVoter,
                    isWitness: membership.witnesses.contains(position),
                    isReturning: membership.returning.contains(position))
            }
        }

        /// Records that the change names a node. Each node may be named once.
        private mutating func note(_ node: NodeID) throws(MembershipChange.Invalid) {
            guard !node.isNone else { throw .init(reason: "0 is not a node id") }
            guard !changed.contains(node) else {
                throw .init(reason: "node \(node) is listed twice")
            }
            changed.append(node)
        }

        mutating func remove(_ node: NodeID) throws(MembershipChange.Invalid) {
            try note(node)
            guard let index = items.firstIndex(where: { $0.replica.node == node }) else {
                if dropped?.contains(node) ?? false { return }
                throw .init(reason: "node \(node) is not a member")
            }
            items[index].isVoter = false
            items[index].isReturning = false
            items[index].isKept = false
        }

        mutating func add(
            _ addition: MembershipChange.Addition, at position: EntryPosition
        ) throws(MembershipChange.Invalid) {
            try note(addition.node)
            let isVoter = addition.kind != .learner
            let isWitness = addition.kind == .witness
            guard let index = items.firstIndex(where: { $0.replica.node == addition.node }) else {
                items.append(
                    Item(
                        replica: Replica(addition.node, ReplicaID(added: position)),
                        wasVoter: false, isVoter: isVoter, isWitness: isWitness))
                return
            }
            guard items[index].isWitness == isWitness else {
                // A witness has no data to serve, and a member's data isn't deleted as a side
                // effect.
                throw .init(
                    reason: "node \(addition.node) can't become or cease to be a witness; "
                        + "remove it first")
            }
            // A returning member would get its vote back by itself; this cancels that.
            let isRetired = items[index].isReturning && !isVoter
            if isRetired { items[index].isReturning = false }
            guard items[index].isVoter != isVoter || isRetired else {
                throw .init(reason: "node \(addition.node) is a \(addition.kind) already")
            }
            items[index].isVoter = isVoter
        }

        mutating func begin(
            at position: EntryPosition
        ) throws(MembershipChange.Invalid) -> Membership {
            guard !changed.isEmpty else { throw .init(reason: "nothing to change") }
            guard items.contains(where: { $0.isVoter && !$0.isWitness }) else {
                throw .init(reason: "no voter with data would remain")
            }
            items.sort { $0.replica.node < $1.replica.node }
            func set(_ isIn: (Item) -> Bool) -> MemberSet {
                var set = MemberSet()
                for (index, item) in items.enumerated() where isIn(item) { set.insert(index) }
                return set
            }
            let oldVoters = set { $0.wasVoter }
            let newVoters = set { $0.isVoter }
            guard newVoters.intersection(set { $0.isWitness }).count < newVoters.count / 2 + 1
            else {
                throw .init(reason: "witnesses alone would form a majority")
            }
            let goal = Goal(change: position, voters: newVoters, kept: set { $0.isKept })
            // A learner that is behind would hold up every commit once it votes.
            let isStaged = items.contains { $0.isVoter && !$0.wasVoter }
            let whole = Membership(
                members: items.map(\.replica), voters: oldVoters, outgoing: MemberSet(),
                witnesses: set { $0.isWitness }, returning: set { $0.isReturning }, goal: goal,
                finished: finished)
            guard let whole else {
                throw .init(reason: "a group has at most \(memberLimit) members at any time")
            }
            guard let first = isStaged || dropped != nil ? whole : whole.next(at: position) else {
                throw .init(reason: "the members that stay are no group")
            }
            return first
        }
    }
}
