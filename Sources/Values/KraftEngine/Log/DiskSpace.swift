import RaftCore

/// The free space on the file system of a node's data folder, and how much of it is in reserve.
///
/// The log can only be freed after snapshots have replaced it, and snapshots need space too. The
/// reserve is the space for those snapshots. The driver measures the file system and passes the
/// result to `Engine.setDiskSpace`, which calls `judge` to compute the reserve and the flags. See
/// docs/decisions/0028-full-disks.md.
package struct DiskSpace: Hashable, Sendable {
    /// The inodes in reserve: for the next segments, snapshots and the folder's marker files.
    private static let reserveFiles: Int = 16
    /// A disk is low a tenth of its size before the reserve, but no earlier than this.
    private static let warningLimitBytes: Int = 4 << 30

    package let freeBytes: Int
    package let sizeBytes: Int
    /// Nil if the file system has no fixed number of inodes.
    package let freeFiles: Int?

    package private(set) var reserveBytes: Int = 0
    /// Only the reserve is left, so commands that add data are refused.
    package private(set) var isFull: Bool = false
    /// The reserve is near. Health checks warn, and replicas are moved to other nodes.
    package private(set) var isLow: Bool = false
    /// Whether inodes are what is missing, and not bytes.
    package private(set) var lacksFiles: Bool = false
    /// The log is kept as short as possible.
    private(set) var shortensLog: Bool = false

    package init(freeBytes: Int, sizeBytes: Int, freeFiles: Int? = nil) {
        (self.freeBytes, self.sizeBytes, self.freeFiles) = (freeBytes, sizeBytes, freeFiles)
    }

    /// How much more the disk can take before it is low; negative if it is.
    package var spareBytes: Int {
        guard !lacksFiles else { return -1 }
        return freeBytes - reserveBytes - min(sizeBytes / 10, DiskSpace.warningLimitBytes)
    }

    /// What is left, as a clause for messages.
    package var summary: String {
        guard lacksFiles, let freeFiles else {
            return "\(freeBytes >> 20) MiB are free, and \(reserveBytes >> 20) MiB are the reserve"
        }
        return "\(freeFiles) inodes are free, and \(DiskSpace.reserveFiles) are the reserve"
    }

    /// The sizes of the states of all groups on a node.
    struct States {
        var totalBytes: Int = 0
        var largestBytes: Int = 0
        /// How much more the snapshots take once they replace the whole log.
        var growthBytes: Int = 0
        /// The snapshots that are being written, and those that they have replaced.
        var replacedBytes: Int = 0
    }

    /// Computes the reserve, and whether the disk is low or full.
    ///
    /// - Parameter wasFull: A full disk needs a margin to count as not full, so that the verdict
    ///   doesn't flap.
    mutating func judge(_ states: States, segmentBytes: Int, groupCount: Int, wasFull: Bool) {
        // The largest state counts twice, because a snapshot is written before the old one is
        // deleted. The three segments are for deletions, and for writes that arrive before all
        // nodes know that the disk is full. With a small state, the existing segments suffice.
        let need: Int =
            states.growthBytes + 2 * states.largestBytes + min(3 * segmentBytes, states.totalBytes)
        let available: Int = freeBytes + (wasFull ? 0 : states.replacedBytes)
        // Otherwise a disk with one large state would be full when two thirds of it are free.
        reserveBytes = min(need, sizeBytes / 2)
        let margin: Int = wasFull ? min(segmentBytes, reserveBytes / 8) : 0
        let files: Int = freeFiles ?? .max
        // Each group's first snapshot takes an inode.
        lacksFiles = files < 4 * DiskSpace.reserveFiles + groupCount
        shortensLog = lacksFiles || available < need + max(need / 2, 4 * segmentBytes)
        isFull = available < reserveBytes + margin || files < DiskSpace.reserveFiles
        isLow = isFull || spareBytes < 0
    }
}

/// What a node tells its peers about its disk, whenever that changes.
struct DiskReport: Equatable {
    /// About how long a log write takes. Rounded down to `stepMilliseconds`, so a quick disk causes
    /// no updates.
    var writeMilliseconds: UInt16 = 0
    /// See `DiskSpace.isFull`.
    var isFull: Bool = false

    static let stepMilliseconds: UInt64 = 25

    var writeTime: Nanoseconds { .milliseconds(UInt64(writeMilliseconds)) }
}
