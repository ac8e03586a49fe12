import RaftCore
import Testing

@testable import KraftEngine
@testable import KraftTestKit

@Suite("Scenarios: deadlines, and wall clocks that jump")
struct TimeScenarios {
    private func machines(_ stage: Stage) -> [AuditLog] {
        stage.nodes.compactMap { stage.simulation.machine(of: "g", on: $0) }
    }

    private func answers(_ stage: Stage, _ id: UInt64) -> [AuditLog.Answer] {
        machines(stage).map { $0.answer(.contains(id)) }
    }

    @Test("A deadline is met on all replicas although nobody writes, and then the group rests")
    func withoutWrites() {
        let stage = Stage()
        let leader = stage.elect()
        let id = stage.expiring(on: leader, afterMillis: 700)
        stage.wait(milliseconds: 600)
        #expect(answers(stage, id) == Array(repeating: .contains(true), count: 3))
        stage.wait(milliseconds: 300)
        #expect(answers(stage, id) == Array(repeating: .expired, count: 3))
        stage.reached(.machinesAdvanced)
        let commit = stage.commit(leader)
        stage.wait(milliseconds: 60_000)
        #expect(stage.commit(leader) == commit, "an idle group writes nothing")
        stage.curtain()
    }

    @Test("What is due at once is done bit by bit, by as many entries as it takes")
    func many() {
        let stage = Stage()
        let leader = stage.elect()
        for _ in 0..<40 { stage.expiring(on: leader, afterMillis: 500, isAwaited: false) }
        stage.wait(milliseconds: 1_000)
        #expect(machines(stage).allSatisfy { $0.expiringCount == 0 && $0.ids.count == 40 })
        stage.reached(.machinesAdvanced, atLeast: 10)
        stage.curtain()
    }

    @Test(
        "A leader's wall clock that jumps expires nothing and revives nothing, nor does its successor",
        arguments: [Duration.seconds(3 * 3_600), .seconds(-2 * 86_400)])
    func jump(by span: Duration) {
        let stage = Stage()
        let leader = stage.elect()
        let short = stage.expiring(on: leader, afterMillis: 500)
        let long = stage.expiring(on: leader, afterMillis: 3_600_000)
        stage.wait(milliseconds: 700)
        stage.simulation.jumpWallClock(of: leader, by: span)
        stage.wait(milliseconds: 5_000)
        let later = stage.expiring(on: leader, afterMillis: 500)
        stage.wait(milliseconds: 700)
        for id in [short, later] {
            #expect(answers(stage, id) == Array(repeating: .expired, count: 3))
        }
        stage.simulation.crash(leader)
        let successor = stage.elect(of: stage.others(than: leader))
        #expect(stage.write(on: successor).isDone)
        stage.simulation.restart(leader)
        stage.wait(milliseconds: 2_000)
        stage.lead(leader)
        #expect(stage.write(on: leader).isDone)
        stage.wait(milliseconds: 500)
        #expect(answers(stage, long) == Array(repeating: .contains(true), count: 3))
        #expect(answers(stage, short) == Array(repeating: .expired, count: 3))
        stage.reached(.wallClockJumps)
        stage.curtain()
    }

    @Test("All nodes start again, one of them with a wrong wall clock: nothing expires early")
    func startTogether() {
        for seed in 1...6 {
            let stage = Stage(seed: UInt64(seed)) { $0.snapshots.entryLimit = 5 }
            let leader = stage.elect()
            let long = stage.expiring(on: leader, afterMillis: 3_600_000)
            // So many that the command is only in the snapshot.
            for _ in 0..<20 { stage.write(on: leader) }
            stage.simulation.jumpWallClock(of: 2, by: .seconds(3 * 3_600))
            for node in stage.nodes { stage.simulation.kill(node) }
            for node in stage.nodes { stage.simulation.restart(node) }
            stage.lead(2)
            #expect(stage.write(on: 2).isDone)
            let short = stage.expiring(on: 2, afterMillis: 500)
            stage.wait(milliseconds: 1_000)
            #expect(answers(stage, long) == Array(repeating: .contains(true), count: 3))
            #expect(answers(stage, short) == Array(repeating: .expired, count: 3))
            stage.curtain()
        }
    }

