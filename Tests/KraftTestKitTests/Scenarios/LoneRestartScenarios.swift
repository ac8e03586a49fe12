import KraftEngine
import KraftTestKit
import RaftCore
import Testing

/// All nodes stop, and one starts again without the others.
@Suite struct LoneRestartScenarios {
    private func stage(writes count: Int) -> Stage {
        let stage = Stage()
        let leader = stage.lead(1)
        for _ in 0..<count { #expect(stage.write(on: leader).isDone) }
        stage.expectSoon(stage.nodes.allSatisfy { stage.count(on: $0) == count })
        return stage
    }

    /// How many commands the node has applied a while after its start.
    private func countAfterRestart(of node: NodeID, _ stage: Stage) -> Int {
        for node in stage.nodes { stage.simulation.crash(node) }
        stage.simulation.restart(node)
        stage.wait(electionTimeouts: 3)
        return stage.count(on: node)
    }

    @Test func `each node applies again what it had applied a moment before the crash`() {
        let stage = stage(writes: 5)
        stage.wait(milliseconds: 500)
        for node in stage.nodes + [1] { #expect(countAfterRestart(of: node, stage) == 5) }
        stage.curtain()
    }

    @Test func `what is written after a restart is recorded too`() {
        let stage = stage(writes: 2)
        stage.wait(milliseconds: 500)
        for node in stage.nodes { stage.simulation.kill(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        #expect(stage.write(on: stage.elect()).isDone)
        stage.wait(milliseconds: 1_000)
        #expect(countAfterRestart(of: 2, stage) == 3)
        stage.curtain()
    }

    @Test func `a node that shuts down records its commit index at once`() {
        let stage = stage(writes: 5)
        stage.simulation.handOver(2)
        stage.wait(milliseconds: 30)
        #expect(countAfterRestart(of: 2, stage) == 5)
        stage.curtain()
    }

    @Test func `an entry that only the leader has isn't applied after its restart`() {
        let stage = stage(writes: 5)
        for node in stage.others(than: 1) { stage.simulation.crash(node) }
        stage.propose(on: 1)
        stage.wait(milliseconds: 500)
        #expect(countAfterRestart(of: 1, stage) == 5)
        #expect(stage.simulation.status(of: "g", on: 1)?.lastIndex.rawValue == stage.commit(1) + 1)
        stage.curtain()
    }

    @Test func `the commit index outlives the log segment that first recorded it`() {
        let stage = Stage(groups: ["g", "busy"]) { $0.log.budgetSizeBytes = 512 << 10 }
        for _ in 0..<5 { #expect(stage.write(on: stage.elect()).isDone) }
        stage.wait(milliseconds: 500)
        let leader = stage.elect("busy")
        for _ in 0..<150 { #expect(stage.write(on: leader, "busy", padding: 8_000).isDone) }
        // The writes have filled more than eight segments.
        stage.expectSoon(stage.simulation.logStatus(on: 2)?.segmentCount ?? .max < 8)
        #expect(stage.simulation.status(of: "g", on: 2)?.snapshot == nil)
        #expect(countAfterRestart(of: 2, stage) == 5)
        stage.curtain()
    }

    @Test func `an idle group writes nothing, nor does a restart alone go on writing`() {
        let stage = stage(writes: 1)
        for isAlone in [false, true] {
            if isAlone { #expect(countAfterRestart(of: 2, stage) == 1) }
            stage.wait(milliseconds: 1_000)
            let before = stage.simulation.coverage[.logWrites]
            stage.wait(milliseconds: 5_000)
            #expect(stage.simulation.coverage[.logWrites] == before)
        }
    }
}
