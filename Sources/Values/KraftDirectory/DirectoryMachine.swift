import KraftMachines

/// The directory as a group's state machine.
extension Directory: StateMachine {
    public static var typeName: String { "kraft.directory" }

    public mutating func apply(
        _ command: DirectoryCommand, at context: ApplyContext
    ) -> DirectoryReply { apply(command) }

    /// The whole directory: a copy costs next to nothing.
    public func answer(_ query: Void) -> Directory { self }
}
