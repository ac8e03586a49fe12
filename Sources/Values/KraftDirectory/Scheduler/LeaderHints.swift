import KraftMachines
import KraftRouting
import RaftCore

/// The leaders of some groups, which the directory's leader learns from the nodes' reports. It
/// sends a batch of hints in its answer to each report, so that nodes can route requests. A hint
/// may be stale when it arrives.
package struct LeaderHints: Hashable, Sendable {
    package struct Hint: Hashable, Sendable {
        package var group: GroupName
        package var leader: NodeID
    }

    package private(set) var hints: [Hint] = []

    init(_ hints: [Hint] = []) { self.hints = hints }
}

extension LeaderHints: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(list: hints) { writer, hint in
            writer.write(hint.group)
            writer.write(hint.leader)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        hints = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in
            Hint(group: try reader.readName(), leader: try reader.readNode())
        }
    }
}

/// The last change of each group's leader, in the order of the changes. A node reads on from its cursor.
struct LeaderLog: Sendable {
    private struct Entry: Keyed {
        var key: UInt64
        var hint: LeaderHints.Hint
    }

    private static let readLimit: Int = 8_192

    private var entries = SortedTable<Entry>()
    private var numbers: [GroupName: UInt64] = [:]  // ordered: looked up only
    private var lastNumber: UInt64 = 0

    /// Records a group's leader. With `.none`, forgets the group.
    mutating func record(_ leader: NodeID, of group: GroupName) {
        if let old = numbers.removeValue(forKey: group) { entries.remove(old) }
        guard !leader.isNone else { return }
        lastNumber += 1
        numbers[group] = lastNumber
        entries.put(Entry(key: lastNumber, hint: .init(group: group, leader: leader)))
    }

    /// The next hints after `cursor`, which moves past them.
    func read(after cursor: inout UInt64) -> LeaderHints {
        let found = Array(entries.records(from: cursor + 1).prefix(LeaderLog.readLimit))
        cursor = found.last?.key ?? cursor
        return LeaderHints(found.map(\.hint))
    }
}
