import RaftCore

/// Why the cluster, a node or a group is or isn't healthy, and what would help.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let explanation = try await kraft.cluster.explain(group: "accounts.1")
/// print(explanation.summary)
/// for finding in explanation.findings { print(finding.text, finding.remedy) }
/// ```
public struct Explanation: Hashable, Sendable, CustomStringConvertible {
    /// How healthy the subject is. `critical` means that some requests can't be served.
    public enum Status: String, Sendable, Comparable {
        /// No fault was found. There may still be warnings.
        case healthy
        /// Something needs attention.
        case degraded
        /// Some requests can't be served.
        case critical

        public static func < (a: Status, b: Status) -> Bool {
            a != b && (a == .healthy || b == .critical)
        }
    }

    /// One problem, with the nodes at fault and a remedy.
    public struct Finding: Hashable, Sendable {
        /// The kind of problem, for programs and alerts to tell findings apart.
        public var code: Code
        /// What is wrong, as a clause without a full stop.
        public var text: String
        /// The nodes at fault.
        public var nodes: [NodeID]
        /// One of the affected groups; nil if the finding isn't about groups.
        public var group: String?
        /// The number of affected groups.
        public var groupCount = 0
        /// When the problem began, accurate to about a second; nil if unknown.
        public var sinceUnixMilliseconds: UInt64?
        /// Replaces the remedy of the code.
        var ownRemedy: String?

        package init(
            code: Code, text: String, nodes: [NodeID], group: String? = nil,
            sinceUnixMilliseconds: UInt64? = nil
        ) {
            self.code = code
            self.text = text
            self.nodes = nodes
            self.group = group
            self.sinceUnixMilliseconds = sinceUnixMilliseconds
            groupCount = group == nil ? 0 : 1
        }

        /// How severe the problem is. A warning has the status `healthy`.
        public var status: Status { code.status }
        /// What an operator can do about the problem.
        public var remedy: String {
            let text: String = ownRemedy ?? code.remedy(for: nodes.first, group: group)
            return code == .noDirectory ? "Bring back \(nodes.named). \(text)" : text
        }
    }

    /// The state of one replica of the explained group.
    public struct Replica: Hashable, Sendable {
        /// The node that has the replica.
        public var node: NodeID
        /// `voter`, `learner` or `witness`.
        public var kind: String
        /// One of `leader`, `follower`, `down`, `unreachable` (from its leader), `snapshot` (while
        /// it receives a snapshot), or the replica's `GroupStatus.State`.
        public var state: String
        /// The last log index that the replica is known to have. This field and the next three are
        /// nil if unknown.
        public var matchIndex: UInt64?
        /// The last log index that the replica has applied.
        public var appliedIndex: UInt64?
        /// How many entries the replica is behind.
        public var lagEntries: UInt64?
        /// How far the replica is behind, in time.
        public var lagMilliseconds: UInt64?
        /// The group can't commit, and this is one of the voters that it waits for.
        public var holdsUpCommit: Bool
    }

    /// `cluster`, `node 2` or `group kv-1`.
    public var subject: String
    /// How healthy the subject is.
    public var status: Status
    /// The status and its main reason, in one sentence.
    public var summary: String
    /// The problems found, the worst first. At most 20.
    public var findings: [Finding]
    /// This field and the following fields are set only if the subject is a group.
    public var group: String?
    /// The group's leader; nil if none is known.
    public var leader: NodeID?
    /// The group's term.
    public var term: UInt64?
    /// The last log index that is known to be committed.
    public var commitIndex: UInt64?
    /// The state of each of the group's replicas.
    public var replicas: [Replica] = []

    public var description: String { summary }
}
