import KraftBodies
import KraftMultiRaft

/// The answer to `GET /v1/cluster/slow`.
package struct SlowRequestList: JSONBody {
    package var requests: [SlowRequestInfo]
    /// The members whose requests are missing, because they haven't answered with a list.
    package var silentNodes: [UInt32]
    /// The node that has made the list.
    package var localId: UInt32
}

package struct SlowRequestInfo: JSONBody {
    package struct Phase: JSONBody {
        package var name: String
        package var ms: Double
    }

    package var node: UInt32
    package var id: Int
    package var unixMs: UInt64
    package var durationMs: Double
    package var operation: String
    package var request: String?
    package var keyspace: String?
    package var group: String?
    package var remoteNode: UInt32?
    package var attempts: Int
    package var outcome: String
    package var phases: [Phase]
    package var traceId: String?

    package init(_ entry: SlowRequests.Entry, of node: NodeID) {
        let report: CallReport = entry.report
        (self.node, id, unixMs) = (node.rawValue, entry.number, entry.unixMilliseconds)
        durationMs = Double(report.duration.rawValue / 1_000) / 1_000
        (operation, request, keyspace) = (report.operation, report.request, report.keyspace)
        (group, remoteNode) = (
            report.group?.string, report.remote.isNone ? nil : report.remote.rawValue
        )
        (attempts, outcome, traceId) = (
            report.attemptCount, report.failure?.rawValue ?? "ok", report.traceID
        )
        phases = report.phases.milliseconds.map { Phase(name: "\($0)", ms: $1) }
    }
}