    @Test("A read that begins after a deadline doesn't see what has expired, through any node")
    func reads() {
        for seed in 1...20 {
            let stage = Stage(seed: UInt64(seed)) {
                $0.timing.leaseDuration = .milliseconds(300)
                // Ticks come so late that only a read can be the first to notice the deadline.
                $0.clock.tickLateness = 0...20_000_000
            }
            let leader = stage.elect()
            let id = stage.expiring(on: leader, afterMillis: 400)
            guard let deadline = stage.simulation.machine(of: "g", on: leader)?.nextDeadline else {
                Issue.record("no deadline")
                return
            }
            // The leader knows the time from beats, in whole milliseconds, so it is a few behind.
            let host = stage.simulation.nodes[stage.simulation.position(of: leader)]
            while host.box?.engine.clock.time(at: stage.simulation.instant(host)) ?? .never
                < deadline
            {
                stage.simulation.run(for: .microseconds(500))
            }
            #expect(stage.simulation.wallClock <= deadline + .milliseconds(4), "seed \(seed)")
            for node in stage.nodes {
                for freshness in [ReadFreshness.linearizable, .lease] {
                    #expect(stage.look(for: id, on: node, freshness) == .expired, "seed \(seed)")
                }
            }
            stage.curtain()
        }
    }

    @Test("A read never sees what has expired while all nodes were down")
    func expiredMeanwhile() {
        for seed in 1...10 {
            let stage = Stage(seed: UInt64(seed)) { $0.timing.leaseDuration = .milliseconds(300) }
            let leader = stage.elect()
            let id = stage.expiring(on: leader, afterMillis: 3_000)
            for node in stage.nodes { stage.simulation.kill(node) }
            stage.wait(milliseconds: 5_000)
            for node in stage.nodes { stage.simulation.restart(node) }
            // As early as it can be, before any write.
            let node = stage.nodes[seed % 3]
            let freshness = seed % 2 == 0 ? ReadFreshness.linearizable : .lease
            var answer: AuditLog.Answer?
            for _ in 0..<2_000 where answer == nil {
                answer = stage.look(for: id, on: node, freshness)
                if answer == nil { stage.simulation.run(for: .microseconds(500)) }
            }
            #expect(answer == .expired, "seed \(seed)")
            stage.curtain()
        }
    }

