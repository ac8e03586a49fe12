/// Figures that are measured in two cases in each run, and their ratios.
struct RatioReport: Presentable {
    enum Unit: Codable, Sendable { case microseconds, bytes, count }

    struct Row: Codable, Sendable {
        var name: String
        var unit: Unit
        /// What the ratio should be, in words. Empty if it is only for information.
        var target = ""
        /// One value for each run.
        var first: [Double] = []
        var second: [Double] = []

        mutating func add(_ first: Double, _ second: Double) {
            self.first.append(first)
            self.second.append(second)
        }
    }

    var title: String
    /// The names of the two cases.
    var cases: [String]
    var rows: [Row]
    /// Compares the medians instead of each run's values, for runs that don't come in pairs.
    var comparesMedians = false
    var check = ResultCheck()
    var percentUsedByOthers = 0.0
    var machine: Machine

    var isSound: Bool { check.problems.isEmpty }

    mutating func note(_ meter: Meter) {
        percentUsedByOthers = max(percentUsedByOthers, meter.percentUsedByOthers)
    }

    func table() -> String { "\(Report.columns(head, lines))\n\n\(Report.table(rest))" }

    func page() -> Page {
        Page(title: "kraft-bench: \(title)", [.table(head: head, rows: lines), .pairs(rest)])
    }

    private var head: [String] { [""] + cases + ["ratio", "target"] }

    private var lines: [[String]] {
        rows.map { row in
            let format: (Double) -> String =
                switch row.unit {
                case .microseconds: Report.time
                case .bytes: Report.bytes
                case .count: Report.count
                }
            let (first, second) = (Spread(row.first), Spread(row.second))
            let ratios =
                comparesMedians
                ? [Report.ratio(second?.median ?? 0, by: first?.median ?? 0)]
                : zip(row.first, row.second).map { Report.ratio($1, by: $0) }
            return [
                row.name, first?.text(format) ?? "", second?.text(format) ?? "",
                Spread(ratios)?.text { Report.decimal($0) } ?? "", row.target,
            ]
        }
    }

    private var rest: [(String, String)] {
        [("runs", "\(rows[0].first.count) of each; medians, with the extremes")]
            + Report.machineRows(machine, percentUsedByOthers) + [("check", check.words)]
    }
}
