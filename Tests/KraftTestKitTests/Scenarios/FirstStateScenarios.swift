import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

/// Group `h` is split off `g` and serves while its first snapshot is still being written, which takes
/// ten seconds here.
@Suite struct FirstStateScenarios {
    private static let upper = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf))!

    /// `h` has ten commands from `g`, and five of its own. No node has a snapshot of it yet.
    ///
    /// - `saver`: this node has a snapshot of `g` from before the split.
    private func stage(seed: UInt64 = 1, saver: NodeID? = nil) -> Stage {
        let stage = Stage(seed: seed, groups: ["g", "h", "i"], voters: [[1, 2, 3], [], []]) {
            $0.disk.snapshotDelay = 10_000_000_000...10_100_000_000
            $0.snapshots.tailEntries = 0
            $0.snapshots.graceEntries = 0
        }
        let leader = stage.lead(1)
        let owned = stage.simulation.own(KeyPart(allOf: .key), by: "g", on: leader)
        #expect(end(stage, owned))
        for _ in 0..<10 { stage.propose(on: leader, isUpper: true) }
        #expect(stage.write(on: leader).isDone)
        if let saver { save("g", stage, on: saver) }
        let split = stage.simulation.split(
            "g", off: FirstStateScenarios.upper, into: "h", at: .first, on: leader)
        #expect(end(stage, split))
        let next = stage.elect("h", within: stage.electionTimeout)
        for _ in 0..<5 {
            let (request, _) = stage.propose(on: next, "h", isUpper: true)
            #expect(stage.end(of: request).isDone)
        }
        for node in stage.nodes {
            stage.expectSoon(stage.count(on: node, "h") == 15, within: .seconds(1))
            #expect(stage.simulation.snapshotCount(on: node) == (node == saver ? 1 : 0))
        }
        return stage
    }

    private func save(
        _ group: String, _ stage: Stage, on node: NodeID,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let request = stage.simulation.snapshot(group, on: node, timeout: .seconds(60))
        _ = stage.simulation.run(atMost: .seconds(60)) { stage.simulation.isEnded(request) }
        #expect(stage.simulation.isDone(request), sourceLocation: sourceLocation)
    }

    private func end(_ stage: Stage, _ request: RequestID) -> Bool {
        _ = stage.simulation.run(atMost: .seconds(20)) { stage.simulation.isEnded(request) }
        return stage.simulation.isDone(request)
    }

    /// All nodes have everything, and the parent's log needn't be kept any longer.
    private func check(_ stage: Stage, sourceLocation: SourceLocation = #_sourceLocation) {
        for node in stage.nodes {
            stage.expectSoon(
                stage.count(on: node, "h") == 15, within: .seconds(60),
                sourceLocation: sourceLocation)
        }
        for node in stage.nodes { save("g", stage, on: node, sourceLocation: sourceLocation) }
        #expect(stage.simulation.violations.isEmpty, sourceLocation: sourceLocation)
    }

    @Test func `a new group serves long before its first state is on any disk`() {
        check(stage())
    }

    @Test func `what it has acknowledged survives a power failure of all nodes before that`() {
        let stage = stage()
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect("h")
        check(stage)
        stage.reached(.birthsRepeated, atLeast: 3)
    }

    @Test(arguments: SearchSize.sample(0..<12))
    func `power fails on all nodes in some step of the disks`(steps: Int) {
        let stage = stage(seed: UInt64(200 + steps))
        for node in stage.nodes { stage.simulation.crash(node, atDiskStep: steps) }
        stage.load(stage.nodes, "g", millis: 500)
        stage.simulation.calmDisks()
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect("h")
        check(stage)
    }

    /// The others have given up the entry that splits the group, so this node can get it from nobody.
    @Test func `a node that was away meanwhile makes the first state from its own log`() {
        let stage = stage()
        let away = stage.others(than: 1, stage.elect("h"))[0]
        stage.simulation.crash(away)
        stage.wait(milliseconds: 12_000)
        for node in stage.others(than: away) {
            #expect(stage.write(on: node).isDone)
            save("g", stage, on: node)
        }
        stage.simulation.restart(away)
        check(stage)
        stage.reached(.birthsRepeated)
        stage.reached(.snapshotsInstalled)
    }

    @Test func `if the old group's state is lost meanwhile, both replicas are replaced`() {
        let stage = stage(saver: 3)
        #expect(stage.simulation.rotSnapshot(of: "g", on: 3))
        stage.simulation.crash(3)
        stage.simulation.restart(3)
        check(stage)
        stage.reached(.statesLost, atLeast: 2)
        stage.reached(.replacementsDone, atLeast: 2)
    }

    @Test func `a new group is split again, and both states are made again after a restart`() {
        let stage = stage()
        let quarter = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf + 1 << 62))!
        let leader = stage.elect("h")
        let split = stage.simulation.split("h", off: quarter, into: "i", at: Epoch(2), on: leader)
        #expect(end(stage, split))
        let next = stage.elect("i", within: stage.electionTimeout)
        #expect(stage.write(on: next, "i").isDone)
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect("i")
        check(stage)
        for node in stage.nodes { stage.expectSoon(stage.count(on: node, "i") == 1) }
        stage.reached(.birthsRepeated, atLeast: 6)
    }

    @Test func `a first snapshot that fails is taken again, with what the group has applied since`()
    {
        let stage = stage()
        for node in stage.nodes { stage.simulation.failNextCapture(node) }
        stage.wait(milliseconds: 10_200)
        for node in stage.nodes { #expect(stage.simulation.snapshotCount(on: node) == 0) }
        stage.wait(milliseconds: 12_000)
        for node in stage.nodes { #expect(stage.simulation.snapshotCount(on: node) > 0) }
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        check(stage)
        stage.reached(.captureFailures, atLeast: 3)
    }

    @Test func `once a new group is removed, the old one may take a snapshot`() {
        let stage = stage()
        stage.simulation.removeGroup("h")
        stage.wait(milliseconds: 500)
        stage.forget("h")
        for node in stage.nodes { save("g", stage, on: node) }
        #expect(stage.simulation.violations.isEmpty)
    }
}
