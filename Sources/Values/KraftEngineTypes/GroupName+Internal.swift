import KraftRouting

extension GroupName {
    package static let internalPrefix: String = "kraft."

    /// Whether the group is Kraft's own. Lists and counts of the users' groups leave it out.
    public var isInternal: Bool { string.hasPrefix(GroupName.internalPrefix) }
}
