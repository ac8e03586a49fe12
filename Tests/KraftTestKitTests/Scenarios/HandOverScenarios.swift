import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

/// Group `g` owns the lower half of all keys and `h` the upper half. They have no node in common, unless a
/// test says otherwise.
@Suite struct HandOverScenarios {
    private static let lower = KeyPart(.key, from: [], to: AuditLog.key(of: Stage.upperHalf))!
    private static let upper = KeyPart(.key, from: AuditLog.key(of: Stage.upperHalf))!
    /// The commands 6 to 10 of those that `stage` writes to `g`.
    private static let some = KeyPart(.key, from: AuditLog.key(of: 6), to: AuditLog.key(of: 11))!

    private let givers: [NodeID] = [1, 2, 3]
    private let receivers: [NodeID] = [4, 5, 6]

    /// Both groups have ten commands.
    private func stage(
        seed: UInt64 = 1, receivers: [NodeID]? = nil,
        _ configure: (inout SimulationOptions) -> Void = { _ in }
    ) -> Stage {
        let stage = Stage(
            seed: seed, nodes: 6, groups: ["g", "h"], voters: [givers, receivers ?? self.receivers]
        ) {
            $0.limits.commandSizeBytes = 256
            configure(&$0)
        }
        for (group, part) in [("g", HandOverScenarios.lower), ("h", HandOverScenarios.upper)] {
            let leader = stage.elect(group)
            #expect(end(stage, stage.simulation.own(part, by: group, on: leader)).isDone)
            let writes = (0..<10).map { _ in
                stage.propose(on: leader, group, isUpper: group == "h").request
            }
            for write in writes { #expect(stage.end(of: write).isDone) }
        }
        return stage
    }

    private func end(_ stage: Stage, _ request: RequestID) -> RequestOutcome<[UInt8]> {
        _ = stage.simulation.run(atMost: .seconds(20)) { stage.simulation.isEnded(request) }
        return stage.simulation.sessionOutcome(of: request)
    }

    @discardableResult
    private func give(
        _ stage: Stage, _ part: KeyPart = HandOverScenarios.some, from giver: String = "g",
        to receiver: String = "h",
        receiverEpoch: Epoch? = nil
    ) -> RequestID {
        let leader = stage.elect(giver)
        let epoch = receiverEpoch ?? stage.route(receiver, on: stage.elect(receiver))
        return stage.simulation.give(
            part, of: giver, at: stage.route(giver, on: leader) ?? .first, to: receiver, at: epoch,
            on: leader)
    }

    /// Waits until all of a group's nodes say that it owns this.
    private func expectOwned(
        _ part: KeyPart, by group: String, _ stage: Stage,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        stage.expectSoon(
            stage.simulation.holders(of: group).allSatisfy {
                stage.simulation.owned(by: group, on: $0)?.part == part
            }, within: .seconds(30), sourceLocation: sourceLocation)
    }

    private func expectMoved(_ stage: Stage, sourceLocation: SourceLocation = #_sourceLocation) {
        expectOwned(
            HandOverScenarios.upper.union(HandOverScenarios.some), by: "h", stage,
            sourceLocation: sourceLocation)
        expectOwned(
            HandOverScenarios.lower.subtracting(HandOverScenarios.some), by: "g", stage,
            sourceLocation: sourceLocation)
        for node in stage.simulation.holders(of: "h") {
            #expect(stage.count(on: node, "h") == 15, sourceLocation: sourceLocation)
            #expect(stage.holds(7, on: node, "h"), sourceLocation: sourceLocation)
        }
        for node in stage.simulation.holders(of: "g") {
            #expect(stage.count(on: node) == 5, sourceLocation: sourceLocation)
        }
    }

    // MARK: Moves

    @Test(arguments: [[4, 5, 6], [1, 2, 3], [3, 4, 5]] as [[NodeID]])
    func `keys move to a group on other nodes, on the same ones, and on some of them`(
        receivers: [NodeID]
    ) {
        let stage = stage(receivers: receivers)
        #expect(end(stage, give(stage)).isDone)
        expectMoved(stage)
        stage.reached(.partsGiven, atLeast: 3)
        stage.reached(.partsTaken, atLeast: 3)
        stage.curtain()
    }

    @Test func `a merge leaves a group without keys, which can take some again`() {
        let stage = stage()
        #expect(end(stage, give(stage, HandOverScenarios.lower)).isDone)
        expectOwned(KeyPart(allOf: .key), by: "h", stage)
        expectOwned(KeyPart(noneOf: .key), by: "g", stage)
        for node in receivers { #expect(stage.count(on: node, "h") == 20) }
        #expect(end(stage, give(stage, HandOverScenarios.some, from: "h", to: "g")).isDone)
        expectOwned(HandOverScenarios.some, by: "g", stage)
        for node in givers { #expect(stage.count(on: node, "g") == 5) }
        stage.curtain()
    }

    @Test func `keys that stay can be used while others are under way`() {
        let stage = stage()
        stage.simulation.partition(receivers)
        #expect(end(stage, give(stage)).isDone)
        stage.wait(milliseconds: 3_000)
        #expect(stage.write(on: stage.elect()).isDone)
        #expect(stage.simulation.owned(by: "h", on: 4)?.part == HandOverScenarios.upper)
        stage.simulation.heal()
        expectOwned(HandOverScenarios.upper.union(HandOverScenarios.some), by: "h", stage)
        stage.curtain()
    }

    // MARK: Undo

    @Test func `a receiver that has changed since declines, and the giver takes the part back`() {
        let stage = stage()
        #expect(end(stage, give(stage, receiverEpoch: Epoch(7))).isDone)
        stage.expectSoon(stage.simulation.coverage[.partsTakenBack] >= 3, within: .seconds(30))
        expectOwned(HandOverScenarios.lower, by: "g", stage)
        for node in givers { #expect(stage.count(on: node) == 10) }
        #expect(stage.simulation.owned(by: "h", on: 4)?.part == HandOverScenarios.upper)
        // The next one works.
        #expect(end(stage, give(stage)).isDone)
        expectMoved(stage)
        stage.curtain()
    }

    @Test func `two groups that give keys to each other at once both end with all keys`() {
        let stage = stage()
        let requests = [
            give(stage), give(stage, HandOverScenarios.upper, from: "h", to: "g"),
        ]
        for request in requests { #expect(end(stage, request).isDone) }
        // Each part arrives, or is taken back, on three nodes.
        stage.expectSoon(
            stage.simulation.coverage[.partsTaken] + stage.simulation.coverage[.partsTakenBack]
                >= 6, within: .seconds(30))
        let all = KeyPart(allOf: .key)
        stage.expectSoon(
            (stage.simulation.owned(by: "g", on: 1)?.part ?? HandOverScenarios.some).union(
                stage.simulation.owned(by: "h", on: 4)?.part ?? HandOverScenarios.some) == all,
            within: .seconds(30))
        stage.curtain()
    }

    // MARK: Faults

    @Test(arguments: SearchSize.sample(0..<24))
    func `the giver's leader dies in some step, and then the receiver's`(step: Int) {
        let stage = stage(seed: UInt64(200 + step))
        let request = give(stage)
        stage.wait(milliseconds: UInt64(step * 2))
        let giver = stage.simulation.leader(of: "g") ?? 1
        stage.simulation.crash(giver)
        stage.wait(milliseconds: UInt64(step * 3))
        let receiver = stage.simulation.leader(of: "h") ?? 4
        stage.simulation.crash(receiver)
        stage.wait(milliseconds: 2_000)
        stage.simulation.restart(giver)
        stage.simulation.restart(receiver)
        stage.elect()
        if !end(stage, request).isDone, stage.route("g", on: stage.elect()) == .first {
            #expect(end(stage, give(stage)).isDone)
        }
        expectMoved(stage)
        stage.curtain()
    }

    @Test(arguments: SearchSize.sample(0..<16))
    func `power fails on all nodes in some step`(steps: Int) {
        let stage = stage(seed: UInt64(300 + steps)) {
            $0.snapshots.entryLimit = 5
            $0.snapshots.tailEntries = 0
        }
        #expect(end(stage, give(stage)).isDone)
        for node in stage.nodes { stage.simulation.crash(node, atDiskStep: steps) }
        stage.wait(milliseconds: 500)
        stage.simulation.calmDisks()
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        expectMoved(stage)
        stage.curtain()
    }

    @Test func `the part survives in snapshots while the receiver has no quorum`() {
        let stage = stage {
            $0.snapshots.tailEntries = 0
            $0.snapshots.graceEntries = 0
        }
        let epoch = stage.route("h", on: 4)
        stage.simulation.crash(5)
        stage.simulation.crash(6)
        #expect(end(stage, give(stage, receiverEpoch: epoch)).isDone)
        let away = stage.others(than: stage.elect(), 4, 5, 6)[0]
        stage.simulation.crash(away)
        stage.load([stage.elect()], millis: 500)
        for node in givers where node != away {
            let request = stage.simulation.snapshot("g", on: node)
            _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(request) }
            #expect(stage.simulation.isDone(request))
        }
        for node in stage.nodes { stage.simulation.crash(node) }
        for node in stage.nodes { stage.simulation.restart(node) }
        expectOwned(HandOverScenarios.upper.union(HandOverScenarios.some), by: "h", stage)
        for node in receivers { #expect(stage.count(on: node, "h") == 15) }
        stage.curtain()
    }

    // MARK: Sessions

    /// The client didn't hear the answer, and its key has moved since.
    @Test func `a session's command takes effect once, although its key has moved twice`() {
        let stage = stage()
        let session = SessionID(7)
        let opened = stage.simulation.changeSessions(
            on: stage.elect(), group: "g", .open(session, ttlMilliseconds: 3_600_000))
        _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(opened) }
        func attempt(_ group: String) -> RequestOutcome<UInt64> {
            let leader = stage.elect(group)
            return stage.end(
                of: stage.simulation.propose(
                    on: leader, group: group, AuditLog.Command(id: 8_000),
                    session: SessionTag(session: session, sequence: 1),
                    route: stage.route(group, on: leader), mayMove: true))
        }
        let first = attempt("g")
        #expect(first.isDone)
        #expect(end(stage, give(stage, HandOverScenarios.lower)).isDone)
        expectOwned(KeyPart(allOf: .key), by: "h", stage)
        #expect(attempt("h").value == first.value)
        #expect(end(stage, give(stage, HandOverScenarios.lower, from: "h", to: "g")).isDone)
        expectOwned(HandOverScenarios.lower, by: "g", stage)
        #expect(attempt("g").value == first.value)
        for node in givers { #expect(stage.count(on: node) == 11) }
        #expect(stage.simulation.machine(of: "g", on: 1)?.hasFallen == false)
        stage.curtain()
    }
}
