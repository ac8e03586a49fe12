import KraftRouting

/// Replays the entries of the directory's log that only clusters of older formats have proposed.
extension Directory {
    /// Applies a command that is an entry of its own. Before format 7 such commands listed keyspaces, up
    /// to a lower limit. Since then, only a `CommandBatch` lists any.
    mutating func apply(unbatched command: DirectoryCommand) -> DirectoryReply {
        apply(command, keyspaceLimit: 4_096)
    }

    /// Applies `DirectoryCommand.publish`, which format 3 proposed. A group loses its pin with its
    /// border, and a new group doesn't get its parent's leader preference.
    mutating func replayPublication(of descriptors: [GroupDescriptor], isPinned: Bool)
        throws(Refusal) -> Bool
    {
        try !recordRanges(of: descriptors, isPinned: isPinned).isEmpty
    }
}
