/// Identifies a change of a group's members. It is the same on every node.
///
/// Its text form is the group's name, `@`, and the position of the change's first entry as
/// `term.index`.
public struct ChangeID: Hashable, Sendable, CustomStringConvertible {
    /// The group whose members change.
    public let group: GroupName
    /// The term and index of the log entry that began the change.
    public let position: EntryPosition

    /// Names the change that began at this position of the group's log.
    public init(group: GroupName, position: EntryPosition) {
        self.group = group
        self.position = position
    }

    /// Nil if `text` isn't in the format of `description`.
    public init?(_ text: String) {
        guard let at = text.lastIndex(of: "@"), let group = GroupName(String(text[..<at])) else {
            return nil
        }
        let numbers = text[text.index(after: at)...].split(
            separator: ".", omittingEmptySubsequences: false)
        guard numbers.count == 2, let term = UInt64(numbers[0]), let index = UInt64(numbers[1])
        else { return nil }
        self.init(group: group, position: .init(index: LogIndex(index), term: Term(term)))
    }

    public var description: String { "\(group)@\(position.term).\(position.index)" }
}
