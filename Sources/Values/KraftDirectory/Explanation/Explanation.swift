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
    /// `critical` means that some requests can't be served.
    public enum Status: String, Sendable, Comparable {
        case healthy, degraded, critical

        public static func < (a: Status, b: Status) -> Bool {
            a != b && (a == .healthy || b == .critical)
        }
    }

    public struct Finding: Hashable, Sendable {
        public var code: Code
        /// A clause without a full stop.
        public var text: String
        /// The nodes at fault.
        public var nodes: [NodeID]
        /// One of the groups that it concerns, and how many they are.
        public var group: String?
        public var groupCount = 0
        /// To about a second; nil if nobody knows.
        public var sinceUnixMilliseconds: UInt64?

        public var status: Status { code.status }
        public var remedy: String { code.remedy }
    }

    public struct Replica: Hashable, Sendable {
        public var node: NodeID
        /// `voter`, `learner` or `witness`.
        public var kind: String
        /// `leader`, `follower`, `down`, `unreachable` for its leader, `snapshot` while it gets one, or its `GroupStatus.State`.
        public var state: String
        /// Nil if it isn't known.
        public var matchIndex: UInt64?
        public var appliedIndex: UInt64?
        public var lagEntries: UInt64?
        public var lagMilliseconds: UInt64?
        /// The group can't commit, and this is one of the voters that it waits for.
        public var holdsUpCommit: Bool
    }

    /// `cluster`, `node 2` or `group kv-1`.
    public var subject: String
    public var status: Status
    /// One sentence.
    public var summary: String
    /// The worst first; at most 20.
    public var findings: [Finding]
    /// These are set if the subject is a group.
    public var group: String?
    public var leader: NodeID?
    public var term: UInt64?
    public var commitIndex: UInt64?
    public var replicas: [Replica] = []

    public var description: String { summary }
}
