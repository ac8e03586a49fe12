/// What one node knows about the migrations of a keyspace, or of a group outside keyspaces.
package struct MigrationReport: Sendable, Codable, BinaryCodable {
    package struct Group: Sendable, Codable {
        package var name: String
        package var state: MigrationState
        /// Why the last attempt to migrate has failed.
        package var failure: String?
        /// The last step that the group has taken or rehearsed.
        var rehearsedStep: Int
        /// The step that its last rehearsal was meant to reach.
        package var target: Int?
        /// The encoded `KeyPart` that it owned then; nil outside keyspaces.
        var part: [UInt8]?
    }

    /// The steps that the node's program knows.
    var steps: [MigrationStep]
    /// The members of the node's groups.
    var holders: [NodeID]
    /// The groups that the node leads.
    var groups: [Group]
    /// The groups whose replicas on the node have no snapshot after the last of `steps`.
    var unfinished: [String]
}

/// The `MigrationReport`s of all nodes that could be asked.
package struct MigrationSurvey: Sendable {
    var reports: [NodeID: MigrationReport] = [:]
    /// The nodes that are alive, and have neither reported nor said that they have nothing open.
    var silent: [NodeID] = []
    /// The nodes that are in the cluster.
    let members: [NodeID]

    /// The nodes that hold the groups or have them open, and aren't known to run a program with this
    /// step. A node that is away may come back with an older program.
    package func nodes(lacking step: MigrationStep) -> [NodeID] {
        Set(reports.values.flatMap(\.holders) + reports.keys + silent).intersection(members)
            .filter { reports[$0]?.steps.contains(step) != true }.sorted()
    }

    /// A replica of these groups that may still have to apply entries from before this step.
    package func replica(of groups: [GroupName], behind step: MigrationStep)
        -> (node: NodeID, group: String)?
    {
        let names: Set<String> = Set(groups.map(\.string))
        for node in reports.keys.sorted() where reports[node]?.steps.last == step {
            if let group = reports[node]?.unfinished.first(where: names.contains) {
                return (node, group)
            }
        }
        return nil
    }

    /// How many of these steps all nodes know.
    package func knownCount(of steps: [MigrationStep]) -> Int {
        steps.lastIndex { nodes(lacking: $0).isEmpty }.map { $0 + 1 } ?? 0
    }

    /// Whether some group has failed on its way to this step.
    func hasFailure(before step: Int) -> Bool {
        reports.values.flatMap(\.groups).contains {
            $0.failure != nil && $0.rehearsedStep < step
        }
    }

    /// Whether the rows of all keys have taken this step, or passed its rehearsal.
    func hasRehearsed(_ step: Int) -> Bool {
        let all: [MigrationReport.Group] = reports.values.flatMap(\.groups)
        let parts: [KeyPart] = all.filter { $0.rehearsedStep >= step }.compactMap(\.part)
            .compactMap { ByteReader.value(KeyPart.self, of: $0, as: .reply) }
        guard let placement = parts.first?.placement,
            parts.allSatisfy({ $0.placement == placement })
        else { return false }
        return parts.reduce(KeyPart(allOf: placement)) { $0.subtracting($1) }.isEmpty
    }

    /// What the leaders have reported, by group. Of two leaders, the one that is further counts.
    package var groups: [String: MigrationReport.Group] {
        let all: [MigrationReport.Group] = reports.keys.sorted().flatMap {
            reports[$0]?.groups ?? []
        }
        return Dictionary(all.map { ($0.name, $0) }) { $0.state.step >= $1.state.step ? $0 : $1 }
    }
}