    @Test("A wrong wall clock that only one group had to trust doesn't affect the others")
    func contained() {
        let stage = Stage(groups: ["g", "alone"], voters: [[1, 2, 3], [3]])
        let leader = stage.elect()
        let long = stage.expiring(on: leader, afterMillis: 3_600_000)
        stage.elect("alone")
        for node in stage.nodes { stage.simulation.kill(node) }
        stage.simulation.jumpWallClock(of: 3, by: .seconds(86_400))
        stage.simulation.restart(3)
        stage.elect("alone")
        #expect(stage.write(on: 3, "alone").isDone)
        for node in [NodeID(1), 2] { stage.simulation.restart(node) }
        for node in stage.nodes { #expect(stage.write(on: stage.lead(node)).isDone) }
        stage.wait(milliseconds: 500)
        #expect(answers(stage, long) == Array(repeating: .contains(true), count: 3))
        stage.curtain()
    }

    /// Five nodes start again, the first with a wall clock that is two days behind. For now, the
    /// nodes after `first` stay down. Three nodes hold `new`, in which nothing has been written yet.
    private func startedWithWrongClock(first count: Int) -> Stage {
        let stage = Stage(nodes: 5, groups: ["g", "new"], voters: [[1, 2, 3, 4, 5], [1, 2, 3]])
        stage.elect()
        stage.elect("new")
        for node in stage.nodes { stage.simulation.kill(node) }
        stage.simulation.jumpWallClock(of: 1, by: .seconds(-2 * 86_400))
        for node in stage.nodes.prefix(count) { stage.simulation.restart(node) }
        stage.lead(1, "new")
        return stage
    }

    @Test("A group doesn't begin in the past because its first leader's wall clock is behind")
    func beginsInTime() {
        let stage = startedWithWrongClock(first: 2)
        let (request, id) = stage.propose(
            on: 1, "new", lifetimeMillis: 3_600_000, timeoutMillis: 8_000)
        stage.wait(milliseconds: 1_000)
        #expect(!stage.simulation.isEnded(request), "two clocks that differ don't tell the time")
        for node in [NodeID(3), 4, 5] { stage.simulation.restart(node) }
        #expect(stage.end(of: request).isDone)
        let deadline = stage.simulation.machine(of: "new", on: 1)?.nextDeadline ?? .zero
        #expect(deadline > stage.simulation.wallClock + .seconds(3_590))
        stage.wait(milliseconds: 5_000)
        #expect(stage.write(on: 2, "new").isDone)
        #expect(stage.holds(id, on: 1, "new"), "it has expired early")
        stage.curtain()
    }

    @Test("If nobody can tell the time, a group waits for ten seconds, and then goes on")
    func waitsInVain() {
        let stage = startedWithWrongClock(first: 2)
        let (request, _) = stage.propose(on: 1, "new", timeoutMillis: 20_000)
        stage.wait(milliseconds: 7_000)
        #expect(!stage.simulation.isEnded(request))
        stage.wait(milliseconds: 4_000)
        #expect(stage.simulation.outcome(of: request).isDone)
        stage.curtain()
    }

    @Test("A node that starts again learns the time at once from one that knows it")
    func learnsTime() {
        let stage = startedWithWrongClock(first: 5)
        #expect(stage.write(on: 1, "new").isDone)
        for node in [NodeID(2), 3, 4, 5] { stage.simulation.kill(node) }
        stage.simulation.restart(2)
        stage.lead(2, "new")
        #expect(stage.write(on: 2, "new", timeoutMillis: 500).isDone)
        stage.curtain()
    }

    @Test("A session lives by the same clock: a jump doesn't end it, its time does")
    func sessions() {
        let stage = Stage()
        let leader = stage.elect()
        func change(_ change: SessionChange) -> RequestOutcome<[UInt8]> {
            let request = stage.simulation.changeSessions(on: leader, group: "g", change)
            _ = stage.simulation.run(atMost: .seconds(10)) { stage.simulation.isEnded(request) }
            return stage.simulation.sessionOutcome(of: request)
        }
        let (long, short) = (SessionID(7), SessionID(8))
        #expect(change(.open(long, ttlMilliseconds: 3_600_000)).isDone)
        #expect(change(.open(short, ttlMilliseconds: 1_000)).isDone)
        stage.simulation.jumpWallClock(of: leader, by: .seconds(3 * 3_600))
        stage.wait(milliseconds: 1_500)
        guard case .done(_, let missing) = change(.touch([long, short])) else {
            Issue.record("no answer")
            return
        }
        #expect(missing == [8, 0, 0, 0, 0, 0, 0, 0])
        stage.curtain()
    }
}

extension Stage {
    /// Proposes a command that expires, and returns its id.
    @discardableResult
    fileprivate func expiring(
        on node: NodeID, afterMillis lifetime: UInt64, isAwaited: Bool = true
    ) -> UInt64 {
        let (request, id) = propose(on: node, lifetimeMillis: lifetime)
        if isAwaited { #expect(end(of: request).isDone) }
        return id
    }

    fileprivate func look(
        for id: UInt64, on node: NodeID, _ freshness: ReadFreshness
    ) -> AuditLog.Answer? {
        let request = simulation.read(
            on: node, group: "g", .contains(id), freshness: freshness, timeout: .seconds(5))
        _ = simulation.run(atMost: .seconds(10)) { simulation.isEnded(request) }
        guard case .done(_, let answer) = simulation.answer(of: request) else { return nil }
        return answer
    }
}
