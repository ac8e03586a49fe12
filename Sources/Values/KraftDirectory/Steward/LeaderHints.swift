import KraftMachines
import KraftRouting
import RaftCore

/// Which nodes lead which groups, so that requests find them. It may be outdated when it arrives.
public struct LeaderHints: Hashable, Sendable {
    public struct Hint: Hashable, Sendable {
        public var group: GroupName
        public var leader: NodeID
    }

    public private(set) var hints: [Hint] = []

    init() {}

    /// How many are told again each time although they may be known, so that everybody knows all in the end.
    private static let repeated = 1_000

    /// - `turn`: counts up, so that all groups are repeated in turn.
    /// - `isNews`: whether the group's leader has changed lately.
    init(_ reports: Reports, turn: Int, isNews: (GroupName) -> Bool) {
        let turns = max(1, reports.groupCount / LeaderHints.repeated)
        for (place, group) in reports.groups.enumerated() where !group.leader.isNone {
            guard place % turns == turn % turns || isNews(group.name) else { continue }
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
