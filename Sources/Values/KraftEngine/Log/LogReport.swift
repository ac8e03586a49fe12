import KraftRouting
import RaftCore

/// What a node's write-ahead log contains and whether it is sound, as a node that starts on it
/// would see it. Tools get a report with `read`, which changes nothing on disk.
///
/// The log consists of segment files. They hold batches of records from all groups of the node.
package struct LogReport: Sendable {
    /// In ascending order of number.
    package var segments: [Segment] = []
    /// Freed segments whose files still exist.
    package var leftovers: [UInt64] = []
    /// The groups after the last readable record, in the order of their creation.
    package var groups: [Group] = []
    /// The log's owner, according to the first readable segment header.
    package var owner: Owner?
    /// Positions where acknowledged records may be lost. A node that starts on this log needs help
    /// from other nodes. Empty if the log is sound.
    package var damages: [Damage] = []
    /// What follows the last complete batch: an interrupted write, or one that is in progress right
    /// now. It was never acknowledged. The node drops it when it starts.
    package var tornTail: Place?
    /// Where the next batch goes.
    package var end: Place
    /// The sequence of the last complete batch; 0 for an empty log.
    package var lastSequence: UInt64 = 0
    /// How often a node has started on this folder, and the folder's random identifier.
    package var bootCount: UInt64 = 0
    package var store: UInt64 = 0

    package var isSound: Bool { damages.isEmpty }

    /// The node and the cluster that a log belongs to.
    package struct Owner: Sendable, Hashable {
        package var node: NodeID
        package var clusterID: String
    }

    /// A byte offset in a segment file.
    package struct Place: Sendable, Hashable {
        package var segment: UInt64
        package var offset: Int
    }

    /// Something that the log should hold but doesn't.
    package struct Damage: Sendable, Hashable {
        /// Where the damage begins, if known.
        package var place: Place?
        /// Human-readable; names segment and offset.
        package var reason: String

        package init(place: Place?, reason: String) { (self.place, self.reason) = (place, reason) }
    }

    /// One file of the log.
    package struct Segment: Sendable {
        package var number: UInt64
        /// The size of the file.
        package var byteCount: Int
        /// Nil if the segment's header is damaged.
        package var owner: Owner?
        package var recordCount = 0
        /// Where its last complete batch ends; 4096 if there is none.
        package var end = LogFormat.blockSize
        /// What each group has in the segment, ascending by id. Group 0 is the node itself.
        package var shares: [Share] = []
    }

    /// The records of one group in one segment.
    package struct Share: Sendable {
        package var group: GroupID
        package var recordCount = 0
        package var entryCount = 0
        /// The size of the records, including headers.
        package var byteCount = 0
    }

    /// One group's replica, as the log describes it.
    package struct Group: Sendable {
        /// The group's id.
        package var id: GroupID
        /// The group's name.
        package var name: GroupName
        package var incarnation: UInt64
        package var replica: ReplicaID
        package var isWitness: Bool
        /// The group may have lost something, so it needs a new copy from other nodes.
        package var isDamaged: Bool
        /// The range of entries in the log. There are none if `last` is before `first`.
        package var first: LogIndex
        /// The index of the group's last entry in the log.
        package var last: LogIndex
        package var firstTerm: Term
        package var lastTerm: Term
        /// The size of its entries' records, without overwritten ones.
        package var byteCount: Int
        /// Where the group's first entry is. Its entries need nothing before that.
        package var oldestEntry: Place?
        /// The replica's current term, as the log records it.
        package var term: Term
        /// `.none` if it hasn't voted in `term`.
        package var vote: NodeID
        /// According to the last configuration in its log, committed or not.
        package var members: [GroupStatus.Member]
        package var isJoint: Bool
        /// The snapshot that the log refers to; nil if there is none.
        package var snapshot: SnapshotReference?
        /// Like `members`, with everything needed to determine a majority.
        var membership: Membership
    }

    init(firstSegment: UInt64) {
        end = Place(segment: firstSegment, offset: LogFormat.blockSize)
    }
}

extension LogReport {
    /// Reads the whole log, with one segment in memory at a time.
    ///
    /// - Parameter directory: The log's files. They are only listed and loaded.
    /// - Throws: The directory's errors, and `storage` for a log of a newer format. Other problems
    ///   of the log are in the report.
    package static func read(_ directory: inout some LogDirectory) throws(KraftError) -> LogReport {
        let numbers = try directory.segmentNumbers()
        let first = LogRecovery(firstSegment: numbers.first ?? 1)
        var reading = try LogReading.read(numbers, first, &directory)
        if let restarted = reading.restarted {
            reading = try LogReading.read(numbers, restarted, &directory)
        }
        return reading.finish(snapshots: try directory.snapshotNames())
    }
}

/// Builds a report by running `LogRecovery` over the segments.
private struct LogReading {
    private var recovery: LogRecovery
    private var report: LogReport
    /// The first segment with something after its last batch, and where that is.
    private var rest: LogReport.Place?

