import KraftRouting

/// A problem of a group that its leader, or the directory's leader, has found.
///
/// It is encoded as `docs/value-format.md` describes, so its properties must keep their names.
package struct GroupAlert: Codable, Hashable, Sendable {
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

    package func text(showsKeys: Bool) -> String {
        showsKeys && !detail.isEmpty ? "\(problem) (\(detail))" : problem
    }
}
