import KraftEngine
import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftTestKit

/// Has one deadline, which can't be postponed.
private struct Alarm: StateMachine, Codable, BinaryCodable {
    var nextDeadline: GroupTime?

    mutating func apply(_ seconds: Int, at context: ApplyContext) -> Bool {
        nextDeadline = context.time + .seconds(seconds)
        return true
    }

    func answer(_ query: Bool) -> Bool { nextDeadline != nil }

    mutating func advance(at context: ApplyContext) {
        if nextDeadline ?? .never <= context.time { nextDeadline = nil }
    }
}

/// A store that has taken writes while all wall clocks were ahead. They are right again.
private final class StoreAhead {
    let simulation: Simulation<KeyValueStore>
    private let key: KeyValueStore.Key

    init(seconds: Int, nodes: Int, restarts: Bool) throws {
        key = try #require(KeyValueStore.Key("k"))
        var options = SimulationOptions()
        options.snapshots.entryLimit = 20
        simulation = Simulation(seed: 1, nodes: nodes, groups: ["g"], options: options) { _ in
            KeyValueStore()
        }
        simulation.run(for: .seconds(2))
        guard seconds != 0 else { return }
        setClocks(by: seconds, restarts: true)
        put(.never)
        setClocks(by: -seconds, restarts: restarts)
    }

    deinit { simulation.close() }

    func setClocks(by seconds: Int, restarts: Bool) {
        for node in simulation.nodeIDs {
            if restarts { simulation.kill(node) }
            simulation.jumpWallClock(of: node, by: .seconds(seconds))
        }
        guard restarts else { return simulation.run(for: .seconds(3)) }
        for node in simulation.nodeIDs { simulation.restart(node) }
    }

    /// After a restart, the write comes as early as it can.
    func put(_ expiry: KeyValueStore.Expiry) {
        for _ in 0..<1_000 {
            let request = simulation.propose(
                on: 1, group: "g", .put(key, value: [], expiry: expiry))
            _ = simulation.run(atMost: .seconds(10)) { self.simulation.isEnded(request) }
            if simulation.outcome(of: request).isDone { return }
            simulation.run(for: .milliseconds(1))
        }
        Issue.record("the store takes no write")
    }

    /// Nil if the key is gone.
    func expiry() -> GroupTime? {
        let request = simulation.read(on: 1, group: "g", .expiry(key))
        _ = simulation.run(atMost: .seconds(10)) { self.simulation.isEnded(request) }
        #expect(simulation.answer(of: request).isDone)
        guard case .expiry(let time, _) = simulation.answer(of: request).value else { return nil }
        return time
    }

    var leadMilliseconds: UInt64 {
        let node = simulation.nodes[0]
        return node.box?.engine.greatestClockLead(now: simulation.instant(node))?.milliseconds ?? 0
    }
}

@Suite("A group whose clock is ahead of the wall clocks")
struct WrongClockTests {
    @Test(arguments: [(7_200, 1), (20 * 365 * 86_400, 3)], [true, false])
    func `a key expires at the time that its client has named`(
        cluster: (seconds: Int, nodes: Int), restarts: Bool
    ) throws {
        let store = try StoreAhead(
            seconds: cluster.seconds, nodes: cluster.nodes, restarts: restarts)
        let end: GroupTime = store.simulation.wallClock + .seconds(5)
        store.put(.at(end))
        #expect(store.expiry() == end)
        #expect(abs(Int(store.leadMilliseconds / 1_000) - cluster.seconds) < 5)
        store.simulation.run(for: Nanoseconds(end - store.simulation.wallClock - .milliseconds(50)))
        #expect(store.expiry() != nil)
        store.simulation.run(for: .milliseconds(300))
        #expect(store.expiry() == nil)
    }

    @Test(arguments: [1, 3])
    func `a read that has the lead logged anew is answered without a write`(nodes: Int) throws {
        let store = try StoreAhead(seconds: 7_200, nodes: nodes, restarts: true)
        let end: GroupTime = store.simulation.wallClock + .seconds(600)
        store.put(.at(end))
        store.simulation.run(for: .seconds(20))
        let lead: UInt64? = store.simulation.machine(of: "g", on: 1)?.clockLeadMilliseconds
        #expect(store.expiry() == end)
        let logged: UInt64? = store.simulation.machine(of: "g", on: 1)?.clockLeadMilliseconds
        #expect((101..<300).contains(try #require(lead) - #require(logged)))
    }

    @Test func `a time that was named while the clocks were behind follows them`() throws {
        let store = try StoreAhead(seconds: 0, nodes: 3, restarts: false)
        store.setClocks(by: -7_200, restarts: false)
        let end: GroupTime = store.simulation.wallClock + .seconds(5)
        store.put(.at(end))
        store.setClocks(by: 7_200, restarts: false)
        store.simulation.run(for: .seconds(3))
        // Nobody has read the key.
        #expect(store.simulation.machine(of: "g", on: 1)?.keyCount == 0)
    }

