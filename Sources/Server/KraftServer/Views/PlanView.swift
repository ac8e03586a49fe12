import Foundation
import KraftMultiRaft

/// A plan as `/v1/plans/{id}` shows it: a change of members, or a split.
struct PlanView: Equatable {
    var id: String
    var kind = "members"
    /// Nil if the plan is about the cluster.
    var group: GroupName?
    var step: String
    var state: State
    /// 100 if the plan is done. Nil if nobody can tell.
    var percent: Int?
    /// How much data has arrived, if the plan empties a node or a group.
    var moved: MovedBytes?
    var waitsFor: String?
    var error: String?

    enum State: String { case running, done, failed, cancelled }

    /// A split, which is applied: does the new group serve its keys?
    init(_ split: SplitID, isSafe: Bool, isLed: Bool) {
        (id, kind, group) = (split.description, "split", split.parent)
        let isDone = isSafe && isLed
        (state, step, percent) = (isDone ? .done : .running, "first_state", isDone ? 100 : 50)
        guard !isDone else { return }
        waitsFor =
            isLed
            ? "a majority to have the state of \(split.child)" : "\(split.child) to have a leader"
    }

    /// Nil if the outcome of the change has been forgotten.
    init?(_ change: ChangeStatus, isCancelled: Bool = false) {
        (id, group) = (change.id.description, change.id.group)
        step = change.step.rawValue
        (moved, percent) = (change.moved, change.moved?.percent)
        waitsFor = change.waitsFor
        switch change.state {
        case .running: state = .running
        case .done: (state, percent) = (.done, 100)
        case .abandoned where isCancelled: state = .cancelled
        case .abandoned:
            state = .failed
            error =
                "the new members didn't catch up in time, or the change was cancelled, or another "
                + "one took its place; the group is as it was before"
        case .lost:
            state = .failed
            error = "the leader was lost before the change began; the group is as it was before"
        case .forgotten: return nil
        }
    }

    /// Reads what another node's `json` says. Nil for anything else.
    init?(_ input: JSONInput) {
        func text(_ field: String, _ fields: [String: JSONInput]) -> String? {
            if case .string(let text)? = fields[field] { text } else { nil }
        }
        guard case .object(let fields) = input, let id = text("id", fields),
            let kind = text("kind", fields), let step = text("step", fields),
            let state = text("state", fields).flatMap({ State(rawValue: $0) })
        else { return nil }
        (self.id, self.kind, self.step, self.state) = (id, kind, step, state)
        group = text("group", fields).flatMap { GroupName($0) }
        if case .number(let number)? = fields["percent"] { percent = Int(exactly: number) }
        func bytes(_ field: String) -> UInt64? {
            if case .number(let number)? = fields[field] { UInt64(exactly: number) } else { nil }
        }
        if let count = bytes("bytes_moved"), let total = bytes("bytes_total"), count <= total {
            moved = MovedBytes(count, of: total)
        }
        (waitsFor, error) = (text("waits_for", fields), text("error", fields))
    }

    var json: JSON {
        var members: [JSON.Member] = [
            .init(name: "id", value: .string(id)),
            .init(name: "kind", value: .string(kind)),
            .init(name: "group", value: group.map { .string($0.string) } ?? .null),
            .init(name: "step", value: .string(step)),
            .init(name: "percent", value: percent.map { .integer(Int64($0)) } ?? .null),
        ]
        if let moved {
            members.append(.init(name: "bytes_moved", value: .unsigned(moved.count)))
            members.append(.init(name: "bytes_total", value: .unsigned(moved.total)))
        }
        members.append(.init(name: "state", value: .string(state.rawValue)))
        if let waitsFor { members.append(.init(name: "waits_for", value: .string(waitsFor))) }
        if let error { members.append(.init(name: "error", value: .string(error))) }
        return .object(members)
    }
}

/// The plans that several nodes know, each once: those that are running first.
struct PlanList {
    /// How many plans that have ended each node remembers, of each kind.
    static let endedLimit = 20

    private var plans: [PlanView] = []
    private var places: [String: Int] = [:]

    /// A node that lags behind may not know yet that a plan has ended. How much was moved is known only
    /// to one node.
    mutating func add(_ more: [PlanView]) {
        for plan in more {
            if let place = places[plan.id] {
                let known = plans[place]
                let isNewer =
                    known.state == .running && (plan.state != .running || known.moved == nil)
                // Only one node knows that a change was cancelled.
                if isNewer || known.state == .failed && plan.state == .cancelled {
                    plans[place] = plan
                }
            } else {
                places[plan.id] = plans.count
                plans.append(plan)
            }
        }
    }

    /// Adds what another node has answered.
    mutating func add(_ answer: HTTPAnswer) {
        guard
            case .array(let inputs)? = try? JSONDecoder().decode(
                JSONInput.self, from: Data(answer.body))
        else { return }
        add(inputs.compactMap { PlanView($0) })
    }

    var json: JSON {
        let (running, ended) = (
            plans.filter { $0.state == .running }, plans.filter { $0.state != .running }
        )
        return .array((running + ended).map(\.json))
    }
}
