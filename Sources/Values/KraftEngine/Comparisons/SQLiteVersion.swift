import RaftCore

/// The version of a node's SQLite library. Versions may get different results from one statement.
package struct SQLiteVersion: Hashable, Sendable, CustomStringConvertible {
    /// As `sqlite3_libversion_number` returns it.
    package let number: UInt32

    package init(number: UInt32) { self.number = number }

    package var description: String {
        "\(number / 1_000_000).\(number / 1_000 % 1_000).\(number % 1_000)"
    }
}

/// The versions of SQLite in a cluster whose nodes don't all have the same.
package struct MixedSQLiteVersions: Sendable, CustomStringConvertible {
    package typealias Report = (node: NodeID, version: SQLiteVersion)

    /// The version of most nodes comes first. Among equally common ones, the oldest does.
    private let sides: [(version: SQLiteVersion, nodes: [NodeID])]

    /// Nil unless the versions differ. A node may be reported several times.
    package init?(_ reports: [Report]) {
        var sides: [(version: SQLiteVersion, nodes: [NodeID])] = []
        for (node, version) in reports.sorted(by: { $0.node < $1.node }) {
            if let index = sides.firstIndex(where: { $0.version == version }) {
                if sides[index].nodes.last != node { sides[index].nodes.append(node) }
            } else {
                sides.append((version, [node]))
            }
        }
        guard sides.count > 1 else { return nil }
        self.sides = sides.sorted {
            ($1.nodes.count, $0.version.number) < ($0.nodes.count, $1.version.number)
        }
    }

    /// Whether the node has another version than the most common one.
    package func isInMinority(_ node: NodeID) -> Bool {
        sides.dropFirst().contains { $0.nodes.contains(node) }
    }

    package var description: String {
        sides.map { version, nodes in
            let list: String = nodes.map { "\($0)" }.joined(separator: ", ")
            return "\(version) on \(nodes.count == 1 ? "node" : "nodes") \(list)"
        }.joined(separator: " and ")
    }
}
