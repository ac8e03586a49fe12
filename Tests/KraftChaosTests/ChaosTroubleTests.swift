import KraftHarness
import Testing

@testable import kraft_chaos

@Suite struct ChaosTroubleTests {
    @Test func `a run that gives up says why, and how each node is, but no more than fits`() {
        let long = String(repeating: "x", count: 100_000)
        let text = HarnessError(
            waitingFor: "node 2 to be ready", [(1, "healthy"), (2, long)]
        ).description
        let start = "gave up waiting for node 2 to be ready\n  node 1: healthy\n  node 2: xxx"
        #expect(text.hasPrefix(start) && text.count < 2_000)
        #expect(HarnessError(waitingFor: long, []).description.count < 2_000)
    }
}
