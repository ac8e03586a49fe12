/// What it costs that a group keeps account of its keys.
struct RoutedReport: Presentable {
    var settings: RoutedSettings
    /// In the order in which they were measured; the two with the same place are from the same run.
    var plain: [RoutedRun.Result] = []
    var routed: [RoutedRun.Result] = []
    var check = ResultCheck()
    var percentUsedByOthers = 0.0
    var machine: Machine

    var isSound: Bool { check.problems.isEmpty }

    /// Writes to groups of a keyspace as a share of those to plain ones, in each run.
    var shares: [Double] {
        zip(plain, routed).map { $1.writesPerSecond / max(1, $0.writesPerSecond) }
    }

    func table() -> String { "\(Report.columns(head, lines))\n\n\(Report.table(rest))" }

    func page() -> Page {
        Page(title: "kraft-bench: routed", [.table(head: head, rows: lines), .pairs(rest)])
    }

    static var figures: [Figure<RoutedRun.Result>] {
        [
            .init("writes/s", \.writesPerSecond, Report.count),
            .init("CPU per write", \.cpuMicrosecondsPerWrite, Report.microseconds),
            .init("p50", \.latencyMicroseconds.p50, Report.time),
            .init("p99", \.latencyMicroseconds.p99, Report.time),
        ]
    }

    private var head: [String] { ["groups"] + RoutedReport.figures.map(\.name) }

    private var lines: [[String]] {
        [("plain", plain), ("of a keyspace", routed)].map { name, runs in
            [name] + RoutedReport.figures.map { $0.text(runs) }
        }
    }

    private var rest: [(String, String)] {
        let share = Spread(shares)?.text { "\(Report.decimal($0 * 100, digits: 1)) %" } ?? ""
        return [
            ("writes/s, keyspace by plain", share),
            (
                "settings",
                "\(settings.groups) groups of each kind × \(settings.inFlight) in flight, "
                    + "\(settings.payloadSizeBytes) B, \(Report.decimal(settings.seconds, digits: 1)) s"
            ),
            ("runs", "\(settings.runs), both kinds in each; medians, with the extremes"),
        ] + Report.machineRows(machine, percentUsedByOthers) + [("check", check.words)]
    }
}
