import KraftLoop

/// Schedules the driver's checks that its files still exist. The checks are needed because writes
/// to a deleted file succeed, and are lost.
///
/// A check runs on the thread pool. It looks for the log's segments, the folder's marker files, and
/// the groups' snapshots and state folders. The engine decides what follows from a missing file.
struct FolderCheck {
    fileprivate static let interval = Nanoseconds.seconds(2)
    /// The most groups whose states one check looks for. The next check goes on with the others.
    fileprivate static let groupLimit = 2_048

    /// When the next check is due; `never` while a check is under way.
    fileprivate var next = Instant.zero
    /// The slot (a group's index in the engine) at which the next check begins.
    fileprivate var nextSlot = 0
    /// The marker files that identify the owner of each part of the data folder, once they were
    /// seen. On a full disk, some may never have been written.
    fileprivate var marks: Set<String> = []
}

private struct MissingFiles: Sendable {
    var segments: [UInt64]
    var marks: [String]
    var snapshots: [StoredState]
    var folders: [(state: StoredState, path: String)]
}

extension NodeDriver {
    /// Starts a check if one is due. An idle node isn't woken for a check, because it has nothing
    /// to lose until a request comes.
    @inline(__always)
    func checkFolderIfDue(at now: Instant) {
        if now >= folderCheck.next { checkFolder() }
    }

    @inline(never)
    private func checkFolder() {
        folderCheck.next = .never
        guard isServing else { return }
        let (directory, numbers, written) = (
            files.directory, engine.neededSegments, files.lastWritten
        )
        let marks = directory.markPaths + [states.markPath]
        let (stored, nextSlot) = engine.storedStates(
            from: folderCheck.nextSlot, limit: FolderCheck.groupLimit)
        let folders = stored.filter(\.hasFolder).map {
            (state: $0, path: states.path(of: $0.group))
        }
        folderCheck.nextSlot = nextSlot
        loop.work { () -> MissingFiles in
            let segments = numbers.filter { number in
                let file = written?.number == number ? written?.file.file : nil
                return file?.isDeleted ?? File.isMissing(directory.path(of: number))
            }
            return MissingFiles(
                segments: segments, marks: marks.filter(File.isMissing),
                snapshots: stored.filter {
                    File.isMissing(directory.snapshots.path(of: $0.snapshot))
                },
                folders: folders.filter { File.isMissing($0.path) })
        } then: { [self] missing in
            // Pause only after all groups were checked.
            folderCheck.next = nextSlot == 0 ? now + FolderCheck.interval : now
            guard isServing else { return }
            if !missing.snapshots.isEmpty || !missing.folders.isEmpty { noteInput() }
            for (state, path) in missing.folders { engine.folderDeleted(path, of: state, now: now) }
            for state in missing.snapshots { engine.snapshotDeleted(of: state) }
            // Ignore segments that the log has freed meanwhile, and markers that were never seen.
            let segment = missing.segments.first(where: engine.neededSegments.contains)
            guard
                let path = segment.map(directory.path(of:))
                    ?? missing.marks.first(where: folderCheck.marks.contains)
            else { return folderCheck.marks.formUnion(Set(marks).subtracting(missing.marks)) }
            noteInput()
            engine.fileDeleted(path, now: now)
        }
    }
}
