import KraftBodies
import KraftMultiRaft

extension Explanation {
    /// An explanation says why the cluster, a node or a group is or isn't healthy. This is the form
    /// in which the `explain` routes return it: a status, the findings with their remedies, and
    /// each replica's progress. `ExplanationInfo` defines the fields.
    var json: JSON {
        var info = ExplanationInfo()
        (info.subject, info.status, info.summary) = (subject, status.rawValue, summary)
        (info.group, info.leader, info.term, info.commitIndex) = (
            group, leader?.rawValue, term, commitIndex
        )
        info.findings = findings.map { finding in
            var info = ExplanationInfo.Finding()
            (info.code, info.status) = (finding.code.rawValue, finding.status.rawValue)
            (info.text, info.remedy, info.nodes) = (
                finding.text, finding.remedy, finding.nodes.map(\.rawValue)
            )
            (info.group, info.groupCount, info.sinceUnixMs) = (
                finding.group, finding.groupCount, finding.sinceUnixMilliseconds
            )
            return info
        }
        info.replicas = replicas.map { replica in
            var info = ExplanationInfo.Replica()
            (info.node, info.kind, info.state) = (
                replica.node.rawValue, replica.kind, replica.state
            )
            (info.matchIndex, info.appliedIndex) = (replica.matchIndex, replica.appliedIndex)
            (info.lagEntries, info.lagMs, info.holdsUpCommit) = (
                replica.lagEntries, replica.lagMilliseconds, replica.holdsUpCommit
            )
            return info
        }
        return info.json
    }
}

/// Converts optional values to JSON. Nil becomes `null`, and `real` rounds to three decimals.
extension JSON {
    static func whole(_ number: (some BinaryInteger)?) -> JSON {
        number.map { .integer(Int64(clamping: $0)) } ?? .null
    }
    static func real(_ number: Double?) -> JSON {
        number.map { .number(($0 * 1_000).rounded() / 1_000) } ?? .null
    }
    static func text(_ text: String?) -> JSON { text.map(JSON.string) ?? .null }
}
