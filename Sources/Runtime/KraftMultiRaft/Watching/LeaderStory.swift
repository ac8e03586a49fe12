import Logging

/// Collects changes of leader, so that many changes at once become a few log lines.
///
/// When a node fails, thousands of groups may elect leaders. The driver adds each change here, and
/// takes the lines about once a second. A few changes get a line each. More changes get one line
/// for each pair of new leader and cause.
struct LeaderStory {
    struct Line: Equatable {
        var message: String
        var metadata: Logger.Metadata
    }

    /// Up to this many changes get a line each.
    private static let singleLimit = 8

    private struct Kind: Hashable {
        var leader: NodeID
        var cause: String
    }

    private var singles: [Line] = []
    private var wins: (count: Int, cause: String)?
    private var kinds: [Kind: (count: Int, example: GroupName)] = [:]

    mutating func add(_ group: GroupName, term: Term, leader: NodeID, former: NodeID, cause: String)
    {
        kinds[Kind(leader: leader, cause: cause), default: (0, group)].count += 1
        guard singles.count <= LeaderStory.singleLimit else { return }
        var metadata: Logger.Metadata = [
            "group": "\(group)", "term": "\(term)", "leader": "\(leader)", "cause": "\(cause)",
        ]
        if !former.isNone { metadata["former"] = "\(former)" }
        singles.append(Line(message: "leader changed", metadata: metadata))
    }

    /// This node has become the leader of a group.
    mutating func countWin(because cause: String) {
        wins = ((wins?.count ?? 0) + 1, wins?.cause ?? cause)
    }

    /// A sentence about the elections that this node has won. Other nodes report their own.
    var summary: String? {
        wins.map {
            $0.count == 1
                ? "it leads 1 more group, because \($0.cause)"
                : "it leads \($0.count) more groups, the first because \($0.cause)"
        }
    }

    /// Returns the lines to log, and starts afresh. Summary lines are sorted by count, largest
    /// first.
    mutating func take() -> [Line] {
        defer { self = LeaderStory() }
        guard singles.count > LeaderStory.singleLimit else { return singles }
        return kinds.sorted {
            ($1.value.count, $0.value.example) < ($0.value.count, $1.value.example)
        }.map { kind, seen in
            Line(
                message: "leaders changed",
                metadata: [
                    "count": "\(seen.count)", "example": "\(seen.example)",
                    "leader": "\(kind.leader)",
                    "cause": "\(kind.cause)",
                ])
        }
    }
}
