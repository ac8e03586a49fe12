import KraftRouting

/// A problem of a group that its leader, or the directory's leader, has found.
///
/// It is encoded as `docs/value-format.md` describes, so its properties must keep their names.
package struct GroupAlert: Codable, Hashable, Sendable {
    /// The name of the `subject`.
    package let group: String
    package let code: String
    /// What follows "the group has". It names no key.
    package let problem: String
    /// Names keys, so it is only for those who may read all keys.
    package let detail: String

    package init(_ code: Explanation.Code, of group: GroupName, _ problem: String, detail: String) {
        self.group = group.string
        self.code = code.rawValue
        self.problem = problem
        self.detail = detail
    }

    /// An alert about one partition, which has too much of something.
    package init(
        _ code: Explanation.Code, of group: GroupName, _ excess: String, in partition: KeyPartition
    ) {
        let owner: String = group.keyspaceInName.map { " of the keyspace \($0)" } ?? ""
        self.init(
            code, of: group, "\(excess) in one partition\(owner), which no split can divide",
            detail: "the partition key is \(partition)")
    }

    package func text(showsKeys: Bool) -> String {
        showsKeys && !detail.isEmpty ? "\(problem) (\(detail))" : problem
    }
}
