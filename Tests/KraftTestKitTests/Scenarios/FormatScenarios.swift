import KraftEngine
import KraftTestKit
import RaftCore
import Testing

@Suite("Scenarios of a newer format")
struct FormatScenarios {
    @Test func `the format rises only when the last node is upgraded`() {
        let stage = Stage { $0.beginsWithOldestFormat = true }
        for node in stage.nodes {
            stage.wait(electionTimeouts: 5)
            #expect(stage.write(on: stage.elect()).isDone)
            #expect(stage.uses(.oldest))
            stage.simulation.kill(node)
            stage.simulation.restart(node)
        }
        stage.expectSoon(stage.uses(.newest))
        #expect(stage.write(on: stage.elect()).isDone)
        stage.curtain()
    }

    @Test func `a new cluster begins in the newest format although a founder is away`() {
        let stage = Stage()
        stage.simulation.kill(3)
        let leader: NodeID = stage.elect()
        #expect(stage.simulation.format(on: leader) == .newest)
        #expect(stage.write(on: leader).isDone)
        stage.simulation.restart(3)
        stage.expectSoon(stage.uses(.newest))
        stage.curtain()
    }
}

extension Stage {
    fileprivate func uses(_ format: FormatVersion) -> Bool {
        nodes.allSatisfy { simulation.format(on: $0) == format }
    }
}
