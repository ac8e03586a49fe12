import KraftRouting

/// Replays the entries of the directory's log that only clusters of older formats have proposed.
extension Directory {
    /// Applies `DirectoryCommand.publish`, which format 3 proposed. A group loses its pin with its
    /// border, and a new group doesn't get its parent's leader preference.
    mutating func replayPublication(of descriptors: [GroupDescriptor], isPinned: Bool)
        throws(Refusal) -> Bool
    {
        return try !recordRanges(of: descriptors, isPinned: isPinned).isEmpty
    }
}
