import RaftCore

/// What the file system of a data folder has left, and how much of that the node keeps in reserve.
///
/// See docs/decisions/0028-full-disks.md.
package struct DiskSpace: Hashable, Sendable {
    /// Inodes for the next segments, for snapshots that replace others, and for the marks of the folder.
    private static let reserveFiles: Int = 16
    /// On a large disk, a tenth would be too early for a warning.
    private static let warningLimitBytes: Int = 4 << 30

    package let freeBytes: Int
    package let sizeBytes: Int
    /// Nil if the file system has no fixed number of inodes.
    package let freeFiles: Int?

    package private(set) var reserveBytes: Int = 0
    /// Only the reserve is left, so commands that add data are refused.
    package private(set) var isFull: Bool = false
    /// The reserve is near, so health warns and placement moves replicas away.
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

    /// The sizes of a node's states.
    struct States {
        var totalBytes: Int = 0
        var largestBytes: Int = 0
        /// How much more the snapshots take once they replace the whole log.
        var growthBytes: Int = 0
        /// The snapshots that are being written, and those that they have replaced.
        var replacedBytes: Int = 0
    }

    /// - Parameter wasFull: Then it takes some more space to end that, so that it doesn't flap.
    mutating func judge(_ states: States, segmentBytes: Int, groupCount: Int, wasFull: Bool) {
        // The last part is for what is written until all nodes know, and for deletions. With a small state, the log
        // gets by with the segments that it has.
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
