import Foundation
import KraftMultiRaft
import Synchronization

/// The id of a merge or move: which groups, and the node that continues it.
struct MoveID: Hashable, CustomStringConvertible {
    enum Kind: String { case merge, move }

    var kind: Kind
    var giver: GroupName
    var receiver: GroupName
    var node: NodeID
    /// Tells apart those of one node.
    var number: UInt64

    init(_ kind: Kind, _ giver: GroupName, _ receiver: GroupName, _ node: NodeID, _ number: UInt64)
    {
        (self.kind, self.giver, self.receiver) = (kind, giver, receiver)
        (self.node, self.number) = (node, number)
    }

    /// Nil for ids of other plans. No group's name has a comma.
    init?(_ text: String) {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 5, let kind = Kind(rawValue: parts[0]),
            let giver = GroupName(parts[1]),
            let receiver = GroupName(parts[2]), let node = UInt32(parts[3]), node > 0,
            let number = UInt64(parts[4])
        else { return nil }
        self.init(kind, giver, receiver, NodeID(node), number)
    }

    var description: String { "\(kind.rawValue),\(giver),\(receiver),\(node),\(number)" }
}

/// The merges and moves that were begun through this node since it started.
final class MovePlans: Sendable {
    /// If there are more, the oldest are forgotten.
    private static let limit = 1_024

    /// The first number of this life of the node. Earlier ones have used only smaller numbers.
    private let first = UInt64(Date().timeIntervalSince1970 * 1_000)
    private let plans = Mutex<[(id: MoveID, move: KeyMove)]>([])

    func add(
        _ kind: MoveID.Kind, _ giver: GroupName, _ receiver: GroupName, _ node: NodeID,
        _ move: KeyMove
    ) -> MoveID {
        plans.withLock { plans in
            let number = max(first, (plans.last?.id.number ?? 0) + 1)
            let id = MoveID(kind, giver, receiver, node, number)
            plans.append((id, move))
            if plans.count > MovePlans.limit { plans.removeFirst() }
            return id
        }
    }

    func find(_ id: MoveID) -> KeyMove? {
        plans.withLock { $0.first { $0.id == id }?.move }
    }

    /// Whether the plan was begun before the node was started.
    func isFormer(_ id: MoveID) -> Bool { id.number < first }

    /// The merge of these groups that this node carries out now, if any.
    func running(_ giver: GroupName, into receiver: GroupName) -> MoveID? {
        plans.withLock { plans in
            plans.last { plan in
                guard case .running = plan.move.state else { return false }
                return plan.id.kind == .merge && plan.id.giver == giver
                    && plan.id.receiver == receiver
            }?.id
        }
    }

    /// Those that are under way, and the last ones that have ended.
    var views: [PlanView] {
        let views = plans.withLock { $0.map { PlanView($0.id, $0.move.state) } }
        return views.filter { $0.state == .running }
            + views.filter { $0.state != .running }.suffix(PlanList.endedLimit)
    }
}