    static func read(
        _ numbers: [UInt64], _ beginning: LogRecovery, _ directory: inout some LogDirectory
    ) throws(KraftError) -> LogReading {
        var reading = LogReading(beginning)
        let first = beginning.log.firstSegment
        reading.report.leftovers = numbers.filter { $0 < first }
        for number in numbers where number >= first {
            let (block, _) = try LogMigration.load(number, from: &directory)
            reading.addSegment(number, block.bytes)
        }
        return reading
    }

    private init(_ beginning: LogRecovery) {
        recovery = beginning
        report = LogReport(firstSegment: beginning.log.firstSegment)
    }

    var restarted: LogRecovery? { recovery.restarted }

    private mutating func addSegment(_ number: UInt64, _ bytes: UnsafeRawBufferPointer) {
        var segment = LogReport.Segment(number: number, byteCount: bytes.count)
        let header = SegmentHeader.decode(bytes)
        segment.owner = header.map { .init(node: $0.node, clusterID: $0.clusterID) }
        if report.owner == nil { report.owner = segment.owner }
        if let owner = segment.owner, let first = report.owner, owner != first {
            report.damages.append(
                .init(
                    place: .init(segment: number, offset: 0),
                    reason: "segment \(number) belongs to node \(owner.node) of cluster "
                        + "'\(owner.clusterID)', others to node \(first.node) of "
                        + "'\(first.clusterID)'"))
        }
        var shares = Shares()
        recovery.read(bytes, number) { header, _ in shares.count(header) }
        segment.recordCount = shares.recordCount
        segment.shares = shares.all.sorted { $0.group.rawValue < $1.group.rawValue }
        if recovery.log.end.segment == number { segment.end = recovery.log.end.offset }
        let tail = UnsafeRawBufferPointer(rebasing: bytes[min(segment.end, bytes.count)...])
        if rest == nil, !SectorSums.areZero(tail) {
            rest = .init(segment: number, offset: segment.end)
        }
        report.segments.append(segment)
    }

    consuming func finish(snapshots: [SnapshotName]) -> LogReport {
        _ = recovery.judgeEnd()
        recovery.settle()
        let log = recovery.log
        report.damages += log.damages.map { damage in
            .init(
                place: .init(segment: damage.segment, offset: damage.offset),
                reason: "segment \(damage.segment), offset \(damage.offset): \(damage.reason)")
        }
        for group in log.groups {
            guard let name = group.snapshot?.name, !snapshots.contains(name) else { continue }
            report.damages.append(
                .init(
                    place: nil,
                    reason: "group \(group.name): its snapshot \(name.fileName) is missing"))
        }
        report.end = .init(segment: log.end.segment, offset: log.end.offset)
        report.lastSequence = max(1, log.nextSequence) - 1
        report.bootCount = log.lists.boot?.bootCount ?? 0
        report.store = log.store
        report.groups = log.groups.map(LogReading.group)
        // A batch may not fit into the rest of a segment. Then the log continues in the next one.
        if log.isTailTorn, let rest, rest.segment >= log.end.segment { report.tornTail = rest }
        return report
    }

    private static func group(_ group: RecoveredGroup) -> LogReport.Group {
        let membership = group.configurations.last?.membership ?? group.base
        let members = membership.members.indices.map {
            GroupStatus.Member(
                node: membership.members[$0].node, kind: membership.kind(of: $0))
        }
        let terms = group.terms
        return LogReport.Group(
            id: group.id, name: group.name, incarnation: group.incarnation,
            replica: group.replica, isWitness: group.isWitness, isDamaged: group.isDamaged,
            first: terms.firstIndex, last: terms.lastIndex,
            firstTerm: terms.term(at: min(terms.firstIndex, terms.lastIndex)) ?? .zero,
            lastTerm: terms.last.term,
            byteCount: group.index.runs.reduce(0) { $0 + Int($1.payloadCount) },
            oldestEntry: group.index.runs.first.map {
                .init(segment: $0.position.segment, offset: $0.position.offset)
            },
            term: group.hardState.term, vote: group.hardState.vote, members: members,
            isJoint: membership.isJoint, snapshot: group.snapshot, membership: membership)
    }
}

/// Counts what each group has in one segment.
private struct Shares {
    private(set) var all: [LogReport.Share] = []
    private(set) var recordCount = 0
    private var shareIndexes: [GroupID: Int] = [:]  // ordered: looked up only

    mutating func count(_ header: RecordHeader) {
        let index = shareIndexes[header.group] ?? all.count
        if index == all.count {
            shareIndexes[header.group] = index
            all.append(.init(group: header.group))
        }
        all[index].recordCount += 1
        recordCount += 1
        all[index].byteCount += LogFormat.recordSize(payload: header.payloadCount)
        if header.kind == .entries || header.kind == .rewritten {
            all[index].entryCount += header.count
        }
    }
}
