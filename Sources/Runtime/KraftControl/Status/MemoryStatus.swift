/// How much memory a node uses, and may use. See `KraftConfiguration.maxMemoryBytes`.
public struct MemoryStatus: Hashable, Sendable {
    /// The memory that the node may use.
    public var limitBytes: Int
    /// The resident size of the whole process.
    public var residentBytes = 0
    /// The memory of the state machines, as far as they report it in `stateSize`.
    public var dataBytes = 0
    /// Whether keys are evicted to make room.
    public package(set) var evicts = false

    /// How much data the node accepts: 70 % of the limit less 48 MiB, but at least 40 %. The rest
    /// of the limit is for the program, the log, requests in flight, and data that changes while a
    /// snapshot is written.
    public var dataLimitBytes: Int {
        max(limitBytes / 5 * 2, limitBytes / 10 * 7 - (48 << 20))
    }

    /// Whether commands that add data are refused.
    public var isFull: Bool { level.isFull }

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// The resident size above which the node counts as full, whatever its data. For a small
    /// `limitBytes` it may be above that limit: some resident pages are the program's code, which
    /// the system can drop and read again.
    private var residentLimitBytes: Int { max(limitBytes / 10 * 9, dataLimitBytes + 64 << 20) }

    package var level: MemoryLevel {
        MemoryLevel(
            percent: dataBytes / max(1, dataLimitBytes / 100),
            isCrowded: residentBytes > residentLimitBytes, evicts: evicts)
    }

    /// How much more data the node can take before its memory is tight, in whole MiB. Nil on a node
    /// that evicts keys, because such a node is meant to be full.
    var spareBytes: Int64? {
        let spare = dataLimitBytes / 100 * MemoryLevel.tightPercent - dataBytes
        return evicts ? nil : (Int64(spare) >> 20) << 20
    }
}
