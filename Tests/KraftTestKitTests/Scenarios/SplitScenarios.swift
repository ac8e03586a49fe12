import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

/// Group `g` owns all keys; `h` gets the upper half of them, and `i` the upper half of that.
@Suite struct SplitScenarios {
    private static let upper = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf))!

    private func stage(
        seed: UInt64 = 1, _ configure: (inout SimulationOptions) -> Void = { _ in }
    ) -> Stage {
        let stage = Stage(seed: seed, groups: ["g", "h"], voters: [[1, 2, 3], []], configure)
        let leader = stage.lead(1)
        let request = stage.simulation.own(KeyPart(allOf: .key), by: "g", on: leader)
        _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(request) }
        #expect(stage.simulation.isDone(request))
        for _ in 0..<10 {
            stage.propose(on: leader)
            stage.propose(on: leader, isUpper: true)
        }
        #expect(stage.write(on: leader).isDone)
        return stage
    }

    @discardableResult
    private func split(_ stage: Stage, on node: NodeID, epoch: Epoch = .first) -> RequestID {
        stage.simulation.split(
            "g", off: SplitScenarios.upper, into: "h", at: epoch, on: node)
    }

    private func end(_ stage: Stage, _ request: RequestID) -> RequestOutcome<[UInt8]> {
        _ = stage.simulation.run(atMost: .seconds(20)) { stage.simulation.isEnded(request) }
        return stage.simulation.sessionOutcome(of: request)
    }

    /// Each half is whole on each node, and serves.
    private func check(_ stage: Stage, sourceLocation: SourceLocation = #_sourceLocation) {
        stage.elect("h")
        for node in stage.nodes {
            stage.expectSoon(
                stage.count(on: node) == 11 && stage.count(on: node, "h") == 10,
                within: .seconds(20), sourceLocation: sourceLocation)
            for id in stage.simulation.machine(of: "h", on: node)?.ids ?? [] {
                #expect(id >= Stage.upperHalf, sourceLocation: sourceLocation)
            }
        }
        stage.expectSoon(
            stage.nodes.allSatisfy { stage.simulation.status(of: "g", on: $0)?.splitOff == nil },
            within: .seconds(20), sourceLocation: sourceLocation)
        let leader = stage.elect("h")
        #expect(
            stage.end(of: stage.propose(on: leader, "h", isUpper: true).request).isDone,
            sourceLocation: sourceLocation)
    }

    @Test func `a split divides the state, and its proposer's node soon leads the new group`() {
        let stage = stage()
        let leader = stage.elect()
        #expect(end(stage, split(stage, on: leader)).isDone)
        #expect(stage.elect("h", within: Nanoseconds(stage.electionTimeout.rawValue / 2)) == leader)
        check(stage)
        stage.reached(.groupsSplit, atLeast: 3)
        stage.curtain()
    }

    @Test func `who comes with an old epoch, or with none, is refused, and so are his reads`() {
        let stage = stage()
        let leader = stage.elect()
        #expect(end(stage, split(stage, on: leader)).isDone)
        for route in [nil, Epoch.first] {
            let write = stage.simulation.propose(
                on: leader, group: "g", AuditLog.Command(id: 9_999), route: route)
            guard case .refused(.staleRoute) = stage.end(of: write) else {
                Issue.record("a write with the route \(String(describing: route)) isn't refused")
                return
            }
            for freshness in [ReadFreshness.linearizable, .lease] {
                let read = stage.simulation.read(
                    on: leader, group: "g", .content, freshness: freshness, route: route)
                _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(read) }
                #expect(stage.simulation.answer(of: read).isRefused)
            }
        }
        check(stage)
        stage.curtain()
    }

    /// Reads that may be answered at the end of the turn, when the split has taken the key away.
    @Test func `a read in the turn of the split never says that a key that moves doesn't exist`() {
        let stage = stage {
            $0.turns.sharePermille = 1_000
            $0.turns.span = 200_000...500_000
        }
        let leader = stage.elect()
        guard let id = stage.simulation.machine(of: "g", on: leader)?.ids.max() else {
            Issue.record("the machine is empty")
            return
        }
        let request = split(stage, on: leader)
        var reads: [RequestID] = []
        for _ in 0..<1_000 where !stage.simulation.isEnded(request) {
            reads.append(
                stage.simulation.read(
                    on: leader, group: "g", .contains(id), freshness: .lease, route: .first))
            stage.simulation.run(for: Nanoseconds(50_000))
        }
        #expect(end(stage, request).isDone)
        for read in reads {
            _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(read) }
            if case .done(_, let answer) = stage.simulation.answer(of: read) {
                #expect(answer == .contains(true))
            }
        }
        #expect(reads.contains { stage.simulation.answer(of: $0).isRefused })
        check(stage)
        stage.curtain()
    }

    /// Orders have no timestamp of their own.
    @Test func `a command that comes together with an order still has the right time`() {
        let stage = stage {
            $0.turns.sharePermille = 1_000
            $0.turns.span = 200_000...500_000
        }
        let leader = stage.elect()
        stage.wait(milliseconds: 10_000)
        stage.simulation.own(KeyPart(allOf: .key), by: "g", on: leader)
        let (request, id) = stage.propose(on: leader, lifetimeMillis: 5_000)
        #expect(stage.end(of: request).isDone)
        stage.wait(milliseconds: 1_000)
        #expect(stage.holds(id, on: leader), "it has expired early")
        #expect(stage.simulation.violations.isEmpty)
    }

    @Test func `an order at another epoch, or for the same name again, changes nothing`() {
        let stage = stage()
        let leader = stage.elect()
        guard case .refused(.staleRoute) = end(stage, split(stage, on: leader, epoch: Epoch(2)))
        else {
            Issue.record("an order for another epoch isn't refused")
            return
        }
        #expect(stage.simulation.owned(by: "g", on: leader)?.part == KeyPart(allOf: .key))
        #expect(end(stage, split(stage, on: leader)).isDone)
        guard case .refused = end(stage, split(stage, on: leader, epoch: Epoch(2))) else {
            Issue.record("a second group of the same name")
            return
        }
        check(stage)
        stage.curtain()
    }

    @Test func `a follower away since before the split gets both halves when the log is compacted`()
    {
        let stage = stage {
            $0.snapshots.tailEntries = 0
            $0.snapshots.graceEntries = 0
        }
        let leader = stage.elect()
        let away = stage.others(than: leader)[0]
        stage.simulation.crash(away)
        #expect(end(stage, split(stage, on: leader)).isDone)
        stage.elect("h")
        stage.expectSoon(stage.simulation.status(of: "g", on: leader)?.splitOff == nil)
        for node in stage.others(than: away) {
            let request = stage.simulation.snapshot("g", on: node)
            _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(request) }
            #expect(stage.simulation.isDone(request))
        }
        stage.simulation.restart(away)
        check(stage)
        stage.reached(.replicasInvited)
        stage.curtain()
    }

    @Test func `a follower may be invited to the new group before it applies the split`() {
        let stage = stage()
        let leader = stage.elect()
        let (late, other) = (stage.others(than: leader)[0], stage.others(than: leader)[1])
        stage.simulation.partition(leader, late)
        #expect(end(stage, split(stage, on: leader)).isDone)
        // The other one has the state and needs this one's vote.
        stage.simulation.crash(leader)
        stage.elect("h", of: [late, other])
        stage.simulation.heal()
        stage.simulation.restart(leader)
        check(stage)
        stage.curtain()
    }

    /// Whoever has lost the new group's first state repeats the split.
    @Test(arguments: SearchSize.sample(0..<16))
    func `power fails on all nodes in some step after the split`(steps: Int) {
        let stage = stage(seed: UInt64(100 + steps))
        let request = split(stage, on: stage.elect())
        _ = stage.simulation.run(atMost: .seconds(5)) {
            stage.nodes.contains { stage.simulation.owned(by: "g", on: $0)?.epoch == Epoch(2) }
        }
        for node in stage.nodes { stage.simulation.crash(node, atDiskStep: steps) }
        stage.wait(milliseconds: 500)
        stage.simulation.calmDisks()
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect()
        _ = end(stage, request)
        check(stage)
        stage.curtain()
    }

    @Test func `the old log and snapshot stay until the new group's first states are safe`() {
        let stage = stage {
            $0.snapshots.entryLimit = 5
            $0.snapshots.tailEntries = 0
            $0.snapshots.graceEntries = 0
            // Long enough for the parent to want a snapshot meanwhile.
            $0.disk.snapshotDelay = 800_000_000...900_000_000
        }
        let leader = stage.elect()
        stage.wait(milliseconds: 3_000)
        #expect(end(stage, split(stage, on: leader)).isDone)
        for _ in 0..<30 { stage.propose(on: leader) }
        stage.wait(milliseconds: 200)
        let split = stage.simulation.owned(by: "g", on: leader)
        #expect(split?.epoch == Epoch(2))
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect("h", within: .seconds(30))
        for node in stage.nodes {
            stage.expectSoon(stage.count(on: node, "h") == 10, within: .seconds(30))
        }
        stage.reached(.groupsSplit, atLeast: 6)
        stage.curtain()
    }

    @Test func `a first state that can't be written is written again, or comes from another node`()
    {
        let stage = stage()
        for node in stage.nodes { stage.simulation.failNextCapture(node) }
        #expect(end(stage, split(stage, on: stage.elect())).isDone)
        check(stage)
        stage.reached(.captureFailures, atLeast: 3)
        stage.curtain()
    }

    @Test func `a halted replica doesn't keep proposing the end of a split`() throws {
        // Long enough for the replica to halt before the split ends.
        let stage = stage { $0.disk.snapshotDelay = 800_000_000...900_000_000 }
        let leader = stage.lead(1)
        func status(on node: NodeID) throws -> GroupStatus {
            try #require(stage.simulation.status(of: "g", on: node))
        }
        stage.simulation.install(.old, on: 3)
        stage.simulation.restart(3)
        stage.expectSoon(stage.count(on: 3) == 21, within: .seconds(20))
        #expect(end(stage, split(stage, on: leader)).isDone)
        #expect(stage.write(on: leader, isNew: true).isDone)
        stage.wait(milliseconds: 10_000)
        let (halted, before) = try (status(on: 3), status(on: leader))
        #expect(halted.state == .halted && halted.splitOff != nil && before.splitOff == nil)

        stage.wait(milliseconds: 10_000)
        let after = try status(on: leader)
        #expect(after.commitIndex == before.commitIndex)

        stage.simulation.install(.current, on: 3)
        stage.simulation.restart(3)
        stage.expectSoon(
            stage.count(on: 3) == 12 && stage.simulation.status(of: "g", on: 3)?.splitOff == nil,
            within: .seconds(20))
        stage.curtain()
    }

    @Test func `leadership moves in the turn of the split`() {
        for seed in 1...6 {
            let stage = stage(seed: UInt64(seed))
            let leader = stage.elect()
            let request = split(stage, on: leader)
            stage.simulation.run(for: .milliseconds(UInt64(seed)))
            stage.simulation.stepDown("g", on: leader)
            guard end(stage, request).isDone else {
                // It may have been refused or overwritten: then it is ordered again.
                stage.elect()
                stage.wait(milliseconds: 500)
                if stage.simulation.owned(by: "g", on: stage.elect())?.epoch == .first {
                    #expect(end(stage, split(stage, on: stage.elect())).isDone)
                }
                check(stage)
                continue
            }
            check(stage)
            stage.curtain()
        }
    }

    /// The client didn't hear the answer, and its key has moved since.
    @Test func `a session's command takes effect once, although its retry goes to the new group`() {
        let stage = stage()
        let leader = stage.elect()
        let session = SessionID(7)
        let opened = stage.simulation.changeSessions(
            on: leader, group: "g", .open(session, ttlMilliseconds: 3_600_000))
        _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(opened) }
        func attempt(_ group: String, on node: NodeID) -> RequestOutcome<UInt64> {
            stage.end(
                of: stage.simulation.propose(
                    on: node, group: group, AuditLog.Command(id: Stage.upperHalf + 5_000),
                    session: SessionTag(session: session, sequence: 1),
                    route: stage.route(group, on: node)))
        }
        let first = attempt("g", on: leader)
        #expect(first.isDone)
        #expect(end(stage, split(stage, on: leader)).isDone)
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        let next = stage.elect("h")
        #expect(attempt("h", on: next).value == first.value)
        for node in stage.nodes {
            stage.expectSoon(stage.count(on: node, "h") == 11, within: .seconds(20))
        }
        stage.reached(.sessionRepeats)
        stage.curtain()
    }

    @Test func `a new group can be split before the old one may drop its log`() {
        let stage = Stage(groups: ["g", "h", "i"], voters: [[1, 2, 3], [], []]) {
            $0.disk.snapshotDelay = 50_000_000...100_000_000
        }
        let leader = stage.lead(1)
        let owned = stage.simulation.own(KeyPart(allOf: .key), by: "g", on: leader)
        #expect(end(stage, owned).isDone)
        #expect(stage.end(of: stage.propose(on: leader, isUpper: true).request).isDone)
        #expect(end(stage, split(stage, on: leader)).isDone)
        let next = stage.elect("h")
        let quarter = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf + 1 << 62))!
        let second = stage.simulation.split(
            "h", off: quarter, into: "i", at: Epoch(2), on: next)
        #expect(end(stage, second).isDone)
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect("i")
        stage.curtain()
    }

    /// The parent's snapshot is from before the split, so each restart repeats it.
    @Test func `a new group that was removed doesn't come back with a repeated split`() {
        let stage = stage { $0.snapshots.entryLimit = 1_000_000 }
        let leader = stage.elect()
        #expect(end(stage, split(stage, on: leader)).isDone)
        check(stage)
        stage.simulation.removeGroup("h")
        stage.wait(milliseconds: 500)
        stage.forget("h")
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        stage.elect()
        stage.wait(milliseconds: 1_000)
        for node in stage.nodes { #expect(stage.simulation.machine(of: "h", on: node) == nil) }
        #expect(stage.simulation.violations.isEmpty)
    }

    @Test
    func `where the new group's name is taken it can't live, but it lives on the other nodes`() {
        let stage = Stage(groups: ["g", "h"], voters: [[1, 2, 3], [3]])
        let leader = stage.lead(1)
        stage.elect("h")
        let owned = stage.simulation.own(KeyPart(allOf: .key), by: "g", on: leader)
        #expect(end(stage, owned).isDone)
        #expect(stage.end(of: stage.propose(on: leader, isUpper: true).request).isDone)
        #expect(end(stage, split(stage, on: leader)).isDone)
        stage.expectSoon(
            [1, 2].contains { stage.role($0, "h") == .leader }, within: .seconds(20))
        for node in [1, 2] as [NodeID] {
            stage.expectSoon(stage.count(on: node, "h") == 1, within: .seconds(20))
        }
        stage.reached(.childrenHomeless)
        #expect(stage.simulation.violations.isEmpty)
    }
}
