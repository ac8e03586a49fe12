/// The figures of the README's state machine under each load.
struct ReadmeReport: Presentable {
    struct Row: Codable, Sendable {
        var load: String
        var runs: [RoutedRun.Result] = []
    }

    var rows: [Row]
    var accountCount: Int
    var check = ResultCheck()
    var percentUsedByOthers: Double = 0
    var machine: Machine

    var isSound: Bool { check.problems.isEmpty }

    func table() -> String { "\(Report.columns(head, lines))\n\n\(Report.table(rest))" }

    func page() -> Page {
        Page(title: "kraft-bench: readme", [.table(head: head, rows: lines), .pairs(rest)])
    }

    private var figures: [Figure<RoutedRun.Result>] {
        let allocations = Figure<RoutedRun.Result>(
            "allocations, all nodes", { $0.allocationsPerWrite ?? 0 },
            { Report.decimal($0, digits: 1) })
        let hasAllocations: Bool = rows.first?.runs.first?.allocationsPerWrite != nil
        return [
            .init("per second", \.writesPerSecond, Report.count),
            .init("CPU, all nodes", \.cpuMicrosecondsPerWrite, Report.microseconds),
            .init("p50", \.latencyMicroseconds.p50, Report.time),
            .init("p99", \.latencyMicroseconds.p99, Report.time),
        ] + (hasAllocations ? [allocations] : [])
    }

    private var head: [String] { ["load"] + figures.map(\.name) }

    private var lines: [[String]] {
        rows.map { row in [row.load] + figures.map { $0.text(row.runs) } }
    }

    private var rest: [(String, String)] {
        [("accounts", "\(Report.count(Double(accountCount))) in three groups")]
            + Report.machineRows(machine, percentUsedByOthers) + [("check", check.words)]
    }
}
