import KraftSwarm
import KraftTestKit
import Testing

/// The keys of a command, each with what is appended to it: `a` reads, and `a1` appends `1;`.
private typealias Command = (connection: Int, steps: String, outcome: PipelineHistory.Outcome)

private func told(_ answers: String...) -> PipelineHistory.Outcome { .answered(answers, at: 9) }

/// All commands are sent at once. Returns an empty text if nothing is wrong.
private func finding(_ commands: Command..., a: String = "", b: String = "") -> String {
    var history = PipelineHistory()
    for (number, command) in commands.enumerated() {
        let steps = command.steps.split(separator: " ").map { word in
            PipelineHistory.Step(
                String(word.prefix(1)), appending: word.count > 1 ? "\(word.dropFirst());" : nil)
        }
        history.send(steps, on: command.connection, at: 0)
        history.end(number, command.outcome)
    }
    return history.finding(["a": a, "b": b])?.message ?? ""
}

@Suite struct PipelineTests {
    @Test(arguments: ["", "1;"], ["", "2;"])
    func `a reader of the second write must see the first`(a: String, b: String) {
        let found = finding(
            (1, "a1", told("2")), (1, "b2", told("2")), (2, "b", told(b)), (2, "a", told(a)),
            a: "1;", b: "2;")
        if a.isEmpty, !b.isEmpty {
            #expect(found.hasPrefix(PipelineHistory.outOfOrder))
            #expect(found.contains("command 0 was sent before command 1 on one connection"))
        } else {
            #expect(found.isEmpty)
        }
    }

    @Test(arguments: [2, 3])
    func `a read may overtake only the write of another connection`(reader: Int) {
        let found = finding(
            (1, "a1", told("2")), (1, "b", told("")), (2, "b2", told("2")), (reader, "a", told("")),
            a: "1;", b: "2;")
        #expect(reader == 2 ? found.hasPrefix(PipelineHistory.outOfOrder) : found.isEmpty)
    }

    @Test func `a write with an unknown outcome may be late, but not early`() {
        #expect(finding((1, "a1", .unknown), (1, "a2", told("2")), a: "2;1;").isEmpty)
        let early = finding((1, "a1", told("4")), (1, "a2", .unknown), a: "2;1;")
        #expect(early.hasPrefix(PipelineHistory.outOfOrder))
    }

    @Test func `the order holds across commands that have failed`() {
        let found = finding(
            (1, "a1", told("2")), (1, "b2", .unknown), (1, "b3", .noEffect), (1, "a", told("")),
            a: "1;", b: "2;")
        #expect(found.hasPrefix(PipelineHistory.outOfOrder))
    }

    @Test func `answers must agree with the final values`() {
        #expect(finding((1, "a1", told("2"))) == "command 0 was lost")
        #expect(finding((1, "a1", told("4")), a: "1;") == "command 0 made the length 2, not 4")
        #expect(finding((1, "a1", .noEffect), a: "1;") == "command 0 failed, and took effect")
        #expect(finding((1, "a1 b1", .unknown), a: "1;") == "command 0 took effect in part")
        #expect(finding((1, "a1", .unknown), a: "1;1;") == "1 was appended to a twice")
        #expect(finding((1, "a", told("1;"))) == "command 0 read what a never held")
        let half = finding((1, "a1 b1", .unknown), (2, "a b", told("1;", "")), a: "1;", b: "1;")
        #expect(half.hasPrefix("a cycle:"))
    }

    @Test func `pipelines keep their order through kills and splits`() {
        var counts = Counts()
        for seed in UInt64(1)...8 {
            let report = SeedReport.ofPipelines(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --pipelines \(seed)")
        }
        #expect(counts["answered"] > 200 && counts["pipelines over several groups"] > 20)
        #expect(counts["moves"] > 0 && counts["without effect"] > 0)
        let deaths = counts.all.filter { $0.name.contains("killed") || $0.name.contains("lost") }
        #expect(deaths.contains { $0.count > 0 })
    }

    @Test func `pipelines that are ordered only by key fail the check`() {
        var violations: [Violation] = []
        for seed in UInt64(1)...8 where violations.isEmpty {
            violations = SeedReport.ofPipelines(seed: seed, ordersAcrossGroups: false).violations
        }
        #expect(violations.first?.message.hasPrefix(PipelineHistory.outOfOrder) == true)
    }
}
