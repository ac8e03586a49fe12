import KraftRouting
import RaftCore

/// Decides the next step of restoring a backup, from the reports of the groups' leaders
/// (`BackupMark`). The plan keeps no progress of its own, so an interrupted restore continues when
/// it is run again.
///
/// Each group is closed (it is emptied and serves nothing), loaded until it is whole, and opened.
/// All groups are closed before any is loaded, and all are whole before any is opened.
package struct RestorePlan: Sendable {
    package enum Step: Equatable, Sendable {
        /// A group has data that would be lost. The groups in `cancel` must serve again.
        case refuse(used: GroupName, cancel: [BackupMark])
        case close([BackupMark])
        case load([BackupMark])
        /// The last step.
        case open([BackupMark])
    }

    /// Identifies the backup.
    package let backup: UInt64
    /// Identifies this run of the restore, so that groups can tell its data from another run's.
    package let attempt: UInt64

    package init(backup: UInt64, attempt: UInt64) {
        (self.backup, self.attempt) = (backup, attempt)
    }

    /// How far a group is. `used`: it has data that a restore would destroy. `unclosed`: this run
    /// must close it first. `closed`: it waits for this run's data.
    private enum Standing { case used, unclosed, closed, whole, open }

    private func standing(_ mark: BackupMark) -> Standing {
        guard let restoration = mark.restoration else { return mark.isEmpty ? .unclosed : .used }
        switch (restoration.phase, restoration.backup == backup) {
        case (.open, true): return .open
        case (.open, false): return mark.isEmpty ? .unclosed : .used
        case (.whole, true): return .whole
        case (.loading(attempt, 0), true): return .closed
        case (.whole, false), (.loading, _): return .unclosed
        }
    }

    /// The next step of the restore.
    ///
    /// - Parameter marks: The reports of all groups that get the backup, with their digests.
    /// - Parameter isOpening: Whether this run has begun to open the groups.
    package func step(_ marks: [BackupMark], isOpening: Bool = false) -> Step {
        // A group that was merged into another gets nothing.
        let marks = marks.filter { !$0.owned.isEmpty || $0.descriptor.outgoing != nil }
        func groups(_ wanted: Standing) -> [BackupMark] { marks.filter { standing($0) == wanted } }
        var used = groups(.used).first
        if groups(.open).count == marks.count, !isOpening {
            // An earlier run has finished. Refuse if a group was written to since, because success
            // would suggest that those writes were undone.
            used = marks.first { $0.restoration?.phase != .open(digest: $0.digest) }
        }
        if let used {
            return .refuse(
                used: used.name, cancel: marks.filter { $0.restoration?.isBlank == true })
        }
        if case let unclosed = groups(.unclosed), !unclosed.isEmpty { return .close(unclosed) }
        if case let closed = groups(.closed), !closed.isEmpty { return .load(closed) }
        return .open(groups(.whole))
    }

    /// Whether a group has all that it gets from the backup.
    package func isWhole(_ mark: BackupMark) -> Bool { [.whole, .open].contains(standing(mark)) }

    /// The order that closes a group; nil if it needs none, or has data that would be lost. The
    /// leader must take `mark` immediately before it proposes the order.
    package func closing(_ mark: BackupMark) -> RestoreOrder? {
        guard standing(mark) == .unclosed else { return nil }
        return .close(backup: backup, attempt: attempt, owned: mark.owned, after: mark.appliedIndex)
    }
}
