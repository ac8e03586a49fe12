import KraftDirectory

/// What `kraft-bench placement` prints.
struct PlacementReport: Codable, Sendable {
    var nodes: Int
    var groups: Int
    var datacenters: Int
    var phases: [Phase]
    var table: Table

    struct Phase: Codable, Sendable {
        var name: String
        var rounds: Int
        var actions: Int
        var medianRoundMicroseconds: Double
        var longestRoundMicroseconds: Double
        var before: State
        var after: State
    }

    /// How much more than the mean the busiest node bears, and what is missing.
    struct State: Codable, Sendable {
        var replicaImbalance: Double
        var leaderImbalance: Double
        var missingReplicas: Int

        init(_ balance: Balance) {
            replicaImbalance = balance.replicas
            leaderImbalance = balance.leaders
            missingReplicas = balance.missingReplicas
        }
    }

    /// The directory's table, and what each node and the directory's leader tell each other.
    struct Table: Codable, Sendable {
        var wholeBytes: Int
        /// What each node fetches when a group was split.
        var splitBytes: Int
        /// A report with all of a node's groups.
        var reportBytes: Int
        var publishMicroseconds: Double
        var changesMicroseconds: Double
    }
}

extension PlacementReport {
    var text: String {
        let head = [
            "", "rounds", "actions", "a round", "longest", "replicas", "leaders", "missing",
        ]
        func change(_ before: Double, _ after: Double) -> String {
            "\(percent(before)) → \(percent(after))"
        }
        let lines = phases.map { phase in
            [
                phase.name, Report.count(Double(phase.rounds)), Report.count(Double(phase.actions)),
                Report.time(phase.medianRoundMicroseconds),
                Report.time(phase.longestRoundMicroseconds),
                change(phase.before.replicaImbalance, phase.after.replicaImbalance),
                change(phase.before.leaderImbalance, phase.after.leaderImbalance),
                "\(phase.before.missingReplicas) → \(phase.after.missingReplicas)",
            ]
        }
        let rows = [
            ("nodes, groups, datacenters", "\(nodes), \(groups), \(datacenters)"),
            ("the directory's table", Report.bytes(Double(table.wholeBytes))),
            ("changes after a split, to each node", Report.bytes(Double(table.splitBytes))),
            ("a node's whole report", Report.bytes(Double(table.reportBytes))),
            ("to publish a split", Report.time(table.publishMicroseconds)),
            ("to find the changes", Report.time(table.changesMicroseconds)),
        ]
        return Report.columns(head, lines)
            + "\n\na round, longest: CPU time\n"
            + "replicas, leaders: how much more than the mean the busiest node bears\n\n"
            + Report.table(rows)
    }

    private func percent(_ share: Double) -> String {
        "\(Report.decimal(share * 100, digits: 0)) %"
    }
}
