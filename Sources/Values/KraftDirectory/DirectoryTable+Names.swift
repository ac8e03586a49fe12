import KraftRouting

extension DirectoryTable {
    /// An unused name for a group that is split off `group`; nil if the name would be too long. The
    /// parent's numeric suffixes are replaced by a number from the table's version on, so names
    /// don't grow with each generation.
    ///
    /// - Parameter index: Distinguishes the names that are chosen at the same version.
    package func newName(besides group: GroupName, _ index: Int) -> GroupName? {
        var number: UInt64 = version.rawValue + UInt64(index)
        return newName(besides: group, from: &number)
    }

    /// - Parameter number: The first number to try. Afterwards it is the number in the name.
    func newName(besides group: GroupName, from number: inout UInt64) -> GroupName? {
        var parts = group.string.split(separator: ".", omittingEmptySubsequences: false)
        while parts.count > 1, parts.last.map({ $0.allSatisfy(\.isNumber) }) ?? false {
            parts.removeLast()
        }

        while true {
            guard let name = GroupName("\(parts.joined(separator: ".")).\(number)") else {
                return nil
            }
            if self.group(name) == nil, !wasRemoved(name) { return name }
            number += 1
        }
    }
}
