import KraftDirectory

/// A handle for a change that takes time, such as a drain, a migration or a merge. The change
/// continues without this value, and any node finds it by its id (`KraftCluster.plan`).
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let plan = try await kraft.cluster.migrate("accounts.1", from: 1, to: 4)
/// print(try await plan.status().waitsFor ?? "nothing")
/// try await plan.wait()
/// ```
public struct ClusterPlan: Sendable {
    /// The id by which any node finds the plan.
    public var id: ID { begun.id }
    /// The group that a split creates. Set only on the value returned by the call that began the
    /// plan.
    public var newGroup: String? { begun.newGroup }
    /// The groups that a drain leaves with too few replicas. Set only on the value returned by the
    /// call that began the plan.
    public var warnings: [String] { begun.warnings }

    private let begun: Begun
    private let cluster: KraftCluster
    /// Whether the plan drains this node. Once the node has left, no other node answers it, so
    /// `status` has to infer that the plan is done.
    var emptiesOwnNode = false

    /// The answer to a call that begins a plan.
    struct Begun: Codable {
        var id: ID
        var newGroup: String?
        var warnings: [String] = []
    }

    init(_ begun: Begun, of cluster: KraftCluster) { (self.begun, self.cluster) = (begun, cluster) }

    /// Returns the plan's progress.
    ///
    /// - Throws: `notFound` if there is no such plan, or it ended long ago.
    public func status(timeout: Duration? = nil) async throws(KraftError) -> Status {
        if emptiesOwnNode, await cluster.kraft.status(withGroups: false).hasLeft {
            return Status(id, kind: "leave", group: nil, step: "complete").ended(.done)
        }
        let status: Status? = try await cluster.call(
            .status(id, isFinal: false), id.addressee, cluster.deadline(timeout))
        guard let status else { throw KraftError(.notFound, "no such plan, or it ended long ago") }
        return status
    }

    /// A stream of the plan's statuses, one for each change, up to the final status. The stream
    /// ends early if the status can't be fetched for a reason that retrying won't cure.
    public var progress: AsyncStream<Status> {
        AsyncStream(bufferingPolicy: .bufferingNewest(64)) { continuation in
            let watching = Environment.spawn {
                _ = try? await watch(until: nil) { continuation.yield($0) }
                continuation.finish()
            }
            continuation.onTermination = { _ in watching.cancel() }
        }
    }

    /// Waits until the plan is done.
    ///
    /// - Parameter timeout: How long to wait; nil for no limit.
    /// - Throws: `conflict` if the plan has failed or was cancelled; `outcomeUnknown` if it is
    ///   still running after `timeout`.
    public func wait(timeout: Duration? = nil) async throws(KraftError) {
        let end = try await watch(until: timeout.map { Environment.now + $0 }) { _ in }
        guard end.state != .done else { return }
        throw KraftError(received: .conflict, end.error ?? "plan \(id) was cancelled")
    }

    /// Stops the plan. The steps that it has completed are not undone.
    ///
    /// - Throws: `conflict` if the plan has ended or has gone too far; `notImplemented` for a split
    ///   that has taken effect.
    public func cancel(timeout: Duration? = nil) async throws(KraftError) {
        try await cluster.call(
            .cancel(id), id.addressee, cluster.deadline(timeout),
            answer: Bool.self)
    }

    /// Polls the status until the plan ends, and passes each change to `changed`. Returns the final
    /// status.
    private func watch(
        until deadline: ContinuousClock.Instant?, _ changed: (Status) -> Void
    ) async throws(KraftError) -> Status {
        let doubt = KraftError(.outcomeUnknown, "plan \(id) is still running")
        var last: Status?
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Status> in
            do throws(KraftError) {
                let limit = cluster.kraft.extended(.seconds(1))
                let status = try await status(timeout: min(limit, deadline?.timeLeft ?? limit))
                if status != last { changed(status) }
                guard status.state == .running else { return .done(status) }
                last = status
            } catch {
                // The plan has begun, so a call that waits for it can't claim to have had no effect.
                let failure: KraftError = error.afterPartialEffect
                // The nodes that know the plan may be unreachable for a while.
                guard error.isSafeToRetry, cluster.kraft.adapters != nil else { throw failure }
                if !emptiesOwnNode, await cluster.kraft.status(withGroups: false).hasLeft {
                    throw failure
                }
            }
            return .retry(after: doubt)
        }
    }
}

