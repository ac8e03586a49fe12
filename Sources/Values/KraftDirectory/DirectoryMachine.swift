import KraftMachines

/// Lets the group `kraft.directory` replicate the cluster's metadata like any other state machine.
/// The rules for commands are in `Directory.apply(_:)`, and use neither the log index nor the time.
extension Directory: StateMachine {
    public static var typeName: String { "kraft.directory" }

    public mutating func apply(
        _ command: DirectoryCommand, at context: ApplyContext
    ) -> DirectoryReply { apply(command) }

    /// Returns the whole directory. The copy is cheap, because it shares the original's pages.
    public func answer(_ query: Void) -> Directory { self }
}

extension Directory: BuiltInStateMachine {}
