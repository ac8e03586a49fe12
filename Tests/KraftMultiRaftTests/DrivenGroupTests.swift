import KraftKeyValue
import Synchronization
import Testing

@testable import KraftCalls
@testable import KraftMultiRaft

@Suite(.hangLimit)
struct DrivenGroupTests {
    @Test func `contradictions are told ever more seldom, and in the end no more`() throws {
        var group = DrivenGroup(
            id: GroupID(1), name: try #require(GroupName("g")),
            box: MachineBox.wrapping(KeyValueStore()))
        #expect(
            (1...100).compactMap { _ in group.countContradiction() } == [1, 2, 4, 8, 16, 32, 64])
        group.contradictions = 1 << 31 - 1
        #expect((1...3).compactMap { _ in group.countContradiction() } == [1 << 31])
        group.contradictions = .max - 1
        #expect((1...5).compactMap { _ in group.countContradiction() } == [])
    }

    @Test func `a replica that is removed before it is open doesn't keep the next one closed`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let node = try await cluster.start(1)
            try await node.initializeCluster()
            let runtime = try #require(node.running?.shared)
            let again = try #require(GroupName("again"))
            let gone = try #require(GroupName("gone"))
            let isWaiting = Mutex(true)
            let error = await #expect(throws: KraftError.self) {
                try await runtime.result(of: OpeningCall(group: again)) { driver, call in
                    // All in one turn, so that nothing is durable yet.
                    DrivenGroupTests.open(again, driver, call)
                    DrivenGroupTests.open(gone, driver, OpeningCall(group: gone))
                    DrivenGroupTests.remove(again, driver)
                    DrivenGroupTests.remove(gone, driver)
                    driver.performEffects()
                    isWaiting.withLock { $0 = driver.opening[gone] != nil }
                    DrivenGroupTests.open(again, driver, OpeningCall(group: again))
                }
            }
            #expect(error?.code == .conflict)
            // The call above may end before the turn that it was made in.
            try await eventually("nobody waits for a group that is gone") {
                !isWaiting.withLock { $0 }
            }
            try await eventually("the next one is open") {
                (try? node.group("again", of: Counter.self)) != nil
            }
            #expect(try await node.group("again", of: Counter.self).propose(5) == 5)
            #expect(throws: KraftError.self) { try node.group("gone", of: Counter.self) }
        }
    }

    private static func open(_ name: GroupName, _ driver: NodeDriver, _ call: OpeningCall) {
        driver.openGroup(
            name, voters: [1], options: GroupOptions(), box: MachineBox.wrapping(Counter()),
            call: call)
    }

    /// Removes a group as the engine does by itself, without asking the driver.
    private static func remove(_ name: GroupName, _ driver: NodeDriver) {
        guard let slot = driver.engine.slot(of: name) else { return }
        driver.engine.removeGroup(slot, token: NodeDriver.localBit | 1, now: driver.now)
    }
}
