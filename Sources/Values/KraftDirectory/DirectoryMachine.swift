import KraftMachines

/// The directory as a group's state machine.
extension Directory: StateMachine {
    public static var typeName: String { "kraft.directory" }

    public mutating func apply(
        _ command: DirectoryCommand, at context: ApplyContext
    ) -> DirectoryReply { apply(command) }

    /// Returns the whole directory. The copy is cheap, because it shares the original's pages.
    public func answer(_ query: Void) -> Directory { self }
}
