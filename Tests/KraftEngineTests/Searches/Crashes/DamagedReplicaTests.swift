import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine
@testable import KraftTestKit

@Suite("Damaged replicas")
struct DamagedReplicaTests {
    @Test(
        "One neither votes nor acknowledges, until others have replaced it",
        arguments: UInt64(1)...8)
    func silent(seed: UInt64) throws {
        let name = try #require(GroupName("trio"))
        let life = try CrashableCluster(seed: seed)
        try life.create([name.string], on: [1, 2, 3])
        #expect(try life.run(atMost: 10_000) { life.leader(of: name) != nil })
        for _ in 0..<30 {
            try life.propose(name, on: life.leader(of: name) ?? 0, padding: 400)
            try life.settle()
        }
        let after = CrashableCluster(after: life, .kept, seed: seed << 20)
        after.toleratesDamage = true
        // The padding of a command.
        #expect(after.disks[0].decay(within: Array(repeating: UInt8(2 * seed + 1), count: 100)))
        #expect(try after.startVictim(.any))
        try #require(after.nodes[0].engine.rare.damagesFound > 0)
        try after.startOthers()
        // It may have acknowledged what it lost: of the two that talk only one may be counted.
        after.isolate(2, true)
        for _ in 0..<100 {
            try after.run(milliseconds: 100)
            try #require(after.leader(of: name) == nil, "it voted")
        }
        after.isolate(2, false)
        try CrashProof.expectLife(of: after)
    }
}
