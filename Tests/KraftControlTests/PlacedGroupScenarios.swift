import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A group that was given to `place` can be deleted, and its name can be used again.
@Suite struct PlacedGroupScenarios {
    @Test(arguments: [true, false])
    func `a deleted group blocks no drain`(usesDeleteGroup: Bool) throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            try await cluster.changePolicy { $0.isBalancing = false }
            let id: GroupID = try await cluster.startProgram(on: cluster.nodes)
            let calls = cluster.node(4).cluster
            if usesDeleteGroup {
                try await calls.deleteGroup("visits").wait(timeout: .seconds(10))
            } else {
                for node in cluster.holders(of: id) {
                    #expect(cluster.listedID == id)
                    try await cluster.node(node).removeGroup("visits")
                }
            }
            #expect(cluster.holders(of: id).isEmpty)
            #expect(await errorCode { try await calls.deleteGroup("visits") } == .notFound)
            #expect(try await cluster.startProgram(on: cluster.nodes) != id)
            try await calls.deleteGroup("visits").wait(timeout: .seconds(10))
            try await calls.drain(3).wait(timeout: .seconds(60))
        }
    }

    @Test func `a group that is listed without any replica is deleted`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let id: GroupID = try await cluster.startProgram(on: cluster.nodes)
            for node in cluster.nodes {
                try await cluster.node(node).removeGroup(visits, id, isReplaced: false)
            }
            try await cluster.node(1).cluster.deleteGroup("visits").wait(timeout: .seconds(10))
            #expect(cluster.listedID == nil)
        }
    }

    @Test(arguments: [[3], [2, 3]] as [[NodeID]])
    func `nodes that were down begin the group again with the others`(down: [NodeID]) throws {
        try SimulatedCluster.runPlainly(nodes: 5) { cluster in
            try await cluster.changePolicy { $0.isBalancing = false }
            let calls = cluster.node(4).cluster
            let id: GroupID = try await cluster.startProgram(on: cluster.nodes)
            try await calls.setCopies(of: GroupName.directory.string, to: 5).wait()
            for node in down { cluster.crash(node) }
            try await calls.deleteGroup("visits", timeout: .seconds(20)).wait(timeout: .seconds(20))
            for node in down { cluster.restart(node) }
            #expect(try await cluster.startProgram(on: down + [1, 4, 5]) != id)
            #expect(cluster.holders(of: id).isEmpty)
        }
    }

    @Test func `a node that was down joins the group that has the name now`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let calls = cluster.node(1).cluster
            var id: GroupID = try await cluster.startProgram(on: cluster.nodes)
            cluster.crash(3)
            for _ in 0..<2 {
                try await calls.deleteGroup("visits").wait(timeout: .seconds(20))
                id = try await cluster.startProgram(on: [1, 2])
            }
            cluster.restart(3)
            #expect(try await cluster.startProgram(on: [3]) == id)
            try await cluster.node(3).catchUp(with: visits, timeout: .seconds(10))
        }
    }

    @Test(arguments: [true, false])
    func `first voters that have lost their replicas begin the group again`(restarts: Bool) throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            try await cluster.changePolicy { $0.isBalancing = false }
            var id: GroupID = try await cluster.startProgram(on: cluster.nodes, voters: [1])
            for voters: [NodeID] in [[1], [1, 2, 3], [1, 2, 3]] {
                let calls = cluster.node(4).cluster
                try await calls.migrate("visits", from: 1, to: 4).wait(timeout: .seconds(15))
                try await calls.deleteGroup("visits").wait(timeout: .seconds(10))
                for node in cluster.nodes where restarts {
                    cluster.crash(node)
                    cluster.restart(node)
                }
                let next: GroupID = try await cluster.startProgram(
                    on: cluster.nodes, voters: voters)
                #expect(next != id)
                id = next
            }
        }
    }

    @Test func `the next group of the name has its own state machine, and isn't placed`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let calls = cluster.node(1).cluster
            try await cluster.startProgram(on: cluster.nodes)
            try await calls.deleteGroup("visits").wait(timeout: .seconds(10))
            for node in cluster.nodes.map(cluster.node) {
                try await node.checkFirstVoters(nil, of: [visits], GroupOptions())
                _ = try await node.openReplica(visits, nil, GroupOptions()) { Visits<ByKey>() }
                await cluster.sleep(for: .seconds(3))
            }
            // The directory knows only the deleted group, and doesn't wait for this one.
            await expectRefusal(.notFound) {
                try await calls.setHome(of: "visits", to: "a")
            }
        }
    }

    @Test func `the directory can't be deleted`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.startProgram(on: cluster.nodes)
            await expectRefusal(.conflict) {
                try await cluster.node(1).cluster.deleteGroup(GroupName.directory.string)
            }
        }
    }
}

private let visits = GroupName("visits")!

extension SimulatedCluster {
    fileprivate var listedID: GroupID? { directory?.table.group(visits)?.id }

    fileprivate func holders(of id: GroupID) -> [NodeID] {
        nodes.filter { simulation.status(of: visits.string, on: $0)?.id == id }
    }

    /// Does what `createGroup` and `place` do on each node in turn. Returns when the directory lists the
    /// group, and all its voters have opened it.
    @discardableResult
    fileprivate func startProgram(on nodes: [NodeID], voters: [NodeID] = [1, 2, 3]) async throws
        -> GroupID
    {
        var ids: Set<GroupID> = []
        for id in nodes {
            try await node(id).waitUntilStarted()
            if voters.contains(id) {
                try await node(id).checkFirstVoters(voters, of: [visits], GroupOptions())
                ids.insert(
                    try await node(id).openReplica(visits, voters, GroupOptions()) { Tallies() }.id)
            }
            try await node(id).cluster.place(visits.string, copies: voters.count) { Tallies() }
        }
        try await eventually("the group is listed") { listedID.map { [$0] } == ids }
        return try #require(ids.first)
    }
}
