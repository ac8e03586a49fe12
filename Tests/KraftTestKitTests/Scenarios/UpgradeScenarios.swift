import KraftEngine
import KraftTestKit
import RaftCore
import Testing

/// Nodes that run different versions of the program, and commands that only the newer one knows.
@Suite("Scenarios of rolling upgrades")
struct UpgradeScenarios {
    private func install(_ program: ProgramVersion, _ stage: Stage, _ nodes: [NodeID]) {
        for node in nodes {
            stage.simulation.install(program, on: node)
            stage.simulation.restart(node)
        }
    }

    private func state(_ stage: Stage, _ node: NodeID) -> GroupStatus.State? {
        stage.simulation.status(of: "g", on: node)?.state
    }

    @Test("An old leader refuses a command that it can't decode, and no log ever holds it")
    func oldLeader() {
        let stage = Stage()
        install(.old, stage, [1, 2])
        stage.lead(1)
        for node in stage.nodes {
            guard case .refused(.malformed) = stage.write(on: node, isNew: true) else {
                Issue.record("not refused through node \(node)")
                continue
            }
            #expect(stage.write(on: node).isDone)
        }
        stage.wait(milliseconds: 500)
        for node in stage.nodes { #expect(stage.count(on: node) == 3) }
        stage.curtain()
    }

    @Test(
        "Old replicas stop before a command that they can't decode, and catch up once upgraded",
        arguments: SearchSize.sample(1...6))
    func oldFollowers(seed: UInt64) throws {
        let stage = Stage(seed: seed) { $0.snapshots.entryLimit = 20 }
        install(.old, stage, [1, 2])
        stage.lead(3)
        // In one batch, so that some of it is applied and some isn't.
        for number in 0..<9 { stage.propose(on: 3, isNew: number == 5) }
        stage.expectSoon(stage.count(on: 3) == 9)
        for node in [NodeID(1), 2] {
            stage.expectSoon(state(stage, node) == .halted)
            #expect(stage.count(on: node) == 5)
            let status = try #require(stage.simulation.status(of: "g", on: node))
            let halt = try #require(status.halt)
            #expect(halt.cause == .undecodable && halt.index == status.appliedIndex.next)
            #expect(halt.command == "Command of AuditLog")
            #expect(!stage.read(on: node, timeoutMillis: 500).isDone)
        }
        // They vote and store entries, and pass requests on.
        for node in stage.nodes { #expect(stage.write(on: node).isDone) }
        stage.load([3], millis: 300)
        #expect(stage.count(on: 1) == 5 && stage.count(on: 2) == 5)

        install(.current, stage, [1])
        stage.expectSoon(state(stage, 1) == .running && stage.count(on: 1) == stage.count(on: 3))
        stage.reached(.commandsUndecodable, atLeast: 2)
        stage.curtain()
    }

    @Test(
        "A leader that can't decode what an earlier one committed hands over",
        arguments: SearchSize.sample(1...6))
    func oldSuccessor(seed: UInt64) {
        let stage = Stage(seed: seed, nodes: 5)
        install(.old, stage, [1, 2])
        stage.lead(3)
        stage.simulation.partition([1, 2])
        stage.propose(on: 3, isNew: true)
        stage.wait(milliseconds: 300)
        stage.simulation.heal()
        stage.simulation.crash(3)
        stage.wait(electionTimeouts: 3)
        for _ in 0..<4 {
            stage.simulation.forceElection("g", on: 1)
            stage.wait(electionTimeouts: 2)
        }
        stage.elect(of: [4, 5])
        #expect(stage.write(on: 4).isDone)
        stage.curtain()
    }

    @Test(
        "A retry within a session gets the answer of before the stop",
        arguments: SearchSize.sample(1...4))
    func sessions(seed: UInt64) {
        let stage = Stage(seed: seed)
        install(.old, stage, [1])
        stage.lead(3)
        let simulation = stage.simulation
        simulation.changeSessions(
            on: 3, group: "g", .open(SessionID(9), ttlMilliseconds: 60_000))
        func propose(_ sequence: UInt64, isNew: Bool) -> RequestID {
            simulation.propose(
                on: 3, group: "g", AuditLog.Command(id: 1_000 + sequence, isNew: isNew),
                session: SessionTag(session: SessionID(9), sequence: sequence))
        }
        let first = (1...8).map { propose($0, isNew: $0 == 4) }.map { stage.end(of: $0).value }
        stage.expectSoon(state(stage, 1) == .halted)
        install(.current, stage, [1])
        stage.lead(1)
        let again = (1...8).map { propose($0, isNew: $0 == 4) }.map { stage.end(of: $0).value }
        #expect(first == again && !first.contains(nil))
        stage.curtain()
    }

    // MARK: Traps

    @Test(
        "All replicas trap at one command: each does so once, and the other groups go on",
        arguments: SearchSize.sample(1...6))
    func allTrap(seed: UInt64) throws {
        let stage = Stage(seed: seed, groups: ["g", "h"]) { $0.snapshots.entryLimit = 20 }
        install(.flawed, stage, stage.nodes)
        stage.elect("h")
        stage.load([1], millis: 200)
        stage.wait(milliseconds: 500)
        let before = stage.write(on: stage.elect()).value
        stage.propose(on: stage.elect(), isNew: true)
        for _ in 0..<12 {
            stage.wait(milliseconds: 500)
            for node in stage.nodes { stage.simulation.restart(node) }
        }
        for node in stage.nodes {
            stage.expectSoon(state(stage, node) == .halted)
            let halt = try #require(stage.simulation.status(of: "g", on: node)?.halt)
            #expect(halt.cause == .trapped && halt.command == "Command of AuditLog")
        }
        #expect(stage.simulation.coverage[.machinesTrapped] == 3)
        #expect(stage.simulation.leader(of: "g") == nil)
        stage.elect("h")
        for node in stage.nodes { #expect(stage.write(on: node, "h").isDone) }

        // Another start changes nothing. A fixed version and `startGroup` do.
        install(.current, stage, stage.nodes)
        stage.expectSoon(stage.simulation.isOpen)
        stage.wait(electionTimeouts: 4)
        #expect(stage.simulation.leader(of: "g") == nil)
        for node in stage.nodes { stage.simulation.startGroup("g", on: node) }
        let after = stage.write(on: stage.elect()).value
        #expect(after == before.map { $0 + 2 }, "the command that trapped took effect")
        stage.curtain()
    }

    @Test(
        "One replica traps: the others serve, and it votes and stores",
        arguments: SearchSize.sample(1...6))
    func oneTraps(seed: UInt64) {
        let stage = Stage(seed: seed)
        install(.flawed, stage, [1])
        stage.lead(2)
        #expect(stage.write(on: 2, isNew: true).isDone)
        stage.expectSoon(!stage.simulation.isRunning(1))
        stage.simulation.restart(1)
        stage.expectSoon(state(stage, 1) == .halted)
        stage.simulation.crash(3)
        stage.wait(electionTimeouts: 3)
        #expect(stage.write(on: 2).isDone, "with the vote of node 1")
        #expect(stage.write(on: 1).isDone, "through node 1")
        stage.simulation.forceElection("g", on: 1)
        stage.wait(electionTimeouts: 2)
        #expect(stage.elect() == 2)
        stage.curtain()
    }

    @Test("A flawed program that is started again traps again, and only then")
    func startedTooEarly() {
        let stage = Stage()
        install(.flawed, stage, [1])
        stage.lead(2)
        stage.write(on: 2, isNew: true)
        for round in 1...3 {
            stage.expectSoon(!stage.simulation.isRunning(1))
            #expect(stage.simulation.coverage[.machinesTrapped] == UInt64(round))
            stage.simulation.restart(1)
            stage.expectSoon(state(stage, 1) == .halted)
            stage.wait(milliseconds: 500)
            #expect(stage.simulation.isRunning(1))
            stage.simulation.startGroup("g", on: 1)
        }
        stage.curtain()
    }
}
