import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

/// Group `g` owns all keys; `h` gets the upper half of them, and `i` the upper half of that.
@Suite("Scenarios of splits of machines on disk")
struct DiskSplitScenarios {
    private static let upper = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf))!
    private static let quarter = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf + 1 << 62))!

    /// Node 1 leads `g`, which keeps track of its keys. The logs keep five entries for nodes that are away.
    private func onDisk(seed: UInt64, groups: [String] = ["g", "h"]) -> Stage {
        let stage = Stage(seed: seed, groups: groups, voters: [[1, 2, 3], [], []]) { options in
            options.machines.place = .onDisk
            options.snapshots.entryLimit = 10
            options.snapshots.tailEntries = 5
        }
        stage.lead(1)
        finish(stage.simulation.own(KeyPart(allOf: .key), by: "g", on: 1), stage)
        return stage
    }

    private func finish(
        _ request: RequestID, _ stage: Stage, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        _ = stage.simulation.run(atMost: .seconds(20)) { stage.simulation.isEnded(request) }
        #expect(stage.simulation.isDone(request), sourceLocation: sourceLocation)
    }

    private func write(_ count: Int, _ stage: Stage, _ group: String = "g", isUpper: Bool) {
        for _ in 0..<count {
            let (request, _) = stage.propose(on: 1, group, isUpper: isUpper)
            #expect(stage.end(of: request).isDone)
        }
    }

    private func split(_ stage: Stage) {
        let request = stage.simulation.split(
            "g", off: DiskSplitScenarios.upper, into: "h", at: .first, on: 1)
        finish(request, stage)
    }

    private func isSplitOver(_ stage: Stage, on node: NodeID) -> Bool {
        guard let status = stage.simulation.status(of: "g", on: node) else { return false }
        return stage.route("g", on: node) == Epoch(2) && status.splitOff == nil
    }

    private func state(_ stage: Stage, _ group: String, on node: NodeID) -> GroupStatus.State? {
        stage.simulation.status(of: group, on: node)?.state
    }

    // MARK: A follower that needs a copy

    /// The entry that ends the split needs node 3, and node 3 needs a copy of the parent.
    @Test(
        "A split ends although the only follower that is left needs a copy",
        arguments: SearchSize.sample(UInt64(1)...3), [false, true])
    func laggingFollower(seed: UInt64, losesPower: Bool) {
        let stage = onDisk(seed: seed)
        let simulation = stage.simulation
        simulation.crash(3)
        stage.wait(electionTimeouts: 3)
        write(30, stage, isUpper: false)
        write(20, stage, isUpper: true)
        stage.wait(milliseconds: 500)
        split(stage)
        simulation.crash(2)
        #expect(!isSplitOver(stage, on: 1))
        #expect(simulation.workerCounts.copies == 0)

        simulation.restart(3)
        let hasCopy = simulation.run(atMost: .seconds(30)) { stage.route("g", on: 3) == Epoch(2) }
        #expect(hasCopy, "node 3 gets no copy")
        #expect(!isSplitOver(stage, on: 3), "the copy has forgotten the child")
        if losesPower {
            for node in stage.others(than: 2) { simulation.crash(node) }
            for node in stage.others(than: 2) { simulation.restart(node) }
        }
        for node in stage.others(than: 2) {
            stage.expectSoon(isSplitOver(stage, on: node), within: .seconds(30))
            stage.expectSoon(
                stage.count(on: node) == 30 && stage.count(on: node, "h") == 20,
                within: .seconds(30))
        }
        stage.elect("h")
        write(1, stage, isUpper: false)
        write(1, stage, "h", isUpper: true)
        stage.reached(.snapshotsInstalled, atLeast: 2)
        stage.curtain()
    }

    // MARK: A parent whose folder doesn't open

    /// `g` has 10 commands and `h` has 15. No node has a snapshot of `h` or `i`, because writing one takes ten seconds.
    private func withUnsavedChildren(seed: UInt64, groups: [String] = ["g", "h"]) -> Stage {
        let stage = onDisk(seed: seed, groups: groups)
        let simulation = stage.simulation
        write(10, stage, isUpper: false)
        write(10, stage, isUpper: true)
        stage.wait(milliseconds: 500)
        simulation.options.disk.snapshotDelay = 10_000_000_000...10_100_000_000
        split(stage)
        stage.elect("h")
        write(5, stage, "h", isUpper: true)
        if groups.contains("i") {
            let request = simulation.split(
                "h", off: DiskSplitScenarios.quarter, into: "i", at: Epoch(2), on: 1)
            finish(request, stage)
            stage.elect("i")
        }
        stage.wait(milliseconds: 500)
        for node in stage.nodes { #expect(stage.count(on: node, "h") == 15) }
        // Snapshots that have begun still take their time.
        simulation.options.disk.snapshotDelay = SimulationOptions.Disk().snapshotDelay
        return stage
    }

    /// Cuts the power of these nodes. When they are back, the folder of `g` doesn't open.
    private func restartWithFailingParent(_ stage: Stage, _ nodes: [NodeID]) {
        for node in nodes { stage.simulation.crash(node) }
        for node in nodes {
            stage.simulation.restart(node)
            stage.simulation.failMachine(of: "g", on: node)
        }
    }

    @Test(
        "A parent whose folder doesn't open is replaced, with the groups that wait for it",
        arguments: SearchSize.sample(UInt64(1)...3), [["g", "h"], ["g", "h", "i"]])
    func failedParent(seed: UInt64, groups: [String]) {
        let stage = withUnsavedChildren(seed: seed, groups: groups)
        restartWithFailingParent(stage, [3])
        stage.expectSoon(groups.allSatisfy { state(stage, $0, on: 3) == .unrestored })
        stage.expectSoon(
            stage.simulation.coverage[.replacementsDone] >= UInt64(groups.count),
            within: .seconds(50))
        stage.expectSoon(groups.allSatisfy { state(stage, $0, on: 3) == .running })
        stage.expectSoon(stage.count(on: 3) == 10 && stage.count(on: 3, "h") == 15)
        #expect(stage.simulation.coverage[.birthsRepeated] == 0)
        stage.curtain()
    }

    @Test("If the parent's folder opens at the next start, the child is made again")
    func folderOpensLater() {
        let stage = withUnsavedChildren(seed: 1)
        restartWithFailingParent(stage, [3])
        stage.expectSoon(state(stage, "h", on: 3) == .unrestored, within: .seconds(1))
        stage.simulation.kill(3)
        stage.simulation.restart(3)
        stage.expectSoon(stage.count(on: 3) == 10 && stage.count(on: 3, "h") == 15)
        stage.reached(.birthsRepeated)
        stage.curtain()
        #expect(stage.simulation.coverage[.replacementsBegun] == 0)
    }

    @Test("If the parent's folder opens on no node, no replica of the child is given up")
    func noFolderOpens() {
        let stage = withUnsavedChildren(seed: 1)
        restartWithFailingParent(stage, stage.nodes)
        stage.wait(milliseconds: 20_000)
        for node in stage.nodes {
            #expect(state(stage, "h", on: node) == .unrestored)
            stage.simulation.kill(node)
        }
        stage.curtain()
        stage.reached(.birthsRepeated, atLeast: 3)
        #expect(stage.simulation.coverage[.replacementsBegun] == 0)
    }
}