extension ClusterPlan {
    /// Identifies a plan. Its text is the same on every node, and in the HTTP interface.
    public struct ID: Hashable, Sendable, LosslessStringConvertible, Codable {
        /// Each case carries all that is needed to look up the plan's progress. Only `directory`
        /// plans are stored by the directory, the Raft group that places replicas. The progress of
        /// the others comes from the groups or the node concerned.
        enum Form: Hashable {
            case directory(PlanID)
            case members(ChangeID)
            case split(GroupName, into: GroupName)
            case handOver(HandOver)
            /// The migration of a keyspace, or of a group outside keyspaces, up to a step.
            case schema(GroupName, step: Int)
            /// The nodes delete their replicas of a placed group that the directory has removed.
            case removal(GroupName, GroupID)
        }

        /// A merge or move that one node executes, in a cluster without a directory. The keys go
        /// from the group `giver` to the group `receiver`.
        struct HandOver: Hashable {
            var isMerge: Bool
            var giver: GroupName
            var receiver: GroupName
            var node: NodeID
            /// Distinguishes the merges and moves of one node.
            var number: UInt64

            var kind: String { isMerge ? "merge" : "move" }
        }

        let form: Form

        /// The node to ask for the plan's progress.
        var addressee: Addressee {
            switch form {
            case .directory, .removal: .directory
            case .members(let change): .holder(change.group)
            case .split(_, let child): .holder(child)
            case .handOver(let id): .node(id.node)
            case .schema(let subject, _): .holder(subject)
            }
        }

        init(_ form: Form) { self.form = form }

        /// The plan of a change of a group's members.
        public init(_ change: ChangeID) { form = .members(change) }

        /// Nil if `text` can't be a `description`. No group's name has a comma.
        public init?(_ text: String) {
            let parts = text.split(separator: ",", omittingEmptySubsequences: false).map(
                String.init)
            let groups = parts.dropFirst().prefix(2).compactMap { GroupName($0) }
            if let number = UInt64(text) {
                form = .directory(PlanID(number))
            } else if let change = ChangeID(text) {
                form = .members(change)
            } else if parts.count == 3, parts[0] == "split", groups.count == 2 {
                form = .split(groups[0], into: groups[1])
            } else if parts.count == 3, parts[0] == "schema", let subject = GroupName(parts[1]),
                let step = UInt16(parts[2])
            {
                form = .schema(subject, step: Int(step))
            } else if parts.count == 3, parts[0] == "delete", let group = GroupName(parts[1]),
                let id = UInt64(parts[2])
            {
                form = .removal(group, GroupID(id))
            } else if parts.count == 5, parts[0] == "merge" || parts[0] == "move",
                groups.count == 2,
                let node = UInt32(parts[3]), node > 0, let number = UInt64(parts[4])
            {
                form = .handOver(
                    HandOver(
                        isMerge: parts[0] == "merge", giver: groups[0], receiver: groups[1],
                        node: NodeID(node), number: number))
            } else {
                return nil
            }
        }

        public var description: String {
            switch form {
            case .directory(let id): id.description
            case .members(let change): change.description
            case .schema(let subject, let step): "schema,\(subject),\(step)"
            case .removal(let group, let id): "delete,\(group),\(id.rawValue)"
            case .split(let parent, let child): "split,\(parent),\(child)"
            case .handOver(let id): "\(id.kind),\(id.giver),\(id.receiver),\(id.node),\(id.number)"
            }
        }

        public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }

        public init(from decoder: any Decoder) throws {
            guard let id = ID(try String(from: decoder)) else {
                throw KraftError(.badRequest, "not a plan's id")
            }
            self = id
        }
    }
}
