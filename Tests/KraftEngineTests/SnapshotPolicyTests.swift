import RaftCore
import Testing

@testable import KraftEngine

@Suite struct SnapshotPolicyTests {
    @Test(
        .secondTier, arguments: [(false, 1, true), (false, 1 << 30, false), (true, 1 << 30, true)])
    func `only the default number of entries waits for a large state`(
        isChosen: Bool, stateBytes: Int, isDue: Bool
    ) throws {
        let node = try TestNode(groups: 1, limits: EngineConfiguration.LogLimits())
        node.removeMachine(node.slots[0])
        let (slot, now) = (node.slots[0], node.now)
        var policy = SnapshotPolicy()
        if isChosen { policy.entryLimit = 100_000 }
        func write() throws {
            for _ in 0..<101 {
                for _ in 0..<1_000 {
                    node.submit([1], to: slot, token: node.token(), timeout: .seconds(9))
                }
                try node.withEngine { $0.setSnapshotPolicy(slot, policy) }
            }
        }
        try write()
        try #require(node.captures.count == 1)
        let name = node.captures[0]
        try node.withEngine {
            $0.step(.snapshotCaptured(name, byteCount: UInt64(stateBytes)), now: now)
        }
        try write()
        #expect(node.captures.count == (isDue ? 2 : 1))
    }
}
