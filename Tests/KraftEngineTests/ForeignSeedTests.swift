import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Node 4 has begun a cluster of its own, and is started again with seeds.
struct ForeignSeedTests {
    private let net = TestNet()

    private func verdict(seeds: [String]) throws -> (isRefused: Bool, isChecking: Bool) {
        try net.start(4, seeds: seeds, founding: Founding(members: [4])) { $0.onlyFinds = true }
        net.run(for: .milliseconds(300))
        var verdict = (false, false)
        try net.act(4) { engine, _ in
            #expect(engine.isOutvoted == (engine.foreignCluster != nil))
            verdict = (engine.isOutvoted, engine.isCheckingSeeds)
        }
        return verdict
    }

    @Test(arguments: ["net", "other"])
    func `a cluster of one serves nothing if any seed is in another cluster`(clusterID: String)
        throws
    {
        try net.start(1, founding: Founding(members: [1])) { $0.clusterID = clusterID }
        #expect(try verdict(seeds: ["nowhere", "node-4", "node-1"]) == (true, false))
        #expect(try verdict(seeds: []) == (false, false))
    }

    @Test func `it serves if its seeds are itself, silent, or waiting to join`() throws {
        try net.start(5, seeds: ["nowhere"])
        #expect(try verdict(seeds: ["nowhere", "node-4", "node-5"]) == (false, false))
    }
}
