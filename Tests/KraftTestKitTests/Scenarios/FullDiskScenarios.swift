import KraftEngine
import KraftTestKit
import RaftCore
import Testing

@Suite("Scenarios: disks without space")
struct FullDiskScenarios {
    @Test("One full disk interrupts writes only for a moment", arguments: [false, true])
    func one(refusesWrites: Bool) {
        let stage = Stage()
        let leader = stage.elect()
        stage.simulation.fillDisk(leader, for: .seconds(10), refusesWrites: refusesWrites)
        // Large enough that segments of 128 KiB are used up.
        stage.load([leader], millis: 8_000, everyMillis: 20, padding: 4_000)
        #expect(stage.acknowledgedCount() > 300)
        stage.reached(.fullDisksNoticed)
        stage.reached(.leadersShed)
        #expect(stage.simulation.leader(of: "g") != leader)
        stage.curtain()
    }

    @Test("With all disks full nobody fences itself, and everything continues when there is space")
    func all() {
        let stage = Stage()
        let leader = stage.elect()
        for node in stage.nodes {
            stage.simulation.fillDisk(node, for: .seconds(6), refusesWrites: true)
        }
        stage.load([leader], millis: 5_000, everyMillis: 50)
        #expect(stage.simulation.leader(of: "g") == leader)
        let before = stage.acknowledgedCount()
        stage.wait(milliseconds: 3_000)
        stage.load([leader], millis: 1_000, everyMillis: 50)
        #expect(stage.acknowledgedCount() > before + 10)
        stage.reached(.writesOutOfSpace, atLeast: 6)
        stage.reached(.writesTriedAgain, atLeast: 6)
        #expect(stage.simulation.coverage[.fencings] == 0)
        stage.curtain()
    }

    @Test(
        "Power that fails while a write is tried again tears nothing",
        arguments: SearchSize.sample(UInt64(1)...20))
    func powerCut(seed: UInt64) {
        let stage = Stage(seed: seed)
        let leader = stage.elect()
        for node in stage.nodes {
            stage.simulation.fillDisk(node, for: .milliseconds(1_500), refusesWrites: true)
        }
        stage.load([leader], millis: 1_000 + seed * 40, everyMillis: 10, padding: 2_000)
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect()
        stage.curtain()
    }

    /// Node 1 leads and hears only node 2, whose disk is full, and node 3.
    private func cornered() -> Stage {
        let stage = Stage(nodes: 5)
        stage.lead(1)
        stage.write(on: 1)
        for node in [1, 2] as [NodeID] {
            for other in [4, 5] as [NodeID] { stage.simulation.partition(node, other) }
        }
        stage.simulation.fillDisk(2, for: .seconds(60), refusesWrites: true)
        return stage
    }

    @Test("A leader that can't commit because of full disks hands over to one that can")
    func givesWay() {
        let stage = cornered()
        stage.load([1, 3], millis: 3_000, everyMillis: 50)
        stage.elect(of: [3, 4, 5])
        let before = stage.acknowledgedCount()
        let term = stage.term(3)
        stage.load([3], millis: 5_000, everyMillis: 50)
        #expect(stage.acknowledgedCount() > before + 80)
        #expect(stage.term(3) == term, "leaders come and go")
        stage.curtain()
    }

    @Test("A leader that can't commit because of full disks stays if nobody else could either")
    func stays() {
        let stage = cornered()
        for node in [4, 5] as [NodeID] { stage.simulation.kill(node) }
        let term = stage.term(1)
        stage.load([1, 3], millis: 10_000, everyMillis: 100)
        #expect(stage.simulation.leader(of: "g") == 1)
        #expect(stage.term(1) == term)
        #expect(stage.read(on: 1).isDone)
        stage.curtain()
    }

    /// Disks on which the log's budget and a little more has room; the state stays small.
    private func smallDisks(segments: Int, seed: UInt64) -> Stage {
        Stage(seed: seed) { options in
            options.log.budgetSizeBytes = 4 * options.log.segmentSizeBytes
            options.disk.sizeBytes = segments * options.log.segmentSizeBytes
        }
    }

    @Test(
        "A small disk that others had filled goes on with less space than a log segment takes",
        arguments: SearchSize.sample(UInt64(1)...4), [false, true])
    func filledByOthers(seed: UInt64, isRestarted: Bool) {
        let stage = smallDisks(segments: 11, seed: seed)
        stage.load([stage.elect()], millis: 300 * seed, everyMillis: 5, padding: 4_000)
        for node in stage.nodes { stage.simulation.putForeignData(on: node, leaving: 0) }
        stage.load([1, 2, 3], millis: 3_000, everyMillis: 20, padding: 4_000)
        stage.reached(.segmentsOutOfSpace)
        if isRestarted {
            for node in stage.nodes { stage.simulation.crash(node) }
            for node in stage.nodes { stage.simulation.restart(node) }
            stage.load([1, 2, 3], millis: 2_000, everyMillis: 20, padding: 4_000)
        }
        for node in stage.nodes { stage.simulation.putForeignData(on: node, leaving: 100 << 10) }
        stage.load([1, 2, 3], millis: 4_000, everyMillis: 50, padding: 4_000)
        let before = stage.acknowledgedCount()
        stage.load([1, 2, 3], millis: 2_000, everyMillis: 50, padding: 4_000)
        #expect(stage.acknowledgedCount() > before + 60)
        #expect(stage.simulation.coverage[.fencings] == 0)
        stage.curtain()
    }

    @Test(
        "A log doesn't take the space of the snapshots that it must give way to",
        arguments: SearchSize.sample(UInt64(1)...4))
    func filledByLog(seed: UInt64) {
        let stage = smallDisks(segments: 6, seed: seed)
        stage.elect()
        for _ in 0..<4 {
            let before = stage.acknowledgedCount()
            stage.load([1, 2, 3], millis: 1_000, everyMillis: 20, padding: 4_000)
            #expect(stage.acknowledgedCount() > before + 75)
        }
        stage.curtain()
    }
}
