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
    /// The log is kept as short as possible, which makes the reserve smaller, too.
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

    /// - Parameter snapshotBytes: The space that snapshots need before the whole log can be freed.
    /// - Parameter recyclableBytes: Freed segments whose files the log will reuse.
    /// - Parameter wasFull: Then it takes another segment of space to end that, so that it doesn't flap.
    mutating func judge(
        snapshotBytes: Int, segmentBytes: Int, recyclableBytes: Int, groupCount: Int, wasFull: Bool
    ) {
        let need: Int = snapshotBytes + 3 * segmentBytes - recyclableBytes
        // A disk of a few segments would be full from the start.
        reserveBytes = min(need, sizeBytes / 3)
        let margin: Int = wasFull ? min(segmentBytes, sizeBytes / 32) : 0
        let files: Int = freeFiles ?? .max
        // Each group's first snapshot takes an inode.
        lacksFiles = files < 4 * DiskSpace.reserveFiles + groupCount
        shortensLog = lacksFiles || freeBytes < need + max(need / 2, 4 * segmentBytes)
        isFull = freeBytes < reserveBytes + margin || files < DiskSpace.reserveFiles
        isLow = isFull || spareBytes < 0
    }
}

/// What a node tells its peers about its disk, whenever that changes.
struct DiskReport: Equatable {
    /// About how long a log write takes. Rounded down to `stepMilliseconds`, so a quick disk has no news.
    var writeMilliseconds: UInt16 = 0
    /// See `DiskSpace.isFull`.
    var isFull: Bool = false

    static let stepMilliseconds: UInt64 = 25

    var writeTime: Nanoseconds { .milliseconds(UInt64(writeMilliseconds)) }
}
