import KraftMultiRaft

/// What was in the logs of this node's groups when it started.
///
/// Until the node has applied all of that, it knows neither its newest data nor which keys its groups
/// own, so it isn't ready.
struct StartingLogs: Equatable {
    /// The last index of each group that isn't known to be applied yet.
    private var ends: [GroupName: LogIndex] = [:]
    private let openingEnd = ContinuousClock.now + StartingLogs.openingTime

    static let openingTime = Duration.seconds(15)

    init(_ groups: [GroupStatus] = []) {
        for group in groups { ends[group.name] = group.lastIndex }
    }

    /// Why the node isn't ready; nil if everything is applied.
    ///
    /// Groups that apply nothing here, such as damaged ones, aren't waited for: other nodes serve them.
    /// Nor are those that the program hasn't opened after `openingTime`: it may never do so.
    mutating func obstacle(_ groups: [GroupStatus], now: ContinuousClock.Instant = .now) -> String?
    {
        guard !ends.isEmpty else { return nil }
        let here = Dictionary(groups.map { ($0.name, $0) }) { first, _ in first }
        ends = ends.filter { name, end in
            guard let group = here[name], group.role != .witness,
                group.state == .running || group.state == .recovering && now < openingEnd
            else { return false }
            // Entries that were never committed may have been replaced by fewer others.
            return group.appliedIndex < min(end, group.lastIndex)
        }
        guard let (name, end) = ends.min(by: { $0.key < $1.key }) else { return nil }
        return "this node is still applying its log: group \(name) is at entry "
            + "\(here[name]?.appliedIndex ?? .zero) of \(end)"
    }
}

extension StartingLogs {
    static func == (a: StartingLogs, b: StartingLogs) -> Bool { a.ends == b.ends }
}
