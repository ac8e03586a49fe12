import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// A Raft group as placement sees it, without a log or messages. All replicas know the same.
final class ModelledGroup {
    let name: GroupName
    let id: GroupID
    private(set) var voters: [NodeID]
    private(set) var leader: NodeID = .none
    private var term: UInt64 = 1
    private var configuration: UInt64 = 1
    private var change: (change: MembershipChange, secondsLeft: Int)?
    /// Rises whenever the group's status may have changed.
    private(set) var revision: Int = 0
    var epoch: Epoch = .first { didSet { knownStatus = nil } }
    var owned: KeyPart? { didSet { knownStatus = nil } }
    /// Requests per second. All voters share the reads.
    var load: (writes: UInt64, reads: UInt64) = (0, 0)
    var hasHotKey: Bool = false
    /// For how many more seconds the group waits for the child of its last split.
    var splitSeconds: Int = 0 { didSet { knownStatus = nil } }
    private var knownStatus: GroupStatus? { didSet { if knownStatus == nil { revision += 1 } } }

    init(_ name: GroupName, number: Int, voters: [NodeID]) {
        (self.name, id, self.voters) = (name, GroupID(UInt64(number + 1)), voters)
    }

    var isChanging: Bool { change != nil }
    var members: [NodeID] { change.map { voters + $0.change.add.map(\.node) } ?? voters }

    func lead(by node: NodeID) { (leader, term, knownStatus) = (node, term + 1, nil) }

    /// Returns false if the change doesn't fit the group.
    func begin(_ new: MembershipChange, seconds: Int) -> Bool {
        guard change == nil, new.remove.allSatisfy(voters.contains),
            !new.add.contains(where: { voters.contains($0.node) })
        else { return false }
        (change, configuration, knownStatus) = ((new, seconds), configuration + 1, nil)
        return true
    }

    /// A second passes, in which the group may change its members or elect a leader.
    func tick(isUp: (NodeID) -> Bool, haveNodesChanged: Bool, _ random: inout SeededRandom) {
        if splitSeconds > 0 { splitSeconds -= 1 }
        guard haveNodesChanged || change != nil || leader.isNone else { return }
        knownStatus = nil
        if !leader.isNone { change?.secondsLeft -= 1 }
        if let (ended, secondsLeft) = change, secondsLeft <= 0 {
            if ended.add.allSatisfy({ isUp($0.node) }) {
                voters = members.filter { !ended.remove.contains($0) }
            }
            (change, configuration) = (nil, configuration + 1)
        }
        let living: [NodeID] = voters.filter(isUp)
        if 2 * living.count <= voters.count {
            leader = .none
        } else if !living.contains(leader) {
            lead(by: random.pick(living))
        }
    }

    func status(on node: NodeID, isUp: (NodeID) -> Bool) -> GroupStatus {
        var status: GroupStatus = knownStatus ?? followersStatus(isUp)
        knownStatus = status
        if node == leader { status.role = .leader }
        return status
    }

    private func followersStatus(_ isUp: (NodeID) -> Bool) -> GroupStatus {
        let last = LogIndex(configuration)
        let members: [GroupStatus.Member] = members.map {
            .init(node: $0, kind: voters.contains($0) ? .voter : .learner)
        }
        return GroupStatus(
            slot: GroupSlot(rawValue: 0), name: name, id: id, incarnation: 1, epoch: epoch,
            owned: owned, splitOff: splitSeconds > 0 ? id : nil, state: .running, role: .follower,
            term: Term(term), leader: leader, commitIndex: last,
            appliedIndex: last, firstIndex: LogIndex(1), lastIndex: last, members: members,
            leaving: change?.change.remove ?? [], isJoint: false,
            change: change.map { _ in EntryPosition(index: last, term: Term(term)) },
            isMembershipCommitted: true, committedConfiguration: last,
            replicas: members.map {
                .init(
                    node: $0.node, kind: $0.kind, matchIndex: last,
                    state: isUp($0.node) ? .replicate : .unreachable)
            }, isQuiesced: false)
    }
}
