import ArgumentParser
import KraftBodies
import KraftServer
import RaftCore

/// A command-line argument that names a node to add to a group, optionally with its kind: `4`,
/// `4:learner`.
struct AddedMember: ExpressibleByArgument, Equatable {
    var node: UInt32
    var kind: String

    static let kinds = ["voter", "learner", "witness"]

    init(node: UInt32, kind: String) { (self.node, self.kind) = (node, kind) }

    init?(argument: String) {
        let parts = argument.split(separator: ":", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), let node = UInt32(parts[0]), node > 0 else {
            return nil
        }
        let kind = parts.count == 2 ? String(parts[1]) : "voter"
        guard AddedMember.kinds.contains(kind) else { return nil }
        self.init(node: node, kind: kind)
    }
}

/// A membership change of one Raft group, as `kraft-node`'s commands request it over HTTP. The
/// cluster runs the change in the background as a "plan", which `wait` polls.
struct MemberChange {
    var add: [AddedMember] = []
    var remove: [UInt32] = []

    /// Begins the change and returns the plan's id.
    func begin(in group: String, _ client: NodeClient) async throws -> String {
        let body = MembersRequest(
            add: add.map { .init(node: NodeID($0.node), kind: $0.kind) },
            remove: remove.map { NodeID($0) })
        return try await client.post(GroupCommand.path(group) + "/members", body).json(
            PlanReference.self
        ).plan
    }

    /// Polls a plan of any kind until it is done, and shows its progress. Throws an exit code if
    /// the plan fails or isn't done in time.
    ///
    /// - `advice`: what to tell the user if the node stops answering.
    static func wait(
        for plan: String, _ client: NodeClient, until deadline: ContinuousClock.Instant,
        advice: String = "It continues without that node: ask another one."
    ) async throws {
        defer { ProgressLine.end() }
        while true {
            let path = "/v1/plans/\(PercentCoding.encode(plan.utf8))"
            let info: PlanInfo
            do {
                info = try await client.send(.get, path).json(PlanInfo.self)
            } catch {
                if !client.isQuiet { complain("it isn't known how far \(plan) is. \(advice)") }
                throw error
            }
            switch info.state {
            case "done": return
            case "running": break
            default:
                complain("\(plan) \(info.state): \(info.error ?? "no reason given")")
                throw NodeExit.internalError
            }
            guard ContinuousClock.now < deadline else {
                let reason = info.waitsFor.map { ": waits for \($0)" } ?? ""
                complain("\(plan) is still running (\(info.step)\(reason))")
                throw NodeExit.unreachable
            }
            ProgressLine.show(info.progress)
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}
