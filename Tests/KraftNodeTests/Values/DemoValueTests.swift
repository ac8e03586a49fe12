import Foundation
import KraftBodies
import Testing

@testable import KraftHarness
@testable import kraft_node

@Suite("What the demo measures and shows")
struct DemoViewTests {
    @Test("an outage lasts from the kill until a survivor leads")
    func outage() {
        let start = ContinuousClock.now
        var meter = OutageMeter(groups: ["a", "b"], killedAt: start)
        meter.observe(led: ["x"], at: start + .milliseconds(5))
        #expect(!meter.isOver)
        meter.observe(led: ["b"], at: start + .milliseconds(700))
        meter.observe(led: ["b", "a"], at: start + .milliseconds(900))
        #expect(meter.isOver)
        #expect(meter.longest == .milliseconds(900))
        #expect(meter.sorted.map(\.group) == ["b", "a"])
        #expect(meter.sorted.map(\.outage) == [.milliseconds(700), .milliseconds(900)])
    }

    private func info(_ name: String, applied: UInt64, digest: String?) -> GroupInfo {
        var group = GroupInfo()
        (group.name, group.appliedIndex, group.digest) = (name, applied, digest)
        return group
    }

    @Test("digests are compared at equal applied indices only")
    func digests() {
        let one = [info("a", applied: 5, digest: "x"), info("b", applied: 5, digest: "x")]
        let equal = DemoDigests([1: one, 2: one], nodeCount: 2, groupCount: 2)
        #expect(equal.isClean)
        #expect(equal.equal == ["a", "b"])
        let behind = [info("a", applied: 4, digest: "y"), info("b", applied: 5, digest: "z")]
        let found = DemoDigests([1: one, 2: behind], nodeCount: 2, groupCount: 2)
        #expect(found.unsettled == ["a"])
        #expect(found.different == ["b"])
        #expect(!DemoDigests([1: one], nodeCount: 2, groupCount: 2).isClean)
        #expect(!DemoDigests([1: one, 2: one], nodeCount: 2, groupCount: 3).isSettled)
    }

