import KraftRouting

extension GroupName {
    /// The group that replicates the directory.
    public static let directory = internalName("directory")

    private static let internalPrefix = "kraft."

    /// Whether the group is Kraft's own. Lists and counts of the users' groups leave it out.
    public var isInternal: Bool { string.hasPrefix(GroupName.internalPrefix) }

    private static func internalName(_ name: String) -> GroupName {
        guard let name = GroupName(internalPrefix + name) else {
            preconditionFailure("\(internalPrefix)\(name) must be a legal name")
        }
        return name
    }
}
