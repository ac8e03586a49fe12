/// Proposals to a keyspace beside those to a group, and transactions with many keys beside few.
struct KeyspacesReport: Presentable {
    struct Row: Codable, Sendable {
        var load: LedgerLoad
        var runs: [RoutedRun.Result] = []
    }

    /// Two pairs. In each, the second is compared with the first.
    var rows: [Row]
    var check = ResultCheck()
    var percentUsedByOthers = 0.0
    var machine: Machine

    var isSound: Bool { check.problems.isEmpty }

    func table() -> String { "\(Report.columns(head, lines))\n\n\(Report.table(rest))" }

    func page() -> Page {
        Page(title: "kraft-bench: keyspaces", [.table(head: head, rows: lines), .pairs(rest)])
    }

    private var head: [String] { ["call", "keys", "tasks", "a second", "CPU", "p50", "p99"] }

    private var lines: [[String]] {
        rows.map { row in
            let type = row.load.group == LedgerLoad.plain ? "Group" : "Keyspace"
            return [
                "\(type).\(row.load.isTransaction ? "transaction" : "propose")",
                Report.count(Double(row.load.keyCount)), "\(row.load.tasks)",
            ] + RoutedReport.figures.map { $0.text(row.runs) }
        }
    }

    /// The rate of one row by that of another in the same run.
    private func share(_ row: Int, by other: Int) -> String {
        let shares = zip(rows[row].runs, rows[other].runs).map {
            Report.ratio($0.writesPerSecond, by: $1.writesPerSecond)
        }
        return Spread(shares)?.text { Report.decimal($0) } ?? ""
    }

    private var rest: [(String, String)] {
        [
            ("Keyspace.propose by Group.propose", share(1, by: 0)),
            ("transactions, many keys by few", share(3, by: 2)),
            ("runs", "\(rows[0].runs.count), all loads in each; medians, with the extremes"),
        ] + Report.machineRows(machine, percentUsedByOthers) + [("check", check.words)]
    }
}
