import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// A node whose groups all campaign at once: the turn must end before its peers take it for dead.
@Suite("Very many campaigns")
struct ManyCampaignsTests {
    @Test("a turn begins a limited number of campaigns, and the next turn continues at once")
    func bounded() throws {
        let groupCount = 2_500
        let configuration = EngineConfiguration(
            node: 1, clusterID: "many",
            peers: [.init(node: 2, address: "2"), .init(node: 3, address: "3")])
        let node = try TestNode(configuration, now: .zero)
        for number in 0..<groupCount { try node.open("g\(number)", voters: [1, 2, 3]) }
        try node.endTurn()
        try node.settle()
        // All time-outs have come, and the disk is idle.
        let late = Instant.zero + .seconds(10)
        node.now = late
        var campaigning = 0
        var turns = 0
        while campaigning < groupCount {
            try node.step(.tick)
            var now = 0
            for slot in node.engine.groups.slots
            where node.engine.groups[slot].raft.role != .follower {
                now += 1
            }
            #expect(now > campaigning, "a turn begins none")
            #expect(now - campaigning <= 1_024, "a turn begins \(now - campaigning)")
            campaigning = now
            turns += 1
            let wakeUp = node.engine.nextWakeUp
            if campaigning < groupCount { #expect(wakeUp <= late, "it doesn't go on at once") }
            guard turns < 10 else { break }
        }
        #expect(turns == 3)
    }
}
