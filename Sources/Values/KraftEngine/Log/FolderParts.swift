import KraftRouting

/// The log ids in the markers of a data folder and of its snapshot folder. They show whether both
/// folders belong to the same log. An id is nil if its marker is missing, and 0 if it is illegible.
package struct FolderMarks: Hashable, Sendable {
    package var folder: UInt64?
    package var snapshots: UInt64?

    package init(folder: UInt64? = nil, snapshots: UInt64? = nil) {
        (self.folder, self.snapshots) = (folder, snapshots)
    }
}

/// Checks at startup that a used data folder has both of its parts: the log and the snapshots.
///
/// Either part may be on a volume that isn't mounted. A node that mistook the part for empty would
/// delete or abandon what the other part holds. Marker files with the log's random id (`store`)
/// show which log the parts belong to. `Engine.init` creates this value before it recovers the log,
/// and calls `check` afterwards.
struct FolderParts {
    let snapshots: [SnapshotName]
    private let marks: FolderMarks?
    private let isNew: Bool

    /// Call this before recovery, which creates a log if there is none. Throws `storage` if the
    /// folder had a log that is missing.
    init(_ directory: inout some LogDirectory) throws(KraftError) {
        marks = try directory.marks()
        snapshots = try directory.snapshotNames()
        isNew = try directory.segmentNumbers().isEmpty
        guard !isNew || snapshots.isEmpty && marks?.folder == nil else {
            throw .missingPart("its log (wal) is missing")
        }
    }

    /// Throws `storage` unless the folder and its snapshots belong to this log.
    func check(_ log: RecoveredLog) throws(KraftError) {
        guard let marks else { return }
        if !isNew {
            guard marks.folder ?? 0 == 0 || marks.folder == log.store else {
                throw .missingPart("its log (wal) is another folder's, or damaged throughout")
            }
            guard marks.snapshots ?? 0 == 0 || marks.snapshots == log.store else {
                throw .missingPart("its snapshots are another folder's")
            }
            // A missing marker proves nothing: some releases write none, and a copy may leave it
            // out. Then the snapshots that the log names decide.
            let needed = log.groups.compactMap { $0.snapshot?.name }
            let held = Set(snapshots)  // ordered: looked up only
            let isThere = needed.isEmpty ? marks.folder == nil : !held.isDisjoint(with: needed)
            guard marks.snapshots != nil || isThere else {
                throw .missingPart("its snapshots are missing")
            }
        }
    }

    /// Writes the marker files. Call this only after `check`.
    func mark(_ log: RecoveredLog, in directory: inout some LogDirectory) throws(KraftError) {
        if marks != nil { try directory.mark(store: log.store) }
    }
}

extension KraftError {
    /// The error for a data folder that lacks a part. `what` is a clause that names the part.
    package static func missingPart(_ what: String) -> KraftError {
        KraftError(
            .storage,
            "the data folder has been used, but \(what). Mount that part or put it back. If it is "
                + "lost for good, move the whole folder aside")
    }
}
