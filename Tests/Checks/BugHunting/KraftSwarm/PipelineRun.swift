import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit

extension SeedReport {
    /// - Parameter ordersAcrossGroups: False stands for `--redis-order key`, which fails the check.
    package static func ofPipelines(
        seed: UInt64, ordersAcrossGroups: Bool = true, log: ((String) -> Void)? = nil
    ) -> SeedReport {
        PipelineRun(seed: seed, ordersAcrossGroups: ordersAcrossGroups, log: log).run()
    }
}

/// Redis clients send pipelines of `APPEND`, `GET`, `MGET` and `MULTI` to keys in several groups.
/// One order of all commands must explain the answers, and keep the order of each connection.
private final class PipelineRun: TransactionStage, @unchecked Sendable {
    private static let keys: [String] = "abcdefgh".map(String.init)
    private static let clientCount: Int = 4
    /// Makes a value too long for a read within a log entry, which postpones commands.
    private static let padding: String = String(repeating: ".", count: 4_200)

    private let ordersAcrossGroups: Bool
    private var history = PipelineHistory()
    private var connectionCount: Int = 0
    private var paddingsLeft: Int

    init(seed: UInt64, ordersAcrossGroups: Bool, log: ((String) -> Void)?) {
        self.ordersAcrossGroups = ordersAcrossGroups
        paddingsLeft = seed % 3 == 0 ? 2 : 0
        var plan = KraftTestKit.Plan.drawn(from: seed)
        // The drawn limits are too small for the padded values.
        plan.options.limits = SimulationOptions().limits
        plan.options.log = SimulationOptions().log
        plan.options.network.portions = .whole
        super.init(
            plan, log: log, borders: Self.keys.map { Array($0.utf8) },
            counting: ["pipelines over several groups", "answered", "without effect", "unknown"]
        ) { try KeyspaceDefinition(adopting: $0, $1) { KeyValueStore() } }
    }

    func run() -> SeedReport {
        run { [self] in
            for _ in 0..<4 {
                split(on: cluster.anyNode)
                await sleep(300...400)
            }
            for _ in 0..<Self.clientCount {
                repeatedly(every: 2...40) { [self] in await connect() }
            }
        } judge: { [self] machines in
            let stores: [KeyValueStore] = machines.compactMap { $0.value(as: KeyValueStore.self) }
            var values: [String: String] = [:]
            for name in Self.keys {
                guard let key = KeyValueStore.Key(name) else { continue }
                values[name] = String(decoding: stores.flatMap { $0.value(of: key) }, as: UTF8.self)
            }
            simulation.report(history.finding(values))
        }
    }

    /// Sends a few pipelines over one connection to some node.
    private func connect() async {
        connectionCount += 1
        let number: Int = connectionCount
        let keyspace: LoopKeyspace = keyspace
        let connection = SimulatedRedisConnection(keyspace, ordersAcrossGroups: ordersAcrossGroups)
        {
            [simulation] in simulation.now
        }
        for _ in 0..<4 where !isStopped {
            let first: Int = history.count
            let writePermille: Int = random.pick(0, 500, 500, 1_000)
            var text: String = ""
            var groups: Set<GroupName> = []
            for _ in 0..<random.pick(1, 2, 2, 3, 6, 16) {
                let steps: [PipelineHistory.Step] = drawCommand(writePermille)
                history.send(steps, on: number, at: simulation.now.rawValue)
                text += Self.encoded(steps)
                groups.insert(keyspace.router.route(Array(steps[0].key.utf8)).group)
            }
            if groups.count > 1 { counts.count("pipelines over several groups") }
            let commands: Range<Int> = first..<history.count
            record(await connection.answers(to: Array(text.utf8)), of: commands)
            await sleep(0...40)
        }
    }

    private func drawCommand(_ writePermille: Int) -> [PipelineHistory.Step] {
        var keys: [String] = Self.keys
        random.shuffle(&keys)
        return keys.prefix(random.chance(80) ? 2 : 1).map { key in
            guard random.chance(writePermille) else { return PipelineHistory.Step(key) }
            let isPadded: Bool = paddingsLeft > 0 && random.chance(30)
            if isPadded { paddingsLeft -= 1 }
            let text: String = "\(history.count)\(isPadded ? Self.padding : "");"
            return PipelineHistory.Step(key, appending: text)
        }
    }

    private static func encoded(_ steps: [PipelineHistory.Step]) -> String {
        let lines: [String] = steps.map { step in
            step.appended.map { "APPEND \(step.key) \($0)\r\n" } ?? "GET \(step.key)\r\n"
        }
        guard steps.count > 1 else { return lines[0] }
        return steps.allSatisfy { $0.appended == nil }
            ? "MGET \(steps.map(\.key).joined(separator: " "))\r\n"
            : "MULTI\r\n\(lines.joined())EXEC\r\n"
    }

    private func record(_ output: [UInt8], of commands: Range<Int>) {
        // Leaves one line for each error, number and value, and for the length of each array.
        var lines: ArraySlice<String> = output.split(separator: UInt8(ascii: "\n"))
            .map { String(decoding: $0.dropLast(), as: UTF8.self) }
            .filter { $0 == "$-1" || !$0.hasPrefix("$") && !$0.hasPrefix("+") }[...]
        var isBehindUnknown: Bool = false
        for command in commands {
            guard let line = lines.popFirst() else {
                return simulation.report((.interface, "command \(command) has no answer"))
            }
            simulation.note("command \(command) is answered with \(line.prefix(80))")
            if line.hasPrefix("-UNKNOWNOUTCOME") {
                counts.count("unknown")
                isBehindUnknown = true
            } else if line.hasPrefix("-") {
                counts.count("without effect")
                history.end(command, .noEffect)
            } else if isBehindUnknown, ordersAcrossGroups {
                simulation.report(
                    (.linearizability, "command \(command) passed a write with an unknown outcome"))
            } else {
                counts.count("answered")
                let count: UInt? = line.hasPrefix("*") ? UInt(line.dropFirst()) : nil
                let parts: [String] =
                    count.map { (0..<$0).compactMap { _ in lines.popFirst() } } ?? [line]
                let answers: [String] = parts.map { part in
                    part == "$-1" ? "" : String(part.drop { $0 == ":" })
                }
                history.end(command, .answered(answers, at: simulation.now.rawValue))
            }
        }
        if let line = lines.first { simulation.report((.interface, "\(line) answers no command")) }
    }
}