    @Test(arguments: [("right", "ahead"), ("ahead", "right")])
    func `named times stay when keys move between groups whose clocks differ`(
        giver: String, receiver: String
    ) throws {
        let parts: [String: KeyPart] = [
            "right": try #require(KeyPart(.key, from: [], to: Array("m".utf8))),
            "ahead": try #require(KeyPart(.key, from: Array("m".utf8))),
        ]
        let keys: [String: KeyBytes] = [
            "right": try #require(KeyBytes("a")), "ahead": try #require(KeyBytes("x")),
        ]
        let voters: (GroupName) -> [NodeID] = { $0.string == "right" ? [1, 2, 3] : [3] }
        let simulation = Simulation(
            seed: 1, nodes: 3, groups: ["right", "ahead"], options: SimulationOptions(),
            voters: voters
        ) { _ in KeyValueStore() }
        defer { simulation.close() }
        func end(_ request: RequestID) {
            #expect(simulation.run(atMost: .seconds(20)) { simulation.isEnded(request) })
        }
        func put(_ expiry: KeyValueStore.Expiry, in group: String) throws {
            end(
                simulation.propose(
                    on: 3, group: group, .put(try #require(keys[group]), value: [], expiry: expiry),
                    route: simulation.owned(by: group, on: 3)?.epoch))
        }
        simulation.run(for: .seconds(3))
        // Node 3 starts alone, and has to believe its wall clock.
        for node in simulation.nodeIDs { simulation.kill(node) }
        simulation.jumpWallClock(of: 3, by: .seconds(3_600))
        simulation.restart(3)
        simulation.run(for: .seconds(3))
        try put(.never, in: "ahead")
        simulation.jumpWallClock(of: 3, by: .seconds(-3_600))
        for node in [NodeID(1), 2] { simulation.restart(node) }
        simulation.run(for: .seconds(3))
        let time: GroupTime = simulation.wallClock + .seconds(10)
        for group in [giver, receiver] {
            end(simulation.own(try #require(parts[group]), by: group, on: 3))
            try put(.at(time), in: group)
        }
        end(simulation.give(try #require(parts[giver]), of: giver, at: .first, to: receiver, on: 3))
        simulation.run(for: Nanoseconds(time - simulation.wallClock - .milliseconds(200)))
        #expect(simulation.machine(of: receiver, on: 3)?.keyCount == 2)
        simulation.run(for: .seconds(1))
        #expect(simulation.machine(of: receiver, on: 3)?.keyCount == 0)
    }

    @Test func `a single node follows no jump that would end a deadline early`() {
        let simulation = Simulation(seed: 1, nodes: 1, groups: ["g"], options: SimulationOptions())
        {
            _ in Alarm()
        }
        defer { simulation.close() }
        simulation.run(for: .seconds(2))
        _ = simulation.propose(on: 1, group: "g", 30)
        simulation.run(for: .seconds(1))
        simulation.jumpWallClock(of: 1, by: .seconds(7_200))
        // An idle node doesn't look at its wall clock.
        func readEachSecond(count: Int) {
            for _ in 0..<count {
                _ = simulation.read(on: 1, group: "g", true)
                simulation.run(for: .seconds(1))
            }
        }
        readEachSecond(count: 20)
        #expect(simulation.machine(of: "g", on: 1)?.nextDeadline != nil)
        // The deadline passes, and the clock follows.
        readEachSecond(count: 15)
        _ = simulation.propose(on: 1, group: "g", 30)
        simulation.run(for: .seconds(1))
        let deadline: GroupTime? = simulation.machine(of: "g", on: 1)?.nextDeadline
        #expect(deadline ?? .zero > simulation.wallClock + .seconds(7_200))
    }

    @Test func `a replica learns the lead from a snapshot`() throws {
        let store = try StoreAhead(seconds: 7_200, nodes: 3, restarts: true)
        store.simulation.kill(3)
        let end: GroupTime = store.simulation.wallClock + .seconds(600)
        for _ in 0..<50 { store.put(.at(end)) }
        store.simulation.restart(3)
        store.simulation.run(for: .seconds(1))
        store.simulation.kill(3)
        store.simulation.restart(3)
        store.simulation.run(for: .seconds(1))
        let replica = try #require(store.simulation.machine(of: "g", on: 3))
        #expect(Array("k".utf8).withUnsafeBytes(replica.expiry) == end)
        #expect(replica.digest() == store.simulation.machine(of: "g", on: 1)?.digest())
    }

    @Test func `it catches up under load, and keys live no shorter`() throws {
        let store = try StoreAhead(seconds: 3, nodes: 1, restarts: true)
        store.put(.after(milliseconds: 400_000))
        let end: GroupTime = store.simulation.wallClock + .seconds(400)
        let lead: UInt64 = store.leadMilliseconds
        for _ in 0..<300 { store.put(.unchanged) }
        #expect(lead > 0 && store.leadMilliseconds <= lead)
        store.simulation.run(for: .seconds(300))
        #expect(store.leadMilliseconds == 0)
        #expect((end...(end + .seconds(3))).contains(try #require(store.expiry())))
    }
}
