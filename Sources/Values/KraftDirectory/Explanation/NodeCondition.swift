import KraftEngineTypes
import RaftCore

/// A node's report about its own health and its groups, from which `Diagnosis` derives explanations
/// for operators. Times are in milliseconds before the report was made.
///
/// It is encoded as `docs/value-format.md` describes, so its properties must keep their names.
package struct NodeCondition: Codable, Sendable {
    /// Another node, as the reporting node sees it.
    package struct Peer: Codable, Sendable, Hashable {
        package var node: NodeID
        package var isAlive: Bool
        package var hasLeft: Bool
        /// The time since the peer was last heard; nil if it has never been heard.
        var silence: UInt64?
        var clockOffset: Int64?
        /// Why connecting to the peer fails.
        package var failure: String?
        /// True if the peer is refused because of a bootstrap mismatch. Otherwise nil.
        var isFoundedDifferently: Bool?
        /// True if the peer is refused because it runs on a copy of its folder. Otherwise nil.
        var isOnCopy: Bool?
        /// Set if the peer runs, but is refused.
        package var refusal: Problem?
        /// The round-trip time in milliseconds. It may be too low by up to one heartbeat interval.
        package var roundTrip: UInt64?
    }

    /// Something that is wrong with the node itself.
    package struct Problem: Codable, Sendable, Hashable {
        package var code: String
        /// What follows the node's name in a sentence.
        var text: String
        var age: UInt64?
        /// Replaces the remedy of the code.
        var remedy: String?

        /// Whether this problem keeps the node out of a working cluster, so that it can't judge one.
        var isExclusion: Bool {
            [.hasLeft, .outvoted, .shutOut, .frozen, .notFounded].contains(
                Explanation.Code(rawValue: code))
        }

        package init(
            _ code: Explanation.Code, _ text: String, age: UInt64? = nil, remedy: String? = nil
        ) {
            (self.code, self.text, self.age) = (code.rawValue, text, age)
            self.remedy = remedy
        }
    }

    /// A finding of the node's health that the other facts of the report don't show.
    package struct Finding: Codable, Sendable {
        var code: String
        var text: String
        var nodes: [NodeID]
        var group: String?

        /// The text names the reporting node in place of "this node".
        package init(_ finding: Explanation.Finding, of node: NodeID) {
            code = finding.code.rawValue
            text = finding.text.replacing("this node", with: "node \(node)")
            nodes = finding.nodes
            group = finding.group
        }
    }

    /// One member of a group, as the reporting replica sees it.
    package struct Member: Equatable, Sendable {
        package var node: NodeID
        var kind: String
        var state: ReplicaState
        var match: UInt64
        /// For how long the member has lacked entries that the leader has.
        var lag: UInt64

        var votes: Bool { kind != "learner" }
        package var holdsData: Bool { kind != "witness" }
    }

    package struct Size: Equatable, Sendable {
        package var keyCount: Int
        package var byteCount: Int

        package init(keyCount: Int, byteCount: Int) {
            (self.keyCount, self.byteCount) = (keyCount, byteCount)
        }
    }

    /// The reporting node's replica of a group. `commit`, `applied` and `last` are log indexes.
    package struct Group: Equatable, Sendable {
        package var name: String
        var state: ReplicaState
        package var leader: NodeID
        var term: UInt64
        var commit: UInt64
        var applied: UInt64
        var last: UInt64
        package var members: [Member]
        var faultReason: String?
        var divergence: String?
        /// For how long the replica has known no leader.
        var leaderless: UInt64?
        /// Only from the leader, and from replicas with data that have no living leader.
        package var size: Size?
        /// Only from the leader.
        package var commandCount: UInt64?
    }

    /// The voters of a group whose members are changing, which the kinds of its members don't show.
    package struct Change: Codable, Sendable {
        var group: String
        /// The sets of voters from the last committed configuration to the goal of the change.
        var voterSets: [[NodeID]]
        /// The members whose lost replicas are being replaced.
        var returning: [NodeID]
    }

    package var node: NodeID
    package var peers: [Peer]
    package var problems: [Problem] = []
    @PackedGroups package var groups: [Group] = []
    /// The groups whose members are changing.
    package var changes: [Change]?
    /// They are apart from `problems`, because a finding may be only a warning.
    package var findings: [Finding]?

    /// Adds `delay` to the peers' silences, so that they can be compared with a report that was
    /// made that much later.
    package mutating func age(byMilliseconds delay: UInt64) {
        for index in peers.indices {
            peers[index].silence = peers[index].silence.map { $0 + min(delay, .max - $0) }
        }
    }
}
