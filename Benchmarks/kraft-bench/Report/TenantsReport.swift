/// What `kraft-bench tenants` has measured. A run with a missing write ends without a report.
struct TenantsReport: Presentable {
    struct Phase: Codable, Sendable {
        var name: String
        var seconds: Double
        /// Of all nodes.
        var cpuSeconds: Double
        /// Of a node, at the phase's end.
        var residentBytes: Double
    }

    private static let head: [String] = ["", "time", "CPU of all nodes", "memory of a node"]

    var phases: [Phase] = []
    var machine: Machine

    var isSound: Bool { !phases.isEmpty }

    func table() -> String {
        "\(Report.columns(TenantsReport.head, lines))\n\n\(Report.table(Report.machineRows(machine)))"
    }

    func page() -> Page {
        Page(title: "kraft-bench: tenants", [.table(head: TenantsReport.head, rows: lines)])
    }

    private var lines: [[String]] {
        phases.map {
            [
                $0.name, Report.time($0.seconds * 1e6), Report.time($0.cpuSeconds * 1e6),
                Report.bytes($0.residentBytes),
            ]
        }
    }
}
