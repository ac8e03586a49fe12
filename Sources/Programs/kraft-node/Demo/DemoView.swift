/// The status of `kraft-node demo` at one moment: its nodes, their leaders and the write rate.
/// `Demo` updates it, and `DemoScreen` shows it as a block on a terminal or as one line in a log.
struct DemoView: Sendable {
    struct Node: Sendable {
        enum State: Sendable, Equatable {
            case starting
            case up
            case killed
            /// Running again, with this share of the missed entries applied.
            case catchingUp(percent: Int)
            /// No longer in the cluster.
            case left
        }

        var id: Int
        var state = State.starting
        var leads: [String] = []

        var isRunning: Bool { state != .killed && state != .left }
    }

    var nodes: [Node]
    var groupCount: Int
    var phase = "starting"
    var elapsed = Duration.zero
    var acknowledged = 0
    var refused = 0
    /// The number of writes whose outcome is unknown.
    var open = 0
    /// Acknowledged writes per second, the latest second last.
    var rates: [Int] = []
    var outage: OutageMeter?

    /// The most entries in `rates`.
    static let rateLimit = 60

    mutating func add(rate: Int) {
        rates.append(rate)
        if rates.count > DemoView.rateLimit { rates.removeFirst() }
    }

    // MARK: Block for a terminal

    func lines() -> [StyledLine] {
        var lines = [
            StyledLine("  \(phase)", .bold).adding("  \(seconds)", .dim), StyledLine(""),
        ]
        for node in nodes { lines.append(DemoView.line(of: node)) }
        lines.append(StyledLine(""))
        lines.append(
            StyledLine("  writes   ").adding(Words.count(acknowledged), .bold)
                .adding(" acknowledged   \(Words.count(rates.last ?? 0))/s  ")
                .adding(sparkline, .dim))
        lines.append(
            StyledLine(
                "           \(Words.count(open)) open, \(Words.count(refused)) refused",
                .dim))
        if let outage { lines += DemoView.lines(of: outage) }
        return lines
    }

    private static func line(of node: Node) -> StyledLine {
        let line = StyledLine("  node \(node.id)   ")
        let names = node.leads.map(shortName).joined(separator: " ")
        let leads = "leads \(node.leads.count)".padded(to: 10)
        return switch node.state {
        case .starting: line.adding("○ starting", .dim)
        case .killed: line.adding("✕ killed", .bad)
        case .left: line.adding("– left", .dim)
        case .up: line.adding("● up       ", .good).adding(leads).adding(names, .dim)
        case .catchingUp(let percent):
            line.adding("◐ \(percent) %".padded(to: 11), .warn).adding(leads).adding(names, .dim)
        }
    }

    /// The groups that lost their leader, several per line.
    private static func lines(of outage: OutageMeter) -> [StyledLine] {
        let cells = outage.sorted.map { group, span in
            (shortName(group).padded(to: 6), span)
        }
        var lines = [StyledLine(""), StyledLine("  without a leader")]
        for start in stride(from: 0, to: cells.count, by: 4) {
            var line = StyledLine("    ")
            for (name, span) in cells[start..<min(start + 4, cells.count)] {
                line.add(name, .dim)
                line.add(
                    (span.map { Words.span($0) } ?? "…").padded(to: 12),
                    span == nil ? .bad : .plain)
            }
            lines.append(line)
        }
        return lines
    }

    /// Shortens `kv-12` to `12`, because all the demo's groups have such names.
    static func shortName(_ group: String) -> String {
        group.hasPrefix("kv-") ? String(group.dropFirst(3)) : group
    }

    private var sparkline: String {
        let bars = Array("▁▂▃▄▅▆▇█")
        guard let highest = rates.max(), highest > 0 else { return "" }
        return String(rates.suffix(30).map { bars[$0 * (bars.count - 1) / highest] })
    }

    private var seconds: String { "\(Words.milliseconds(elapsed) / 1_000) s" }

    // MARK: Line for a log

    /// One plain line with the content of the block.
    var summaryLine: String {
        let leads = nodes.map { node in
            switch node.state {
            case .starting: "node \(node.id) starting"
            case .killed: "node \(node.id) killed"
            case .left: "node \(node.id) left"
            case .up: "node \(node.id) leads \(node.leads.count)"
            case .catchingUp(let percent):
                "node \(node.id) at \(percent) %, leads \(node.leads.count)"
            }
        }
        return "\(seconds.padded(to: 5)) \(Words.count(acknowledged)) writes acknowledged, "
            + "\(Words.count(rates.last ?? 0))/s; \(leads.joined(separator: ", "))"
    }
}

extension String {
    fileprivate func padded(to width: Int) -> String {
        count >= width ? self : self + String(repeating: " ", count: width - count)
    }
}
