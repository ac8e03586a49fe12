import KraftLoop

/// The state of the driver's measurements of free disk space.
///
/// The driver measures about once a second while it is active, and after it has written a log
/// segment or a snapshot. The engine uses the result to leave room for snapshots when the log
/// grows. Measurements run on the thread pool, because a file system may hang.
struct DiskWatch {
    /// About what a snapshot adds to each key: lengths, a version, an expiry.
    fileprivate static let keyOverheadBytes: Int = 24

    fileprivate var isUnderWay: Bool = false
    /// A measurement was requested while another was under way, so one more must follow.
    fileprivate var isStale: Bool = false
    fileprivate var wasLow: Bool = false
    /// By slot: the last estimate of a state's size, and what the state was then. Most of many groups are idle.
    fileprivate var estimates: [(group: GroupID, index: LogIndex, bytes: Int?)?] = []
}

extension NodeDriver {
    /// Starts a measurement. Its result goes to the engine, with an estimate of the size of each
    /// group's next snapshot.
    func measureDisk() {
        guard isServing, !diskWatch.isUnderWay else {
            diskWatch.isStale = true
            return
        }
        (diskWatch.isUnderWay, diskWatch.isStale) = (true, false)
        loop.work { [folder = files.directory.folder] () -> DiskSpace? in
            guard let free = folder.freeSizeBytes, let size = folder.fileSystemSizeBytes else {
                return nil
            }
            return DiskSpace(freeBytes: free, sizeBytes: size, freeFiles: folder.freeFileCount)
        } then: { [self] space in
            diskWatch.isUnderWay = false
            guard isServing, let space else { return }
            noteInput()
            updateEstimates()
            engine.setDiskSpace(space, now: now) { [estimates = diskWatch.estimates] slot in
                slot.rawValue < estimates.count ? estimates[slot.rawValue]?.bytes : nil
            }
            reportDiskSpace()
            if diskWatch.isStale { measureDisk() }
        }
    }

    private func updateEstimates() {
        diskWatch.estimates += repeatElement(
            nil, count: max(0, groups.count - diskWatch.estimates.count))
        for slot in groups.indices {
            guard let group = groups[slot], group.box.readiness == .ready else {
                diskWatch.estimates[slot] = nil
                continue
            }
            let index: LogIndex = engine.appliedIndex(of: GroupSlot(rawValue: slot))
            // A worker measures its machine later.
            if let known = diskWatch.estimates[slot], known.group == group.id, known.index == index,
                group.box.anyWorker == nil
            {
                continue
            }
            diskWatch.estimates[slot] = (
                group.id, index,
                group.box.size.map { $0.byteCount + DiskWatch.keyOverheadBytes * $0.keyCount }
            )
        }
    }

    /// Warns once until the disk has clearly recovered.
    private func reportDiskSpace() {
        guard let space = engine.diskSpace else { return }
        if space.isLow, !diskWatch.wasLow {
            remember(.node, "its disk is nearly full: \(space.summary)")
            logger.warning("the disk is nearly full", metadata: ["left": "\(space.summary)"])
        }
        diskWatch.wasLow = space.isLow || diskWatch.wasLow && space.spareBytes < space.reserveBytes
    }
}