    @Test("a group isn't called different because a replica has no digest yet")
    func missingDigests() {
        func compare(_ digests: String?...) -> DemoDigests {
            var views: [Int: [GroupInfo]] = [:]
            for (place, digest) in digests.enumerated() {
                views[place + 1] = [info("a", applied: 5, digest: digest)]
            }
            return DemoDigests(views, nodeCount: 3, groupCount: 1)
        }
        #expect(compare("x", nil, "x").unsettled == ["a"])
        #expect(compare(nil, nil, nil).unsettled == ["a"])
        #expect(compare("x", nil, "y").different == ["a"])
        #expect(
            compare("x", nil, "y").details(of: "a") == [
                "a: node 1 has digest x at index 5", "a: node 2 has no digest at index 5",
                "a: node 3 has digest y at index 5",
            ])
    }

    @Test("a failed demo says what is wrong, with a few examples")
    func problems() {
        var ledger = WriteLedger(counters: 1_001) { "n/\($0)" }
        var readback = Readback()
        for place in 0..<ledger.count {
            ledger.begin(place)
            _ = ledger.settle(place, .number(1))
            readback.add(ledger[place], found: place < 1_000 ? .missing : .number(1), through: 2)
        }
        let digests = DemoDigests(
            [
                1: [info("a", applied: 5, digest: "x"), info("b", applied: 5, digest: "x")],
                2: [info("a", applied: 5, digest: "y"), info("b", applied: 5, digest: "x")],
            ], nodeCount: 2, groupCount: 2)
        let summary = DemoSummary(
            written: WriteTally.Counts(), readback: readback, digests: digests,
            meter: OutageMeter(groups: [], killedAt: .now), nodeCount: 2)
        var expected = [
            "1,000 lost: n/0, n/1, n/2, n/3, n/4, n/5, n/6, n/7, n/8, n/9, …",
            "1 replicas differ: a",
        ]
        for key in 0..<10 {
            expected.append("  n/\(key): found nothing, acknowledged 1, read through node 2")
        }
        expected.append("  a: node 1 has digest x at index 5")
        expected.append("  a: node 2 has digest y at index 5")
        #expect(summary.problems == expected)
    }

    @Test("catching up is 100 % only when everything is applied")
    func percent() {
        let goal: [String: UInt64] = ["a": 500, "b": 500]
        func percent(_ a: UInt64, _ b: UInt64) -> Int {
            Demo.percent(
                of: goal,
                appliedBy: [info("a", applied: a, digest: ""), info("b", applied: b, digest: "")])
        }
        #expect(percent(0, 0) == 0)
        #expect(percent(500, 0) == 50)
        #expect(percent(9_000, 499) == 99)
        #expect(percent(9_000, 500) == 100)
        #expect(Demo.percent(of: goal, appliedBy: []) == 0)
    }

    @Test("lines fit the terminal, in colour or without")
    func drawing() {
        let line = StyledLine("node 1 ", .bold).adding("● up ", .good).adding("0 1 2 3 4 5 6 7")
        #expect(line.draw(width: 100, color: false) == "node 1 ● up 0 1 2 3 4 5 6 7")
        #expect(line.draw(width: 16, color: false) == "node 1 ● up 0 1…")
        #expect(line.draw(width: 100, color: true).hasPrefix("\u{1B}[1mnode 1 \u{1B}[0m"))
    }

    @Test("the view says who leads what, in a block or in one line")
    func view() {
        var view = DemoView(nodes: [.init(id: 1), .init(id: 2)], groupCount: 3)
        view.nodes[0].state = .up
        view.nodes[0].leads = ["kv-0", "kv-2"]
        view.nodes[1].state = .killed
        view.acknowledged = 12_345
        view.add(rate: 1_000)
        let block = view.lines().map { $0.draw(width: 100, color: false) }.joined(separator: "\n")
        #expect(block.contains("node 1   ● up       leads 2   0 2"))
        #expect(block.contains("node 2   ✕ killed"))
        #expect(block.contains("12,345 acknowledged   1,000/s"))
        #expect(
            view.summaryLine.contains(
                "12,345 writes acknowledged, 1,000/s; node 1 leads 2, node 2 killed"))
    }

    @Test("a node that joins gets about the mean, and nothing if there is only one group")
    func share() {
        #expect(Demo.leastShare(ofGroups: 8, founders: 3) == 5)
        #expect(Demo.leastShare(ofGroups: 64, founders: 5) == 52)
        #expect(Demo.leastShare(ofGroups: 2, founders: 3) == 1)
        #expect(Demo.leastShare(ofGroups: 1, founders: 3) == 0)
    }

    @Test("a node that has left leads nothing, and isn't watched any more")
    func left() {
        let view = DemoView(nodes: [.init(id: 1, state: .left), .init(id: 2)], groupCount: 3)
        #expect(!view.nodes[0].isRunning && view.nodes[1].isRunning)
        #expect(view.lines()[2].draw(width: 100, color: false) == "  node 1   – left")
        #expect(view.summaryLine.contains("; node 1 left, node 2 starting"))
    }

    @Test("the table about a resized cluster has the delays that few writes exceed")
    func resized() {
        let phase = Resize.Phase(
            name: "3 to 6", span: .seconds(12), movedBytes: 75_000_000, refusedCount: 0,
            delays: (1...1_000).map { .milliseconds($0) })
        #expect(phase.delay(50) == .milliseconds(500) && phase.delay(99) == .milliseconds(990))
        #expect(
            Resize.table([phase]).lines.last
                == "3 to 6  12.0 s  75.0 MB   1,000        0  500 ms  990 ms  1,000 ms")
    }

    @Test("a plan's progress says how much data has been moved")
    func progress() throws {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let text =
            #"{"id":"7","step":"streaming","state":"running","percent":50,"#
            + #""bytes_moved":32000000,"bytes_total":64000000,"waits_for":"node 4"}"#
        let line = try decoder.decode(PlanInfo.self, from: Data(text.utf8)).progress
        #expect(line.hasSuffix(" 50 %  32.0 MB of 64.0 MB  streaming: waits for node 4"))
    }

    @Test("numbers and times read well")
    func words() {
        #expect(Words.count(0) == "0")
        #expect(Words.count(-1_234_567) == "-1,234,567")
        #expect(Words.span(.milliseconds(812)) == "812 ms")
        #expect(Words.span(.milliseconds(12_345)) == "12.3 s")
        #expect(Words.many(1, "group") == "1 group")
        #expect(Words.size(512_300) == "512 kB")
        #expect(Words.size(12_560_000) == "12.5 MB")
    }

    @Test("tables line up")
    func tables() {
        var table = TextTable("group", "term")
        table.add("kv-0", "7")
        table.add("a-long-name", "12")
        #expect(table.lines == ["group        term", "kv-0            7", "a-long-name    12"])
    }
}
