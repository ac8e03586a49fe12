import KraftEngine
import KraftSwarm
import KraftTestKit
import RaftCore
import Testing

@Suite("Scenarios of machines off the loop and on disk")
struct WorkerScenarios {
    private func onDisk(seed: UInt64) -> Stage {
        Stage(seed: seed) { options in
            options.machines.place = .onDisk
            options.snapshots.entryLimit = 50
            options.snapshots.tailEntries = 5
        }
    }

    private func state(_ stage: Stage, _ node: NodeID) -> GroupStatus.State? {
        stage.simulation.status(of: "g", on: node)?.state
    }

    @Test func `seeds with workers among all faults are clean`() {
        var counts = Counts()
        // In 828 a change makes the group depend on a failed replica that doesn't know of it.
        // In 8820016 a change removes a node while the last checks ask it.
        // In the third, a learner's removal waits behind many entries.
        // In the last, the power fails before the removal of a replaced replica is durable.
        let seeds =
            Array(1...UInt64(SearchSize.choose(short: 6, usual: 8, full: 90))) + [
                828, 8_820_016, 1_798_742_301_118, 1_798_985_793_009,
            ]
        for seed in seeds {
            let report = SeedReport.ofMachines(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --machines \(seed)")
        }
        let all = Dictionary(uniqueKeysWithValues: counts.all.map { ($0.0, $0.1) })
        #expect(all["reopenings", default: 0] > 0 && all["copies", default: 0] > 0)
        print("summary: machines     \(seeds.count) seeds, \(all["persists", default: 0]) persists")
    }

    @Test("A restart applies only what follows the last checkpoint", arguments: 1...4)
    func restart(seed: UInt64) {
        let stage = onDisk(seed: seed)
        let leader = stage.elect()
        for _ in 0..<230 { stage.write(on: leader) }
        stage.expectSoon(stage.simulation.isInStep("g"))
        let node = stage.others(than: leader)[0]
        let before = stage.simulation.coverage[.commandsApplied]
        stage.simulation.crash(node)
        stage.simulation.restart(node)
        stage.expectSoon(stage.count(on: node) == 230)
        #expect((1...50).contains(stage.simulation.coverage[.commandsApplied] - before))
        #expect(stage.simulation.workerCounts.reopenings == 1)
        #expect(stage.simulation.workerCounts.copies == 0)
        stage.curtain()
    }

    @Test("What checkpoints cover leaves the log before its budget", arguments: [false, true])
    func shortLog(isOnDisk: Bool) {
        let stage = Stage(seed: 1) { options in
            options.machines.place = isOnDisk ? .onDisk : .offLoop
            (options.snapshots.entryLimit, options.snapshots.tailEntries) = (10, 2)
            (options.log.segmentSizeBytes, options.log.budgetSizeBytes) = (64 << 10, 64 << 20)
        }
        let leader = stage.elect()
        for _ in 0..<400 { stage.write(on: leader) }
        stage.expectSoon(stage.simulation.isInStep("g"))
        let segments = stage.simulation.logStatus(on: leader)?.segmentCount ?? 0
        #expect(isOnDisk ? (1...4).contains(segments) : segments > 4, "\(segments)")
        let node = stage.others(than: leader)[0]
        stage.simulation.crash(node)
        stage.simulation.restart(node)
        stage.expectSoon(stage.count(on: node) == 400)
        #expect(stage.simulation.workerCounts.copies == 0)
        stage.curtain()
    }

    @Test("A copy is made when a follower needs one", arguments: 1...4)
    func copy(seed: UInt64) {
        let stage = onDisk(seed: seed)
        let leader = stage.elect()
        let node = stage.others(than: leader)[0]
        stage.simulation.crash(node)
        stage.load([leader], millis: 3_000)
        #expect(stage.simulation.workerCounts.copies == 0)
        stage.simulation.restart(node)
        stage.load([leader], millis: 3_000)
        stage.reached(.snapshotsInstalled)
        #expect(stage.simulation.workerCounts.copies == 1)
        stage.curtain()
    }

    @Test("A replica whose disk fails is replaced, and its command has no reply", arguments: 1...4)
    func failure(seed: UInt64) {
        let stage = onDisk(seed: seed)
        let leader = stage.elect()
        stage.load([leader], millis: 500)
        stage.expectSoon(stage.simulation.isInStep("g"))
        stage.simulation.failMachine(of: "g", on: leader)
        #expect(!stage.write(on: leader).isDone)
        #expect(state(stage, leader) == .unrestored)
        stage.elect(of: stage.others(than: leader))
        stage.expectSoon(stage.simulation.coverage[.replacementsDone] == 1, within: .seconds(30))
        stage.curtain()
    }

    @Test("If all disks fail, no replica is given up", arguments: 1...4)
    func allFail(seed: UInt64) {
        let stage = onDisk(seed: seed)
        let leader = stage.elect()
        stage.load([leader], millis: 500)
        for node in stage.nodes { stage.simulation.failMachine(of: "g", on: node) }
        stage.load([leader], millis: 15_000, everyMillis: 100)
        #expect(stage.nodes.allSatisfy { state(stage, $0) == .unrestored })
        for node in stage.nodes { stage.simulation.kill(node) }
        stage.curtain()
        #expect(stage.simulation.coverage[.replacementsBegun] == 0)
    }

    @Test func `a worker that hangs costs no election, and pushes back on proposers`() {
        let stage = Stage { $0.machines.place = .offLoop }
        let leader = stage.elect()
        let term = stage.term(leader)
        stage.simulation.options.machines.delay = 20_000_000_000...20_000_000_000
        let requests = (0..<4_200).map { _ in
            stage.propose(on: leader, timeoutMillis: 50_000).request
        }
        stage.wait(electionTimeouts: 10)
        #expect(stage.term(leader) == term)
        let refused = requests.count { stage.simulation.outcome(of: $0).isRefused }
        #expect((104...106).contains(refused))
        stage.reached(.overloaded, atLeast: 104)
        stage.simulation.options.machines.delay = 100_000...100_000
        stage.expectSoon(stage.acknowledgedCount() == 4_200 - refused, within: .seconds(30))
        stage.curtain()
    }
}
