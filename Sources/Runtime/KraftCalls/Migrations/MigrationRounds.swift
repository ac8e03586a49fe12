/// Chooses the groups that the `Migrator` looks at in each round, so that an idle node's work doesn't grow
/// with its groups.
///
/// A round begins with the urgent groups. It then goes on through the others from where the last round has
/// stopped, for as long as its looks lead to progress. So a roll-out that waits for a node costs a few looks
/// in each round, and a roll-out that can go on runs at full speed.
struct MigrationRounds {
    /// What a group needs just now.
    enum Need { case look, wait, finished, gone }

    /// A round ends after this many looks in a row without progress.
    static let idleLookLimit: Int = 16
    /// It also ends when it has passed this many groups since its last progress.
    static let idleVisitLimit: Int = 512
    /// How long a group stays urgent, unless it finishes.
    static let urgentTime: Nanoseconds = .seconds(5)

    private struct Round {
        /// The urgent groups that are left, the next one last.
        var queue: [GroupID]
        /// The groups that have had their turn as urgent ones.
        let urgent: Set<GroupID>
        /// A round passes through `order` once at most.
        var visitsLeft: Int
        var idleLooks: Int = 0
        var idleVisits: Int = 0
    }

    /// Each of `members` once.
    private var order: [GroupID] = []
    private var members: Set<GroupID> = []
    private var position: Int = 0
    /// Until when groups are urgent.
    private var urgent: [GroupID: Instant] = [:]
    private var round: Round?

    var isUnderWay: Bool { round != nil }

    func contains(_ group: GroupID) -> Bool { members.contains(group) }

    /// Adds a group, which is urgent at first.
    mutating func add(_ group: GroupID, now: Instant) {
        if members.insert(group).inserted { order.append(group) }
        hurry(group, now: now)
    }

    mutating func hurry(_ group: GroupID, now: Instant) {
        urgent[group] = now + MigrationRounds.urgentTime
    }

    mutating func begin(now: Instant) {
        urgent = urgent.filter { $0.value > now }
        round = Round(
            queue: urgent.keys.sorted { $0.rawValue > $1.rawValue }, urgent: Set(urgent.keys),
            visitsLeft: order.count)
    }

    mutating func end() { round = nil }

    mutating func noteProgress() {
        round?.idleLooks = 0
        round?.idleVisits = 0
    }

    /// Makes a group the next one.
    mutating func repeatLook(at group: GroupID) { round?.queue.append(group) }

    /// The next group that needs a look; nil if the round should end.
    mutating func next(_ need: (GroupID) -> Need) -> GroupID? {
        while let group = round?.queue.popLast() {
            switch need(group) {
            case .look: return group
            case .finished, .gone: urgent[group] = nil
            case .wait: break
            }
        }
        while let round, round.visitsLeft > 0, round.idleLooks < MigrationRounds.idleLookLimit,
            round.idleVisits < MigrationRounds.idleVisitLimit
        {
            self.round?.visitsLeft -= 1
            self.round?.idleVisits += 1
            if position >= order.count { position = 0 }
            let group: GroupID = order[position]
            let found: Need = round.urgent.contains(group) ? .wait : need(group)
            guard found != .gone else {
                // The last group takes the place, and has its turn next.
                order.swapAt(position, order.count - 1)
                members.remove(order.removeLast())
                continue
            }
            position += 1
            guard found == .look else { continue }
            self.round?.idleLooks += 1
            return group
        }
        return nil
    }
}
