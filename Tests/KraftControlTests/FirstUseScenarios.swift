import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct FirstUseScenarios {
    @Test(arguments: [[3], [2, 3]] as [[NodeID]])
    func `a keyspace begins on the members that have stayed`(leavers: [NodeID]) throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            let stayed: [NodeID] = cluster.nodes.filter { !leavers.contains($0) }
            let late = try await cluster.openLate(after: leavers)
            let counts: [Int?] = await late.mapAtOnce {
                try? await $0.get(timeout: .seconds(20)).propose("a", timeout: .seconds(20))
            }
            #expect(counts.compactMap { $0 }.sorted() == Array(1...stayed.count))
            #expect(cluster.voters(of: "late.1") == stayed)
        }
    }

    @Test func `after a founder has left, a first use waits for every member`() throws {
        try SimulatedCluster.runPlainly(nodes: 4, isPlaced: false) { cluster in
            let late = try await cluster.openLate(after: [4])
            cluster.partition([3])
            await cluster.sleep(for: .seconds(10))
            #expect(await errorCode { try await late[0].get(timeout: .seconds(2)) } == .unavailable)
            #expect(await errorCode { try await cluster.node(1).status(of: "late.1") } == .notFound)
            cluster.heal()
            let keyspace: Keyspace<Tallies> = try await late[0].get(timeout: .seconds(20))
            #expect(try await keyspace.propose("a", timeout: .seconds(20)) == 1)
            #expect(cluster.voters(of: "late.1") == [1, 2, 3])
        }
    }

    @Test func `in a cluster that was initialized, a first use waits only for a majority`()
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 5, isPlaced: false, cutOff: [1, 2]) { cluster in
            for id in cluster.nodes { try await cluster.node(id).initializeCluster() }
            var late: [OnDemandKeyspace<Tallies>] = []
            for id in cluster.nodes {
                late.append(
                    try await cluster.node(id).keyspace(onDemand: "late", .hash(groups: 1)) {
                        Tallies()
                    })
            }
            #expect(await errorCode { try await late[0].get(timeout: .seconds(5)) } == .unavailable)
            #expect(await errorCode { try await cluster.node(1).status(of: "late.1") } == .notFound)
            let keyspace: Keyspace<Tallies> = try await late[2].get(timeout: .seconds(20))
            #expect(try await keyspace.propose("a", timeout: .seconds(20)) == 1)
            cluster.heal()
            let again: Keyspace<Tallies> = try await late[0].get(timeout: .seconds(20))
            #expect(try await again.propose("a", timeout: .seconds(20)) == 2)
        }
    }

    @Test func `the tokens' keyspace begins after a founder has left`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            _ = try await cluster.openLate(after: [3])
            let own: Keyspace<Tallies> = try await cluster.node(1).ownKeyspace { Tallies() }
            _ = try await cluster.node(2).ownKeyspace { Tallies() }
            for id: NodeID in [1, 2] { try await cluster.node(id).foundOwnKeyspace { Tallies() } }
            #expect(try await own.propose("a", timeout: .seconds(20)) == 1)
            #expect(cluster.voters(of: "kraft.1") == [1, 2])
        }
    }

    @Test func `no node founds groups beside an attempt or groups with other voters`() {
        let members: [NodeID] = [4, 5, 6]
        let earlier: [NodeID] = [4, 5]
        func verdict(on node: NodeID, hearing other: FirstUseReport?) -> FirstUseVerdict {
            var reports: [FirstUseReport] = [
                FirstUseReport(node: 5, members: members),
                FirstUseReport(node: 6, members: members),
            ]
            if let other { reports.append(other) }
            let proposal = FirstUseProposal(founders: [1, 2, 3], members: members)
            return FirstUseVerdict(on: node, proposal, reports)
        }
        let agreeing = FirstUseReport(node: 4, members: members, attempts: [members])
        #expect(verdict(on: 5, hearing: agreeing) == FirstUseVerdict.found(voters: members))
        let doubts: [FirstUseReport?] = [
            nil, FirstUseReport(node: 4, members: nil), FirstUseReport(node: 4, members: earlier),
            FirstUseReport(node: 4, members: members, attempts: [earlier]),
        ]
        for doubt in doubts {
            guard case .wait(let reason) = verdict(on: 5, hearing: doubt) else {
                Issue.record("node 5 doesn't wait after \(String(describing: doubt))")
                continue
            }
            #expect(reason.hasPrefix("node 4 "))
        }
        let begun = FirstUseReport(
            node: 4, members: members, holdsGroups: true, firstVoters: earlier)
        #expect(verdict(on: 5, hearing: begun) == FirstUseVerdict.found(voters: earlier))
        #expect(verdict(on: 6, hearing: begun) == FirstUseVerdict.notHere)
        let moved = FirstUseReport(node: 4, members: members, holdsGroups: true)
        #expect(verdict(on: 5, hearing: moved) == FirstUseVerdict.notHere)
    }

    @Test func `the founders that have stayed go first`() {
        let members: [NodeID] = [1, 2, 4]
        let proposal = FirstUseProposal(founders: [1, 2, 3], members: members)
        var reports: [FirstUseReport] = members.map { FirstUseReport(node: $0, members: members) }
        let found = FirstUseVerdict.found(voters: members)
        let waits = FirstUseVerdict.wait(reason: "node 1 must create its replicas first")
        #expect(FirstUseVerdict(on: 1, proposal, reports) == found)
        #expect(FirstUseVerdict(on: 4, proposal, reports) == waits)
        reports[0] = FirstUseReport(
            node: 1, members: members, holdsGroups: true, firstVoters: members)
        #expect(FirstUseVerdict(on: 4, proposal, reports) == found)
    }
}

extension SimulatedCluster {
    /// Lets these nodes leave, and opens the on-demand keyspace `late` on the others.
    fileprivate func openLate(after leavers: [NodeID]) async throws -> [OnDemandKeyspace<Tallies>] {
        _ = try await openTallies(on: nodes).propose("a")
        for leaver in leavers { try await node(1).cluster.leave(leaver, timeout: .seconds(60)) }
        await sleep(for: .seconds(3))
        var opened: [OnDemandKeyspace<Tallies>] = []
        for id in nodes where !leavers.contains(id) {
            let late = try await node(id).keyspace(onDemand: "late", .hash(groups: 1)) { Tallies() }
            opened.append(late)
        }
        return opened
    }
}
