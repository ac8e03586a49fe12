import KraftEngine
import KraftSwarm
import KraftTestKit
import RaftCore
import Testing

@Suite("Scenarios: faults that last")
struct SteadyFaultScenarios {
    @Test(arguments: UInt64(1)...16)
    func `ready nodes serve while a fault lasts`(seed: UInt64) {
        let report = SeedReport.ofSteadyFaults(seed: seed)
        #expect(report.violations.isEmpty, "reproduce: kraft-sim --steady \(seed)")
        #expect(report.counts["requests served with \(SteadyFault(seed: seed).rawValue)"] > 10)
    }

    @Test func `a leader behind a cut link hands over once, to the node that hears both`() {
        let stage = Stage()
        stage.lead(1)
        stage.simulation.partition(1, 2)
        stage.wait(milliseconds: 10_000)
        #expect(stage.simulation.leader(of: "g") == 3)
        stage.wait(milliseconds: 30_000)
        #expect(stage.simulation.leader(of: "g") == 3)
        #expect(stage.simulation.coverage[.leadersShed] == 1)
        stage.curtain()
    }

    @Test func `a node that restarts moves no leader`() {
        let stage = Stage()
        stage.lead(1)
        for pause in [900, 4_000, 20_000] as [UInt64] {
            stage.simulation.kill(2)
            stage.wait(milliseconds: pause)
            stage.simulation.restart(2)
            stage.wait(milliseconds: 8_000)
        }
        #expect(stage.simulation.leader(of: "g") == 1)
        stage.curtain()
    }
}
