import KraftControl
import KraftDirectory
import KraftTestKit

/// The number of elements in each table of a cluster, on the node that has most.
struct TableSizes {
    /// These have limits of their own, which a run is too short to reach, or last only for a round.
    private static let bounded: [String] = ["planTable", "bytesToMove", "leaderLog", "round"]
    /// A table may differ by this much, and by half its size, without having grown.
    private static let slack: Int = 6

    private var counts: [String: Int] = [:]

    init(of processes: [SimulatedProcess]) {
        for process in processes {
            var own: [String: Int] = process.tableSizes
            own["keyspaces"] = process.keyspaces.hosts.count
            TableSizes.count(process.agent.nodeAgent, at: "agent", into: &own)
            counts.merge(own, uniquingKeysWith: max)
        }
    }

    /// Finds every collection inside a value, so that a table that is added later is measured too.
    private static func count(_ value: Any, at path: String, into counts: inout [String: Int]) {
        guard !(value is [UInt8]) else { return }
        let mirror = Mirror(reflecting: value)
        switch mirror.displayStyle {
        case .collection, .dictionary, .set:
            counts[path, default: 0] += mirror.children.count
            for child in mirror.children { count(child.value, at: path + "[]", into: &counts) }
        case .struct, .tuple, .optional:
            for child in mirror.children where !bounded.contains(child.label ?? "") {
                count(child.value, at: "\(path).\(child.label ?? "")", into: &counts)
            }
        default: break
        }
    }

    /// The tables that have grown since an earlier measurement.
    func growth(since early: TableSizes) -> [String] {
        counts.sorted { $0.key < $1.key }.compactMap { path, count in
            let before: Int = early.counts[path] ?? 0
            return count > before + before / 2 + TableSizes.slack
                ? "\(path) from \(before) to \(count)" : nil
        }
    }
}
