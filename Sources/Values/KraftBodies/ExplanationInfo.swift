/// The JSON answer of `/v1/cluster/explain` and `/v1/groups/{name}/explain`: why the cluster or a
/// group is or isn't healthy, and what would help. `JSONBody` says how properties become fields.
package struct ExplanationInfo: JSONBody {
    /// One problem, with its remedy and the nodes or groups that it concerns.
    package struct Finding: JSONBody {
        package var code = ""
        package var status = ""
        package var text = ""
        package var remedy = ""
        package var nodes: [UInt32] = []
        @OrNull package var group: String?
        package var groupCount = 0
        @OrNull package var sinceUnixMs: UInt64?
        package init() {}
    }

    /// How far one replica of the group has got.
    package struct Replica: JSONBody {
        package var node: UInt32 = 0
        package var kind = ""
        package var state = ""
        @OrNull package var matchIndex: UInt64?
        @OrNull package var appliedIndex: UInt64?
        @OrNull package var lagEntries: UInt64?
        @OrNull package var lagMs: UInt64?
        package var holdsUpCommit = false
        package init() {}
    }

    package var subject = ""
    package var status = ""
    package var summary = ""
    package var findings: [Finding] = []
    @OrNull package var group: String?
    @OrNull package var leader: UInt32?
    @OrNull package var term: UInt64?
    @OrNull package var commitIndex: UInt64?
    package var replicas: [Replica] = []
    package init() {}
}
