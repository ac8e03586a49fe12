import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

/// An `AuditLog` that can't postpone its deadlines.
private struct FixedLog: SplittableStateMachine, BinaryCodable {
    var log = AuditLog()

    init(_ log: AuditLog = AuditLog()) { self.log = log }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        log = try AuditLog(from: &reader)
    }
    func encode(into writer: inout ByteWriter) { log.encode(into: &writer) }

    mutating func apply(_ command: AuditLog.Command, at context: ApplyContext) -> UInt64 {
        log.apply(command, at: context)
    }
    var nextDeadline: GroupTime? { log.nextDeadline }
    mutating func advance(at context: ApplyContext) { log.advance(at: context) }
    func answer(_ query: AuditLog.Query) -> AuditLog.Answer { log.answer(query) }
    func digest() -> UInt64 { log.digest() }
    mutating func split(off part: KeyPart) -> FixedLog { FixedLog(log.split(off: part)) }
    mutating func absorb(_ part: FixedLog) { log.absorb(part.log) }
}

/// Two groups: `right` has the command 1, and `ahead`, whose clock is an hour ahead, the command 101.
private final class TwoClocks<Machine: SplittableStateMachine>
where
    Machine.Command == AuditLog.Command, Machine.Query == AuditLog.Query,
    Machine.Answer == AuditLog.Answer
{
    let simulation: Simulation<Machine>
    private let parts: [String: KeyPart]

    /// - `lifetime`: of both commands, in milliseconds.
    init(lifetime: UInt64?, _ make: @escaping () -> Machine) throws {
        parts = [
            "right": try #require(KeyPart(.key, from: [], to: AuditLog.key(of: 100))),
            "ahead": try #require(KeyPart(.key, from: AuditLog.key(of: 100))),
        ]
        let voters: (GroupName) -> [NodeID] = { $0.string == "right" ? [1, 2, 3] : [3] }
        simulation = Simulation(
            seed: 1, nodes: 3, groups: ["right", "ahead"], options: SimulationOptions(),
            voters: voters
        ) { _ in make() }
        simulation.run(for: .seconds(3))
        // Node 3 starts alone, and has to believe its wall clock.
        for node in simulation.nodeIDs { simulation.kill(node) }
        simulation.jumpWallClock(of: 3, by: .seconds(3_600))
        simulation.restart(3)
        simulation.run(for: .seconds(3))
        write(100, to: "ahead", lifetime: nil)
        simulation.jumpWallClock(of: 3, by: .seconds(-3_600))
        for node in [NodeID(1), 2] { simulation.restart(node) }
        simulation.run(for: .seconds(3))
        for (group, id) in [("right", 1 as UInt64), ("ahead", 101)] {
            end(simulation.own(try #require(parts[group]), by: group, on: 3))
            write(id, to: group, lifetime: lifetime)
        }
    }

    deinit { simulation.close() }

    func end(_ request: RequestID) {
        #expect(simulation.run(atMost: .seconds(20)) { self.simulation.isEnded(request) })
    }

    private func write(_ id: UInt64, to group: String, lifetime: UInt64?) {
        let request = simulation.propose(
            on: 3, group: group, AuditLog.Command(id: id, lifetimeMilliseconds: lifetime),
            route: simulation.owned(by: group, on: 3)?.epoch)
        end(request)
        #expect(simulation.outcome(of: request).isDone)
    }

    func merge(_ giver: String, into receiver: String) throws {
        end(simulation.give(try #require(parts[giver]), of: giver, at: .first, to: receiver, on: 3))
    }

    /// What a group says about both commands.
    func answers(of group: String) -> [AuditLog.Answer?] {
        [1, 101].map { simulation.machine(of: group, on: 3)?.answer(.contains($0)) }
    }

    /// Returns the reply.
    @discardableResult
    func change(_ change: SessionChange, in group: String) -> [UInt8]? {
        let request = simulation.changeSessions(on: 3, group: group, change)
        end(request)
        return simulation.sessionOutcome(of: request).value
    }
}

@Suite("Scenarios: keys move between groups whose clocks differ")
struct HandOverClockScenarios {
    private static let directions = [("right", "ahead"), ("ahead", "right")]

    @Test(arguments: directions)
    func `keys and sessions of both groups keep the time that they have left`(
        giver: String, receiver: String
    ) throws {
        let groups = try TwoClocks(lifetime: 20_000) { AuditLog() }
        // Only the last one isn't used again.
        for (group, id) in [(giver, 1 as UInt64), (receiver, 3), (receiver, 4)] {
            groups.change(.open(SessionID(id), ttlMilliseconds: 20_000), in: group)
        }
        groups.simulation.run(for: .seconds(3))
        try groups.merge(giver, into: receiver)
        groups.simulation.run(for: .seconds(15))
        #expect(groups.change(.touch([SessionID(1), SessionID(3)]), in: receiver) == [])
        #expect(groups.answers(of: receiver) == [.contains(true), .contains(true)])
        groups.simulation.run(for: .seconds(3))
        #expect(groups.answers(of: receiver) == [.expired, .expired])
        #expect(groups.change(.touch([SessionID(4)]), in: receiver)?.first == 4)
        #expect(groups.simulation.violations.isEmpty)
    }

    @Test(arguments: directions)
    func `a machine that can't postpone its deadlines keeps its keys`(
        giver: String, receiver: String
    ) throws {
        let groups = try TwoClocks(lifetime: 20_000) { FixedLog() }
        try groups.merge(giver, into: receiver)
        groups.simulation.run(for: .seconds(5))
        #expect(groups.simulation.coverage[.partsTakenBack] > 0)
        #expect(groups.answers(of: "right") == [.contains(true), .contains(false)])
        #expect(groups.answers(of: "ahead") == [.contains(false), .contains(true)])
        #expect(groups.simulation.violations.isEmpty)
    }

    @Test(arguments: directions)
    func `without deadlines, the keys of such a machine move`(giver: String, receiver: String)
        throws
    {
        let groups = try TwoClocks(lifetime: nil) { FixedLog() }
        try groups.merge(giver, into: receiver)
        groups.simulation.run(for: .seconds(2))
        #expect(groups.answers(of: receiver) == [.contains(true), .contains(true)])
    }
}
