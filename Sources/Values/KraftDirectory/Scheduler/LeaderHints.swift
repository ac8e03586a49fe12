import KraftMachines
import KraftRouting
import RaftCore

/// The leaders of some groups, which the directory's leader learns from the nodes' reports. It
/// sends a batch of hints in its answer to each report, so that nodes can route requests. A hint
/// may be stale when it arrives.
public struct LeaderHints: Hashable, Sendable {
    public struct Hint: Hashable, Sendable {
        public var group: GroupName
        public var leader: NodeID
    }

    public private(set) var hints: [Hint] = []

    init() {}

    /// About how many unchanged hints each batch repeats, so that every node eventually learns all
    /// leaders.
    private static let repeated = 1_000

    /// Selects the groups whose leader has changed recently, and a rotating share of the other
    /// groups.
    ///
    /// - `round`: rises with each batch, and selects the share.
    /// - `hasChangedLeader`: whether the group's leader has changed recently.
    init(_ reports: Reports, round: Int, hasChangedLeader: (GroupName) -> Bool) {
        let cycleLength = max(1, reports.groupCount / LeaderHints.repeated)
        for (index, group) in reports.groups.enumerated() where !group.leader.isNone {
            guard index % cycleLength == round % cycleLength || hasChangedLeader(group.name) else {
                continue
            }
            hints.append(Hint(group: group.name, leader: group.leader))
        }
    }
}

extension LeaderHints: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(list: hints) { writer, hint in
            writer.write(hint.group)
            writer.write(hint.leader)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        hints = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in
            Hint(group: try reader.readName(), leader: try reader.readNode())
        }
    }
}
